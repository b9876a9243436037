//! Opens change streams (`$changeStream`) on a collection, a database or the whole deployment. The
//! collection need not exist.

#[cfg(test)]
mod tests;

use super::{AggregateRequest, DATABASE_TARGET, PlannedAggregate, check_database_target, sources};
use crate::administration::image_lifetime;
use crate::crud::preparation::PreparedQuery;
use quire_bson::RawValue;
use quire_change_streams::{
    ChangeStream, LargeEvents, PreImage, STAGE, StreamOptions, StreamScope,
};
use quire_documents::Namespace;
use quire_errors::{Code, CommandError, Result};
use quire_query::pipeline::Pipeline;
use quire_request::command::{AccessTarget, PrivilegeAction};
use quire_request::namespaces::namespace;
use quire_server_state::Context;
use quire_server_state::namespaces::target_of;

/// Opens a change stream on the namespace that `target` names.
pub fn prepare(
    context: &Context<'_>,
    target: RawValue<'_>,
    request: &AggregateRequest<'_>,
) -> Result<PlannedAggregate> {
    if context.generic.in_transaction {
        return Err(CommandError::new(
            Code::OperationNotSupportedInTransaction,
            format!("Stage not supported inside of a multi-document transaction: {STAGE}"),
        ));
    }
    if context.server.replica_set().is_none() {
        return Err(sources::standalone_change_stream_error());
    }
    let order = request.collation.clone().unwrap_or_default();
    let constants = context.constants_with(request.variables, order, request.allow_disk_use)?;
    let pipeline = Pipeline::parse(request.pipeline, &constants)?;
    let options = pipeline.source().map_or(RawValue::Null, |source| source.options());
    let mut options = StreamOptions::parse(options)?;
    options.image_lifetime = image_lifetime(context.server)?;
    let (scope, shown) = scope(context, target, &options)?;
    let watched = match &scope {
        StreamScope::Collection(collection) => target_of(collection),
        StreamScope::Database(database) => AccessTarget::database(database),
        StreamScope::Deployment => AccessTarget::AnyNormal,
    };
    context.require(watched, &[PrivilegeAction::ChangeStream, PrivilegeAction::Find])?;
    pipeline.validate_for_change_stream()?;
    check_catch_up(&scope, &options, &pipeline)?;
    let applied = context.group().replica().applied();
    let memory = &context.server.workspace().memory;
    let large = LargeEvents::new(pipeline.splits_events(), &options.start, memory);
    let feed = context.server.changes().clone();
    let changes = ChangeStream::open(feed, scope, options, pipeline.clone(), applied);
    let prepared = PreparedQuery::of_changes(changes, large, pipeline);
    Ok(PlannedAggregate { namespace: shown, prepared, sink: None, constants })
}

/// Returns what a change stream watches (a collection, a database or the deployment) and the
/// namespace of its cursor.
fn scope(
    context: &Context<'_>,
    target: RawValue<'_>,
    options: &StreamOptions,
) -> Result<(StreamScope, String)> {
    let database = context.database();
    let collection = match target {
        RawValue::String(name) => Some(namespace(database, name)?),
        _ => check_database_target(target).map(|()| None)?,
    };
    let shown = match &collection {
        Some(collection) => collection.to_string(),
        None => format!("{database}.{DATABASE_TARGET}"),
    };
    if options.whole_deployment && (database != "admin" || collection.is_some()) {
        return Err(CommandError::invalid_options(format!(
            "A {STAGE} with 'allChangesForCluster:true' may only be opened on the 'admin' \
                 database, and with no collection name; found {shown}"
        )));
    }
    if ["admin", "config", "local"].contains(&database) && !options.whole_deployment {
        return Err(internal(&format!("{database} database")));
    }
    let scope = match collection {
        Some(collection) => {
            check_collection(context, &collection)?;
            StreamScope::Collection(collection)
        }
        None if options.whole_deployment => StreamScope::Deployment,
        None => StreamScope::Database(database.to_owned()),
    };
    Ok((scope, shown))
}

/// Rejects change stream options that are incompatible with `catchUp`. This Quire extension lets a
/// stream resume after its history was truncated: it returns the current version of each changed
/// document instead of the individual changes.
fn check_catch_up(scope: &StreamScope, options: &StreamOptions, pipeline: &Pipeline) -> Result<()> {
    let reason = if options.catch_up.is_none() {
        return Ok(());
    } else if !matches!(scope, StreamScope::Collection(_)) {
        "may only be opened on a collection"
    } else if options.pre_image == PreImage::Required {
        "cannot require pre-images (fullDocumentBeforeChange: 'required')"
    } else if pipeline.splits_events() {
        "cannot split large events with $changeStreamSplitLargeEvent"
    } else {
        return Ok(());
    };
    Err(CommandError::invalid_options(format!("A {STAGE} with 'catchUp' {reason}")))
}

fn check_collection(context: &Context<'_>, collection: &Namespace) -> Result<()> {
    if collection.is_system() {
        return Err(internal(&format!("{collection} collection")));
    }
    let catalog = context.catalog()?;
    let what = match catalog.find(collection) {
        Some(found) if found.is_view() => "view, not a collection",
        Some(found) if found.time_series().is_some() => "timeseries collection",
        _ => return Ok(()),
    };
    Err(CommandError::new(
        Code::CommandNotSupportedOnView,
        format!("Namespace {collection} is a {what}"),
    ))
}

fn internal(what: &str) -> CommandError {
    let message = format!("{STAGE} may not be opened on the internal {what}");
    CommandError::invalid_namespace(message)
}
