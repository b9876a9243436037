//! `grantPrivilegesToRole`, `revokePrivilegesFromRole`, `grantRolesToRole` and
//! `revokeRolesFromRole`.

use super::create_role::{changed_role_name, check_inherited, check_privileges};
use super::demands;
use super::stored::{Principals, missing_role};
use super::update_role::{change, privilege_documents};
use super::update_user::{role_documents, some};
use quire_access::{Privileges, role_names};
use quire_bson::doc;
use quire_context::{Command, Context, Handler};
use quire_errors::{CommandError, Result};
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_security::access::read_role;

pub const GRANT_PRIVILEGES: Command = Command::new(
    "grantPrivilegesToRole",
    "Grants privileges to a role",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::GrantRole], |asked, demands| {
        demands::on_privileges(asked, PrivilegeAction::GrantRole, demands)
    }),
    DataUse::Alters,
    Handler::Later(|context| Box::pin(change_privileges(context, Grant::Give))),
);

pub const REVOKE_PRIVILEGES: Command = Command::new(
    "revokePrivilegesFromRole",
    "Revokes privileges from a role",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::RevokeRole], |asked, demands| {
        demands::on_privileges(asked, PrivilegeAction::RevokeRole, demands)
    }),
    DataUse::Alters,
    Handler::Later(|context| Box::pin(change_privileges(context, Grant::Take))),
);

pub const GRANT_ROLES: Command = Command::new(
    "grantRolesToRole",
    "Grants roles to a role",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::GrantRole], |asked, demands| {
        demands::on_roles(asked, "roles", PrivilegeAction::GrantRole, demands)
    }),
    DataUse::Alters,
    Handler::Later(|context| Box::pin(change_roles(context, Grant::Give))),
);

pub const REVOKE_ROLES: Command = Command::new(
    "revokeRolesFromRole",
    "Revokes roles from a role",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::RevokeRole], |asked, demands| {
        demands::on_roles(asked, "roles", PrivilegeAction::RevokeRole, demands)
    }),
    DataUse::Alters,
    Handler::Later(|context| Box::pin(change_roles(context, Grant::Take))),
);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Grant {
    Give,
    Take,
}

/// Maximum compare-and-swap attempts when a role is modified concurrently.
const ATTEMPTS_MAX: usize = 100;

/// Grants or revokes privileges by compare-and-swap on the whole list, because privileges on one
/// resource are merged into one entry.
async fn change_privileges(context: &Context<'_>, grant: Grant) -> Result<Reply> {
    let name = changed_role_name(context)?;
    let mut arguments = context.arguments()?;
    let given = arguments.array("privileges")?;
    arguments.finish()?;
    some(context.operation.command.name, "privileges", given)?;
    let given = Privileges::read(given)?;
    if grant == Grant::Give {
        check_privileges(&name, &given)?;
    }
    for _ in 0..ATTEMPTS_MAX {
        let role = read_role(&context.server.groups().metadata().documents, &name)?;
        let before = role.ok_or_else(|| missing_role(&name))?.privileges;
        let mut after = before.clone();
        match grant {
            Grant::Give => after.grant_all(&given),
            Grant::Take => after.revoke_all(&given),
        }
        let seen = doc! { "_id": name.id(), "privileges": { "$eq": privilege_documents(&before) } };
        let set = doc! { "$set": { "privileges": privilege_documents(&after) } };
        if Principals::Roles.update(context, &seen, &set).await? > 0 {
            return Ok(Reply::ok());
        }
        // An imported role may store its privileges in a different form; normalise it so that the
        // next comparison can match.
        let rewritten = doc! { "$set": { "privileges": privilege_documents(&before) } };
        change(context, &name, &rewritten).await?;
    }
    Err(CommandError::internal(format!("failed to update role {name}: too many concurrent modifications")))
}

async fn change_roles(context: &Context<'_>, grant: Grant) -> Result<Reply> {
    let name = changed_role_name(context)?;
    let mut arguments = context.arguments()?;
    let roles = arguments.array("roles")?;
    arguments.finish()?;
    some(context.operation.command.name, "roles", roles)?;
    let roles = role_names(roles, &name.database)?;
    let update = match grant {
        Grant::Give => {
            check_inherited(context, &name, &roles)?;
            doc! { "$addToSet": { "roles": { "$each": role_documents(&roles) } } }
        }
        // Revoked roles need not exist.
        Grant::Take => doc! { "$pull": { "roles": { "$in": role_documents(&roles) } } },
    };
    change(context, &name, &update).await?;
    Ok(Reply::ok())
}
