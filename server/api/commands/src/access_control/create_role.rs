//! `createRole`: creates a user-defined role.

use super::required_privileges;
use super::stored::{self, Principals};
use quire_errors::{Code, CommandError, Result};
use quire_privileges::{
    EXTERNAL, Privileges, Restrictions, RoleName, RoleRecord, is_builtin, resolve, role_names,
};
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, PrivilegeAction, RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_security::access_control::read_role;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "createRole",
    "Creates a role",
    Authorization::ByRequest(
        Resource::Database,
        &[PrivilegeAction::CreateRole],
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
    required.add(required_privileges::command_database(access), &[PrivilegeAction::CreateRole]);
    required_privileges::on_restrictions(access, required);
    required_privileges::on_privileges(access, PrivilegeAction::GrantRole, required)?;
    required_privileges::on_roles(access, "roles", PrivilegeAction::GrantRole, required)
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let name = role_name(context)?;
    let mut arguments = context.arguments()?;
    let privileges = Privileges::read(arguments.array("privileges")?)?;
    let roles = role_names(arguments.array("roles")?, &name.database)?;
    let restrictions = arguments.optional_array("authenticationRestrictions")?;
    arguments.finish()?;
    let problem = match &*name.database {
        _ if name.role.is_empty() => Some("Role name must be non-empty"),
        "local" => Some("Cannot create roles in the local database"),
        EXTERNAL => Some("Cannot create roles in the $external database"),
        _ if is_builtin(&name) => Some("Cannot create roles with the same name as a built-in role"),
        _ => None,
    };
    if let Some(why) = problem {
        return Err(CommandError::bad_value(why));
    }
    check_privileges(&name, &privileges)?;
    check_inherited(context, &name, &roles)?;
    let record = RoleRecord {
        privileges,
        roles,
        restrictions: restrictions.map(Restrictions::read).transpose()?.unwrap_or_default(),
        name,
    };
    match Principals::Roles.insert(context, &record.document()).await? {
        true => Ok(Reply::ok()),
        false => {
            let message = format!("Role \"{}\" already exists", record.name);
            Err(CommandError::location(51002, message))
        }
    }
}

/// Returns the role named by the command's first field, in the command's database.
pub fn role_name(context: &Context<'_>) -> Result<RoleName> {
    match context.target().as_str() {
        Some(role) => Ok(RoleName::new(role, context.database())),
        None => Err(context.arguments()?.wrong_target(context.target(), "string")),
    }
}

/// Returns the role that a command modifies, rejecting built-in roles.
pub fn changed_role_name(context: &Context<'_>) -> Result<RoleName> {
    let name = role_name(context)?;
    match is_builtin(&name) {
        false => Ok(name),
        true => Err(CommandError::bad_value(format!(
            "{name} is a built-in role and cannot be modified"
        ))),
    }
}

/// Checks that every privilege has actions, and that only roles in `admin` target other databases
/// or the cluster.
pub fn check_privileges(name: &RoleName, privileges: &Privileges) -> Result<()> {
    if privileges.iter().any(|one| one.actions.is_empty()) {
        return Err(CommandError::bad_value(
            "'actions' field of privilege resource must not be empty",
        ));
    }
    let is_within =
        || privileges.iter().all(|one| one.resource.database() == Some(&*name.database));
    match name.database == "admin" || is_within() {
        true => Ok(()),
        false => Err(invalid(format!(
            "Roles on the '{}' database cannot be granted privileges that target other databases or \
             the cluster",
            name.database
        ))),
    }
}

/// Rejects inherited roles that are missing, form a cycle, or belong to another database (unless
/// the role is in `admin`).
pub fn check_inherited(context: &Context<'_>, name: &RoleName, roles: &[RoleName]) -> Result<()> {
    if roles.contains(name) {
        return Err(invalid(format!("Cannot grant role {name} to itself.")));
    }
    if name.database != "admin" && roles.iter().any(|role| role.database != name.database) {
        return Err(invalid(format!(
            "Roles on the '{}' database cannot be granted roles from other databases",
            name.database
        )));
    }
    stored::check_roles(context, roles)
        .map_err(|error| error.context(&format!("Cannot grant roles to '{name}'")))?;
    let documents = &context.server.groups().metadata().documents;
    let granted = resolve(roles, &mut |role| read_role(documents, role))?;
    match granted.roles.contains(name) {
        false => Ok(()),
        true => Err(invalid(format!(
            "Granting roles to {name} would introduce a cycle in the role graph"
        ))),
    }
}

fn invalid(message: String) -> CommandError {
    CommandError::new(Code::InvalidRoleModification, message)
}
