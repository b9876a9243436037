//! Applies the catalog changes in an oplog by running the commands of the same names.

use super::operation::CatalogOperation;
use super::unsupported;
use quire_bson::{DocBuf, DocBuilder};
use quire_errors::{Code, Result};
use quire_protocol::Request;
use quire_request::command::DatabaseScope;
use quire_request::reply::Reply;
use quire_server_state::{Context, Handler};
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use std::sync::Arc;

/// The commands that `applyOps` supports, each with the error codes that mean the command has
/// already been applied.
const COMMANDS: &[(&str, &[Code])] = &[
    ("collMod", &[Code::NamespaceNotFound, Code::IndexNotFound]),
    ("convertToCapped", &[Code::NamespaceNotFound]),
    ("create", &[Code::NamespaceExists]),
    ("deleteIndexes", &[Code::NamespaceNotFound, Code::IndexNotFound]),
    ("drop", &[Code::NamespaceNotFound]),
    ("dropDatabase", &[Code::NamespaceNotFound]),
    ("dropIndexes", &[Code::NamespaceNotFound, Code::IndexNotFound]),
    ("renameCollection", &[Code::NamespaceNotFound, Code::NamespaceExists]),
];

pub(super) async fn apply(context: &Context<'_>, change: &CatalogOperation<'_>) -> Result<()> {
    if let Some(command) = for_time_series(context, change) {
        return run_command(context, &by_name(change.database, &command)).await;
    }
    if let Some(rename) = implied_rename(context, change) {
        run_command(context, &by_name(change.database, &rename)).await?;
    }
    run_command(context, change).await
}

/// Returns an operation that identifies its collection only by the name in `command`.
fn by_name<'a>(database: &'a str, command: &'a DocBuf) -> CatalogOperation<'a> {
    CatalogOperation { database, uuid: None, o: command.as_raw() }
}

/// Returns the rename that a `create` implies if another collection of its database has its UUID. It is authorised and
/// audited like any other rename.
fn implied_rename(context: &Context<'_>, change: &CatalogOperation<'_>) -> Option<DocBuf> {
    let uuid = change.uuid?;
    let name = change.o.nth(0).filter(|first| first.key() == "create")?.value().as_str()?;
    let catalog = context.group().documents.catalog();
    if catalog.find_by_name(change.database, name).is_some() {
        return None;
    }

    let source = catalog.collections_of(change.database).find(|source| source.uuid == uuid)?;
    let mut command = DocBuilder::new();
    command.append_str("renameCollection", &source.namespace.to_string());
    command.append_str("to", &format!("{}.{name}", change.database));
    Some(command.finish())
}

async fn run_command(context: &Context<'_>, change: &CatalogOperation<'_>) -> Result<()> {
    let name = change.o.nth(0).map_or("", |first| first.key());
    let Some((name, done)) = COMMANDS.iter().find(|(known, _)| *known == name) else {
        return Err(unsupported(format!(
            "The operation '{name}' is not supported in applyOps; use createIndexes to create \
             indexes"
        )));
    };
    let command = context.server.commands().find(name).ok_or_else(|| unsupported(*name))?;
    if targets_dropped_collection(context, change, name) {
        return Ok(());
    }
    let database =
        if command.properties.scope == DatabaseScope::Admin { "admin" } else { change.database };
    let request = Arc::new(Request::embedded(database, change.o));
    let context = context.for_nested(&request);
    let created_uuid = change.uuid.filter(|_| *name == "create");

    let execution = async {
        match (created_uuid, command.run) {
            (Some(uuid), _) => {
                crate::catalog::create_as(&context, uuid).await.map(|()| Reply::ok())
            }
            (None, Handler::Sync(run)) => run(&context),
            (None, Handler::Async(run)) => run(&context).await,
        }
    };
    let outcome = match context.audited {
        Some(audited) => audited.run_nested(&command.properties, request.clone(), execution).await,
        None => execution.await,
    };

    match outcome {
        Err(error) if created_uuid.is_some() || !done.contains(&error.code()) => Err(error),
        _ => Ok(()),
    }
}

/// Rewrites a command on a time series' buckets collection to target the time series by name,
/// because a dump does not preserve its UUID.
fn for_time_series(context: &Context<'_>, change: &CatalogOperation<'_>) -> Option<DocBuf> {
    let first = change.o.nth(0)?;
    let name = first.key();
    let series = first.value().as_str()?.strip_prefix(SYSTEM_BUCKETS)?;
    if name == "create" {
        return Some(change.o.into());
    }
    context.group().documents.catalog().find_by_name(change.database, series)?.time_series()?;
    let mut command = DocBuilder::new();
    command.append_str(name, series);
    change.o.iter().skip(1).for_each(|option| _ = command.append_element(option));
    Some(command.finish())
}

/// Returns whether the collection with the operation's UUID has been dropped. Another collection
/// may now have the same name.
fn targets_dropped_collection(
    context: &Context<'_>,
    change: &CatalogOperation<'_>,
    name: &str,
) -> bool {
    let Some(uuid) = change.uuid.filter(|_| !matches!(name, "create" | "dropDatabase")) else {
        return false;
    };
    let catalog = context.group().documents.catalog();
    !catalog.collections_of(change.database).any(|collection| collection.uuid == uuid)
}
