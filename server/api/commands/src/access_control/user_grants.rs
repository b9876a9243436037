//! `grantRolesToUser` and `revokeRolesFromUser`.

use super::create_user::user_name;
use super::update_user::{change, missing, require_non_empty, role_documents};
use super::{required_privileges, stored};
use quire_bson::doc;
use quire_errors::Result;
use quire_privileges::role_names;
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, PrivilegeAction, RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_security::access_control::read_user;
use quire_server_state::{Command, Context, Handler};

pub const GRANT: Command = Command::new(
    "grantRolesToUser",
    "Grants roles to a user",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::GrantRole], |access, required| {
        required_privileges(access, PrivilegeAction::GrantRole, required)
    }),
    Audit::UserChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context, "$addToSet"))),
);

pub const REVOKE: Command = Command::new(
    "revokeRolesFromUser",
    "Revokes roles from a user",
    Authorization::ByRequest(
        Resource::Named,
        &[PrivilegeAction::RevokeRole],
        |access, required| required_privileges(access, PrivilegeAction::RevokeRole, required),
    ),
    Audit::UserChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context, "$pull"))),
);

fn required_privileges(
    access: &AccessRequest<'_>,
    action: PrivilegeAction,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    required_privileges::on_roles(access, "roles", action, required)
}

/// Grants or revokes roles in one atomic update, so that concurrent changes are not lost.
async fn run(context: &Context<'_>, operator: &str) -> Result<Reply> {
    let name = user_name(context)?;
    let mut arguments = context.arguments()?;
    let roles = arguments.array("roles")?;
    arguments.finish()?;
    require_non_empty(context.operation.command.name, "roles", roles)?;
    let roles = role_names(roles, &name.database)?;
    read_user(&context.server.groups().metadata().documents, &name)?
        .ok_or_else(|| missing(&name))?;
    stored::check_roles(context, &roles)?;
    let roles = role_documents(&roles);
    let which = if operator == "$pull" {
        doc! { "$in": roles }
    } else {
        doc! { "$each": roles }
    };
    change(context, &name, &doc! { operator: { "roles": which } }).await?;
    Ok(Reply::ok())
}
