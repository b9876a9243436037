//! The `dbStats` command.

use super::sizes::{self, Sizes};
use quire_bson::fields;
use quire_errors::Result;
use quire_request::arguments::number;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "dbStats",
    "Returns storage statistics for a database",
    Authorization::On(Resource::Database, &[PrivilegeAction::DbStats]),
    Audit::None,
    DataUse::Inspects,
    Handler::Sync(run),
)
.with_aliases(&["dbstats"]);

#[derive(Default)]
struct Totals {
    collections: i64,
    views: i64,
    indexes: i64,
    documents: u64,
    bytes: u64,
    stored: u64,
    index_bytes: u64,
    free: u64,
    free_in_indexes: u64,
}

impl Totals {
    fn of(context: &Context<'_>) -> Result<Totals> {
        let view = context.group().documents.view();
        let mut totals = Totals::default();
        for collection in view.catalog().collections_of(context.database()) {
            if collection.is_view() {
                totals.views = totals.views.saturating_add(1);
                continue;
            }
            let sizes = Sizes::of(context.server, &view, collection)?;
            let indexes = i64::try_from(sizes.indexes.len()).unwrap_or(i64::MAX);
            totals.collections = totals.collections.saturating_add(1);
            totals.indexes = totals.indexes.saturating_add(indexes);
            totals.documents = totals.documents.saturating_add(sizes.documents);
            totals.bytes = totals.bytes.saturating_add(sizes.bytes);
            totals.stored = totals.stored.saturating_add(sizes.stored);
            totals.index_bytes = totals.index_bytes.saturating_add(sizes.index_bytes());
            totals.free = totals.free.saturating_add(sizes.free);
            totals.free_in_indexes = totals.free_in_indexes.saturating_add(sizes.free_in_indexes);
        }
        Ok(totals)
    }
}

fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let scale = sizes::scale(&mut arguments)?;
    let shows_free = arguments.flag("freeStorage")?;
    arguments.finish()?;
    if number(context.target()).is_none() && context.target().as_bool().is_none() {
        return Err(fields::wrong_type(
            "dbStats.dbStats",
            context.target(),
            "[bool, long, int, decimal, double]",
        ));
    }
    let totals = Totals::of(context)?;
    let scaled = |bytes: u64| bytes as f64 / scale as f64;
    let average = totals.bytes as f64 / totals.documents.max(1) as f64;
    Ok(Reply::with(|reply| {
        reply.append_str("db", context.database());
        reply.append_i64("collections", totals.collections);
        reply.append_i64("views", totals.views);
        reply.append_i64("objects", i64::try_from(totals.documents).unwrap_or(i64::MAX));
        reply.append_f64("avgObjSize", average);
        reply.append_f64("dataSize", scaled(totals.bytes));
        reply.append_f64("storageSize", scaled(totals.stored));
        if shows_free {
            reply.append_f64("freeStorageSize", scaled(totals.free));
        }
        reply.append_i64("indexes", totals.indexes);
        reply.append_f64("indexSize", scaled(totals.index_bytes));
        if shows_free {
            reply.append_f64("indexFreeStorageSize", scaled(totals.free_in_indexes));
        }
        reply.append_f64("totalSize", scaled(totals.stored.saturating_add(totals.index_bytes)));
        if shows_free {
            let free = totals.free.saturating_add(totals.free_in_indexes);
            reply.append_f64("totalFreeStorageSize", scaled(free));
        }
        reply.append_i64("scaleFactor", i64::try_from(scale).unwrap_or(i64::MAX));
        if let Some(disk) = context.server.host().disk() {
            reply.append_f64("fsUsedSize", scaled(disk.total.saturating_sub(disk.free)));
            reply.append_f64("fsTotalSize", scaled(disk.total));
        }
    }))
}
