//! The `listIndexes` command. Includes indexes that are still being built.

use super::{listing, target};
use crate::first_batch;
use quire_bson::DocBuilder;
use quire_compat::stable_api::Api;
use quire_documents::Index;
use quire_errors::{CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler, virtual_collections};
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "listIndexes",
    "Lists the indexes of a collection",
    Authorization::On(Resource::Collection, &[PrivilegeAction::ListIndexes]),
    Audit::None,
    DataUse::Lists,
    Handler::Sync(run),
)
.on_collection()
.in_api(Api::V1);

fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.lookup_namespace()?;
    let mut arguments = context.arguments()?;
    let batch_size = first_batch::batch_size(&mut arguments, "listIndexes.cursor")?;
    // Index builds have no UUIDs in Quire.
    let with_uuids = arguments.flag("includeBuildUUIDs")?;
    let with_builds = arguments.flag("includeIndexBuildInfo")?;
    arguments.finish()?;
    if with_uuids && with_builds {
        return Err(CommandError::invalid_options(
            "Only one of 'includeBuildUUIDs' and 'includeIndexBuildInfo' can be true",
        ));
    }
    if virtual_collections::exists(context, &namespace) {
        // Virtual collections are computed on demand and have no indexes.
        return first_batch::cursor_reply(context, namespace.to_string(), Vec::new(), batch_size);
    }
    let catalog = context.group().documents.catalog();
    let emulated_version = context.server.info().emulated_version;
    let collection =
        target::existing(&catalog, &namespace, || format!("ns does not exist: {namespace}"))?;
    let describe = |index: &Arc<Index>| {
        let spec = listing::index(emulated_version, collection, index);
        if !with_builds {
            return spec;
        }
        let mut b = DocBuilder::new();
        b.append_doc("spec", spec.as_raw());
        b.finish()
    };
    let documents = collection.visible_indexes().iter().map(describe).collect();
    first_batch::cursor_reply(context, namespace.to_string(), documents, batch_size)
}
