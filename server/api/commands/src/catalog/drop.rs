//! The `drop` command.

use quire_compat::emulated_version::Behaviour;
use quire_compat::stable_api::Api;
use quire_documents::{Catalog, Collection, Effect, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_oplog::oplog_view;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::virtual_collections::views;
use quire_server_state::{Command, Context, Handler};
use quire_telemetry::profiling::ProfilingLevel;
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "drop",
    "Drops a collection or view, including its indexes",
    Authorization::On(Resource::Collection, &[PrivilegeAction::DropCollection]),
    Audit::DropCollection,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.dropping_definitions()
.on_collection()
.in_api(Api::V1);

/// `indexes` is the number of indexes dropped, or `None` for a view.
struct Dropped {
    indexes: Option<usize>,
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    context.arguments()?.finish()?;
    check_droppable(context, &namespace)?;
    let dropped = context
        .catalog_writer(&namespace, &[PrivilegeAction::DropCollection])?
        .change_catalog_within(context.concerns.deadline(), |catalog| {
            let collections_to_drop = collections_to_drop(catalog, &namespace);
            let dropped = collections_to_drop.first().map(|first| Dropped {
                indexes: match (first.is_view(), namespace.collection()) {
                    // When `system.views` is dropped, the reply reports one index, as if it were a
                    // real collection.
                    (true, views::NAME) => Some(1),
                    (true, _) => None,
                    (false, _) => Some(first.visible_indexes().len()),
                },
            });
            let effects =
                collections_to_drop.iter().map(|gone| Effect::DropCollection { id: gone.id });
            Ok((effects.collect(), dropped))
        })
        .await?;
    let Some(dropped) = dropped else {
        return match context.server.info().emulated_version.has(Behaviour::IdempotentDrop) {
            true => Ok(Reply::ok()),
            false => Err(CommandError::new(Code::NamespaceNotFound, "ns not found")),
        };
    };
    context.server.counters().top.remove_collection(&namespace.to_string());
    Ok(Reply::with(|reply| {
        if let Some(indexes) = dropped.indexes {
            reply.append_i32("nIndexesWas", i32::try_from(indexes).unwrap_or(i32::MAX));
        }
        reply.append_str("ns", &namespace.to_string());
    }))
}

/// Returns the collections to drop. Dropping `system.views` also drops all views of the database.
fn collections_to_drop<'c>(
    catalog: &'c Catalog,
    namespace: &Namespace,
) -> Vec<&'c Arc<Collection>> {
    let mut collections_to_drop: Vec<_> = catalog.find(namespace).into_iter().collect();
    if namespace.collection() == views::NAME {
        collections_to_drop.extend(views::of_database(catalog, namespace.database()));
    }
    collections_to_drop
}

/// Rejects dropping system collections, except those that clients may clean up.
fn check_droppable(context: &Context<'_>, namespace: &Namespace) -> Result<()> {
    let name = namespace.collection();
    let is_oplog = (namespace.database(), name) == (oplog_view::DATABASE, oplog_view::NAME);
    if is_oplog && context.server.replica_set().is_some() {
        return Err(CommandError::illegal_operation("can't drop live oplog while replicating"));
    }
    let profiled = context.server.profiling().settings(namespace.database()).level;
    if name == "system.profile" && profiled != ProfilingLevel::Off {
        return Err(CommandError::illegal_operation(
            "turn off profiling before dropping system.profile collection",
        ));
    }
    let allowed = ["system.profile", "system.js", "system.views", "system.sessions"];
    if !namespace.is_system() || allowed.contains(&name) || name.starts_with("system.buckets.") {
        return Ok(());
    }
    Err(CommandError::illegal_operation(format!("can't drop system collection {namespace}")))
}
