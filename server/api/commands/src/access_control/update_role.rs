//! `updateRole`: replaces a role's privileges, inherited roles or authentication restrictions.

use super::create_role::{check_inherited, check_privileges, role_name};
use super::create_user::present;
use super::required_privileges;
use super::stored::{Principals, missing_role};
use super::update_user::{change_restrictions, changes, role_documents};
use quire_bson::{ArrayBuilder, Bson, Document, RawValue, doc};
use quire_errors::{CommandError, Result};
use quire_privileges::{Privileges, RoleName, append_privileges, role_names};
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "updateRole",
    "Updates a role",
    Authorization::ByRequest(
        Resource::Database,
        &[PrivilegeAction::RevokeRole],
        required_privileges,
    ),
    Audit::RoleChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
);

fn required_privileges(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    use PrivilegeAction::{GrantRole, RevokeRole};
    // `revokeRole` is required on all databases, because the privileges being replaced may target
    // any of them.
    required.add(AccessTarget::AnyNormal, &[RevokeRole]);
    required_privileges::on_restrictions(access, required);
    if present(access.body(), "privileges").is_some() {
        required_privileges::on_privileges(access, GrantRole, required)?;
    }
    required_privileges::on_roles(access, "roles", GrantRole, required)
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    // Built-in roles are not stored, so updating one fails with `RoleNotFound`.
    let name = role_name(context)?;
    let mut arguments = context.arguments()?;
    let privileges = arguments.optional_array("privileges")?;
    let roles = arguments.optional_array("roles")?;
    let restrictions = arguments.optional_array("authenticationRestrictions")?;
    arguments.finish()?;
    let (mut set, mut unset) = (Document::new(), Document::new());
    if let Some(privileges) = privileges {
        let privileges = Privileges::read(privileges)?;
        check_privileges(&name, &privileges)?;
        set.insert("privileges", privilege_documents(&privileges));
    }
    if let Some(roles) = roles {
        let roles = role_names(roles, &name.database)?;
        check_inherited(context, &name, &roles)?;
        set.insert("roles", role_documents(&roles));
    }
    if let Some(restrictions) = restrictions {
        change_restrictions(restrictions, &mut set, &mut unset)?;
    }
    if set.is_empty() && unset.is_empty() {
        return Err(CommandError::bad_value(
            "Must specify at least one field to update in updateRole",
        ));
    }
    change(context, &name, &changes(set, unset)).await?;
    Ok(Reply::ok())
}

pub async fn change(context: &Context<'_>, name: &RoleName, change: &Document) -> Result<()> {
    match Principals::Roles.update(context, &doc! { "_id": name.id() }, change).await? {
        0 => Err(missing_role(name)),
        _ => Ok(()),
    }
}

/// Encodes privileges as they are stored in a role document.
pub fn privilege_documents(privileges: &Privileges) -> Bson {
    let mut list = ArrayBuilder::detached();
    append_privileges(&mut list, privileges);
    let list = list.finish();
    RawValue::Array(list.as_raw()).to_bson()
}
