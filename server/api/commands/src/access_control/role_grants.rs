//! `grantPrivilegesToRole`, `revokePrivilegesFromRole`, `grantRolesToRole` and
//! `revokeRolesFromRole`.

use super::create_role::{changed_role_name, check_inherited, check_privileges};
use super::required_privileges;
use super::stored::{Principals, missing_role};
use super::update_role::{change, privilege_documents};
use super::update_user::{require_non_empty, role_documents};
use quire_bson::doc;
use quire_errors::{CommandError, Result};
use quire_privileges::{Privileges, role_names};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_security::access_control::read_role;
use quire_server_state::{Command, Context, Handler};

pub const GRANT_PRIVILEGES: Command = Command::new(
    "grantPrivilegesToRole",
    "Grants privileges to a role",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::GrantRole], |access, required| {
        required_privileges::on_privileges(access, PrivilegeAction::GrantRole, required)
    }),
    Audit::RoleChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(change_privileges(context, GrantChange::Add))),
);

pub const REVOKE_PRIVILEGES: Command = Command::new(
    "revokePrivilegesFromRole",
    "Revokes privileges from a role",
    Authorization::ByRequest(
        Resource::Named,
        &[PrivilegeAction::RevokeRole],
        |access, required| {
            required_privileges::on_privileges(access, PrivilegeAction::RevokeRole, required)
        },
    ),
    Audit::RoleChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(change_privileges(context, GrantChange::Remove))),
);

pub const GRANT_ROLES: Command = Command::new(
    "grantRolesToRole",
    "Grants roles to a role",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::GrantRole], |access, required| {
        required_privileges::on_roles(access, "roles", PrivilegeAction::GrantRole, required)
    }),
    Audit::RoleChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(change_roles(context, GrantChange::Add))),
);

pub const REVOKE_ROLES: Command = Command::new(
    "revokeRolesFromRole",
    "Revokes roles from a role",
    Authorization::ByRequest(
        Resource::Named,
        &[PrivilegeAction::RevokeRole],
        |access, required| {
            required_privileges::on_roles(access, "roles", PrivilegeAction::RevokeRole, required)
        },
    ),
    Audit::RoleChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(change_roles(context, GrantChange::Remove))),
);

#[derive(Clone, Copy, PartialEq, Eq)]
enum GrantChange {
    Add,
    Remove,
}

/// Maximum compare-and-swap attempts when a role is modified concurrently.
const ATTEMPTS_MAX: usize = 100;

/// Grants or revokes privileges of a role. Privileges on the same resource must be merged into one
/// entry, so the role's whole privilege list is replaced by compare-and-swap.
async fn change_privileges(context: &Context<'_>, grant: GrantChange) -> Result<Reply> {
    let name = changed_role_name(context)?;
    let mut arguments = context.arguments()?;
    let privileges = arguments.array("privileges")?;
    arguments.finish()?;
    require_non_empty(context.operation.command.name, "privileges", privileges)?;
    let privileges = Privileges::read(privileges)?;
    if grant == GrantChange::Add {
        check_privileges(&name, &privileges)?;
    }
    for _ in 0..ATTEMPTS_MAX {
        let role = read_role(&context.server.groups().metadata().documents, &name)?;
        let before = role.ok_or_else(|| missing_role(&name))?.privileges;
        let mut after = before.clone();
        match grant {
            GrantChange::Add => after.grant_all(&privileges),
            GrantChange::Remove => after.revoke_all(&privileges),
        }
        let seen = doc! { "_id": name.id(), "privileges": { "$eq": privilege_documents(&before) } };
        let set = doc! { "$set": { "privileges": privilege_documents(&after) } };
        if Principals::Roles.update(context, &seen, &set).await? > 0 {
            return Ok(Reply::ok());
        }
        // An imported role may store its privileges in a non-canonical form. Rewrite them in
        // canonical form, so that the next compare-and-swap can match.
        let rewritten = doc! { "$set": { "privileges": privilege_documents(&before) } };
        change(context, &name, &rewritten).await?;
    }
    Err(CommandError::internal(format!(
        "failed to update role {name}: too many concurrent modifications"
    )))
}

async fn change_roles(context: &Context<'_>, grant: GrantChange) -> Result<Reply> {
    let name = changed_role_name(context)?;
    let mut arguments = context.arguments()?;
    let roles = arguments.array("roles")?;
    arguments.finish()?;
    require_non_empty(context.operation.command.name, "roles", roles)?;
    let roles = role_names(roles, &name.database)?;
    let update = match grant {
        GrantChange::Add => {
            check_inherited(context, &name, &roles)?;
            doc! { "$addToSet": { "roles": { "$each": role_documents(&roles) } } }
        }
        // A role can be revoked even if it does not exist.
        GrantChange::Remove => doc! { "$pull": { "roles": { "$in": role_documents(&roles) } } },
    };
    change(context, &name, &update).await?;
    Ok(Reply::ok())
}
