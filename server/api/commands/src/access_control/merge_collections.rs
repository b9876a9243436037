//! `_mergeAuthzCollections`: imports the users and roles that `mongorestore` has put in temporary
//! collections, including their credentials.

use super::stored::{Principals, documents_of};
use quire_bson::{DocBuf, RawDoc, RawValue, doc};
use quire_errors::{CommandError, Result};
use quire_privileges::{RoleRecord, UserRecord};
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::collections::HashSet;

pub const COMMAND: Command = Command::new(
    "_mergeAuthzCollections",
    "Merges restored users and roles into the existing ones (used by mongorestore)",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::CreateUser], required_privileges),
    Audit::MergeAuthCollections,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

const SOURCES: [(&str, Principals); 2] =
    [("tempUsersCollection", Principals::Users), ("tempRolesCollection", Principals::Roles)];

fn required_privileges(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    use PrivilegeAction::{
        CreateRole, CreateUser, DropRole, DropUser, Find, GrantRole, RevokeRole,
    };
    required.add(AccessTarget::AnyNormal, &[CreateRole, CreateUser, GrantRole, RevokeRole]);
    if access.has_flag("drop") {
        required.add(AccessTarget::AnyNormal, &[DropRole, DropUser]);
    }
    for (field, _) in SOURCES {
        let named = access.body().get(field).and_then(RawValue::as_str).unwrap_or_default();
        if let Some((database, collection)) = named.split_once('.') {
            required.add(AccessTarget::collection(database, collection), &[Find]);
        }
    }
    Ok(())
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let mut sources = Vec::new();
    for (field, kind) in SOURCES {
        sources.extend(arguments.optional_str(field)?.map(|source| (source, kind)));
    }
    sources.retain(|(source, _)| !source.is_empty());
    let database = arguments.optional_str("db")?.unwrap_or_default();
    let drops = arguments.flag("drop")?;
    arguments.finish()?;
    if sources.is_empty() {
        return Err(CommandError::bad_value(
            "Must provide at least one of \"tempUsersCollection\" and \"tempRolesCollection\"",
        ));
    }
    for (source, kind) in sources {
        let Some(("admin", collection)) = source.split_once('.') else {
            return Err(CommandError::bad_value(format!(
                "temporary collection {source} must be in the admin database"
            )));
        };
        context.require(AccessTarget::collection("admin", collection), &[PrivilegeAction::Find])?;
        merge(context, kind, collection, (database, drops)).await?;
    }
    Ok(Reply::ok())
}

/// Imports users or roles from a temporary collection. With the `drop` option, existing ones are
/// replaced or removed.
async fn merge(
    context: &Context<'_>,
    kind: Principals,
    source: &str,
    (database, drops): (&str, bool),
) -> Result<()> {
    let is_selected = |doc: RawDoc<'_>| {
        database.is_empty() || doc.get("db").and_then(RawValue::as_str) == Some(database)
    };
    let imported = documents_of(context, source, is_selected)?;
    for document in &imported {
        match kind {
            Principals::Users => UserRecord::check(document.as_raw()).map(drop)?,
            Principals::Roles => RoleRecord::read(document.as_raw()).map(drop)?,
        }
    }
    for document in &imported {
        let is_new = kind.insert(context, document).await?;
        if !is_new && drops {
            let replacement = document.as_raw().to_document();
            kind.replace(context, &doc! { "_id": id_of(document) }, &replacement).await?;
        }
    }
    if drops {
        let kept: HashSet<&str> = imported.iter().filter_map(id_of).collect();
        let gone = kind.list(context, |doc| {
            let id = doc.get("_id").and_then(RawValue::as_str);
            is_selected(doc) && id.is_none_or(|id| !kept.contains(id))
        })?;
        let ids: Vec<_> = gone.iter().filter_map(|doc| doc.as_raw().get("_id")).collect();
        let ids: Vec<_> = ids.into_iter().map(|id| id.to_bson()).collect();
        kind.delete(context, &doc! { "_id": { "$in": ids } }).await?;
    }
    Ok(())
}

fn id_of(document: &DocBuf) -> Option<&str> {
    document.as_raw().get("_id")?.as_str()
}
