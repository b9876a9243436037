//! The `reIndex` command: rebuilds all indexes of a collection except the `_id` index.
//!
//! Writes to the collection are blocked meanwhile to preserve unique constraints. If the command is
//! interrupted, the build finishes in the background.

use super::create_indexes::create_effects;
use super::{listing, target};
use quire_documents::{Effect, IndexId, IndexState};
use quire_errors::{Code, CommandError, Result};
use quire_execution::index_build::{self, IndexBuildGuard};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::maintenance::BackgroundWork;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "reIndex",
    "Rebuilds the indexes of a collection",
    Authorization::On(Resource::Collection, &[PrivilegeAction::ReIndex]),
    Audit::Command,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    context.arguments()?.finish()?;
    let server = context.server;
    if server.replica_set().is_some_and(|set| !set.is_standalone()) {
        return Err(CommandError::illegal_operation(
            "reIndex is only allowed on a standalone mongod instance.",
        ));
    }
    let missing = || format!("collection does not exist: {namespace}");
    let collection =
        target::existing(&context.group().documents.catalog(), &namespace, missing)?.clone();
    target::reject_time_series(&namespace, Some(&collection))?;
    let sequencer = context.catalog_writer(&namespace, &[PrivilegeAction::ReIndex])?;
    let _hold = sequencer.hold_collection(collection.id).await;
    // The old indexes are dropped first, so building their replacements must continue even if the
    // command is interrupted.
    let watch = BackgroundWork(server);
    if let Some(build) = replace(context, &watch, &namespace).await? {
        let built = index_build::build(sequencer, build).await;
        built.map_err(|error| context.redact_error(&namespace, error))?;
    }
    let catalog = context.group().documents.catalog();
    let rebuilt = target::existing(&catalog, &namespace, missing)?;
    let count = |n: usize| i32::try_from(n).unwrap_or(i32::MAX);
    Ok(Reply::with(|reply| {
        reply.append_i32("nIndexesWas", count(collection.visible_indexes().len()));
        reply.append_i32("nIndexes", count(rebuilt.visible_indexes().len()));
        reply.append_array("indexes", |indexes| {
            for index in rebuilt.visible_indexes() {
                let shown = listing::index(server.info().emulated_version, rebuilt, index);
                indexes.push_doc(shown.as_raw());
            }
        });
    }))
}

/// Replaces a collection's indexes with empty ones that have the same specifications, and returns
/// the index build that will fill them.
async fn replace<'a>(
    context: &'a Context<'_>,
    watch: &'a BackgroundWork<'a>,
    namespace: &quire_documents::Namespace,
) -> Result<Option<IndexBuildGuard<'a>>> {
    context
        .catalog_writer(namespace, &[PrivilegeAction::ReIndex])?
        .change_catalog(|catalog| {
            let missing = || format!("collection does not exist: {namespace}");
            let collection = target::existing(catalog, namespace, missing)?;
            if collection.indexes.iter().any(|index| index.state == IndexState::Building) {
                return Err(CommandError::new(
                    Code::BackgroundOperationInProgressForNamespace,
                    format!(
                        "cannot perform operation: an index build is currently running for \
                             collection '{namespace}'"
                    ),
                ));
            }
            let old = || collection.secondary_indexes().iter();
            let specs: Vec<_> = old().map(|index| &*index.spec).collect();
            if specs.is_empty() {
                return Ok((Vec::new(), None));
            }
            let created = create_effects(catalog, collection.id, &specs)?;
            let ids: Vec<IndexId> = created.iter().map(|(id, _)| *id).collect();
            let build = context.server.index_builds().register(collection.id, ids, watch);
            let drop = |id| Effect::DropIndex { collection: collection.id, index: id };
            let mut effects: Vec<Effect> = old().map(|index| drop(index.id)).collect();
            effects.extend(created.into_iter().map(|(_, effect)| effect));
            Ok((effects, build))
        })
        .await
}
