//! The `top` command.

use quire_bson::DocBuilder;
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use quire_telemetry::top::{CollectionUsage, OperationUsage};

pub const COMMAND: Command = Command::new(
    "top",
    "Returns usage statistics for each collection",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::Top]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let is_there = |(database, name): (&str, &str)| {
        let documents = &context.server.groups().of(database).documents;
        documents.with_catalog(|catalog| catalog.find_by_name(database, name).is_some())
    };
    let usages = context
        .server
        .counters()
        .top
        .list(|namespace| namespace.split_once('.').is_some_and(is_there));
    Ok(Reply::with(|b| {
        b.append_with("totals", |b| {
            b.append_str("note", "all times in microseconds");
            for (namespace, usage) in &usages {
                b.append_with(namespace, |b| append(b, usage));
            }
        });
    }))
}

fn append(b: &mut DocBuilder, usage: &CollectionUsage) {
    let fields: [(&str, OperationUsage); 9] = [
        ("total", usage.total),
        ("readLock", usage.reads.all),
        ("writeLock", usage.writes.all),
        ("queries", usage.queries),
        ("getmore", usage.get_more),
        ("insert", usage.insert),
        ("update", usage.update),
        ("remove", usage.remove),
        ("commands", usage.commands),
    ];
    for (name, OperationUsage { micros, count }) in fields {
        b.append_with(name, |b| {
            b.append_i64("time", i64::try_from(micros).unwrap_or(i64::MAX));
            b.append_i64("count", i64::try_from(count).unwrap_or(i64::MAX));
        });
    }
}
