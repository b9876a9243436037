//! `dropRole` and `dropAllRolesFromDatabase`: delete roles and revoke them from all users and
//! roles.

use super::create_role::changed_role_name;
use super::stored::{Principals, missing_role};
use super::update_user::role_documents;
use quire_bson::{RawValue, doc};
use quire_errors::Result;
use quire_privileges::RoleName;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const ONE: Command = Command::new(
    "dropRole",
    "Drops a role",
    Authorization::On(Resource::Database, &[PrivilegeAction::DropRole]),
    Audit::RoleChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(drop_one(context))),
);

pub const ALL: Command = Command::new(
    "dropAllRolesFromDatabase",
    "Drops all user-defined roles of a database",
    Authorization::On(Resource::Database, &[PrivilegeAction::DropRole]),
    Audit::RoleChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(drop_all(context))),
);

async fn drop_one(context: &Context<'_>) -> Result<Reply> {
    let name = changed_role_name(context)?;
    context.arguments()?.finish()?;
    match drop_roles(context, std::slice::from_ref(&name)).await? {
        0 => Err(missing_role(&name)),
        _ => Ok(Reply::ok()),
    }
}

async fn drop_all(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let database = context.database();
    let is_of_database =
        |doc: quire_bson::RawDoc<'_>| doc.get("db").and_then(RawValue::as_str) == Some(database);
    let found = Principals::Roles.list(context, is_of_database)?;
    let names = found.iter().filter_map(|doc| doc.as_raw().get("role")?.as_str());
    let names: Vec<RoleName> = names.map(|role| RoleName::new(role, database)).collect();
    let n = drop_roles(context, &names).await?;
    Ok(Reply::with(|b| _ = b.append_i64("n", i64::try_from(n).unwrap_or(i64::MAX))))
}

/// Deletes roles and returns how many were deleted. Revokes them from all users and roles first, so
/// an interruption leaves no dangling references.
async fn drop_roles(context: &Context<'_>, names: &[RoleName]) -> Result<u64> {
    let which = doc! { "$in": role_documents(names) };
    let holders = doc! { "roles": which.clone() };
    let pull = doc! { "$pull": { "roles": which } };
    Principals::Users.update(context, &holders, &pull).await?;
    Principals::Roles.update(context, &holders, &pull).await?;
    let ids: Vec<String> = names.iter().map(RoleName::id).collect();
    Principals::Roles.delete(context, &doc! { "_id": { "$in": ids } }).await
}
