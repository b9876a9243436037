//! `rolesInfo`: returns roles with their inherited roles and privileges.

use super::required_privileges;
use super::stored::Principals;
use quire_bson::{DocBuf, DocBuilder, RawValue};
use quire_errors::{CommandError, Result};
use quire_privileges::{
    Privileges, RoleName, RoleRecord, append_privileges, append_role_names, builtin_roles,
    is_builtin, resolve,
};
use quire_query::interruption::checkpoint;
use quire_request::arguments::{integer, is_true};
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_security::access_control::read_role;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "rolesInfo",
    "Returns information about roles",
    Authorization::ByRequest(Resource::Database, &[PrivilegeAction::ViewRole], required_privileges),
    Audit::None,
    DataUse::Lists,
    Handler::Sync(run),
);

/// Parses the requested role names; `None` means all roles of the database.
fn named(value: RawValue<'_>, database: &str) -> Result<Option<Vec<RoleName>>> {
    match value {
        RawValue::Array(names) => quire_privileges::role_names(names, database).map(Some),
        one if integer(one) == Some(1) => Ok(None),
        one => RoleName::read(one, database).map(|name| Some(vec![name])),
    }
}

/// Requires `viewRole`, except for roles that the user holds.
fn required_privileges(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    let view = &[PrivilegeAction::ViewRole];
    match named(access.named(), access.database())? {
        None => required.add(required_privileges::command_database(access), view),
        Some(names) => {
            for name in names.into_iter().filter(|name| !access.rights.all_roles.contains(name)) {
                required.add(AccessTarget::Database(name.database), view);
            }
        }
    }
    Ok(())
}

fn run(context: &Context<'_>) -> Result<Reply> {
    let names = named(context.target(), context.database())?;
    let mut arguments = context.arguments()?;
    let with_builtin = arguments.flag("showBuiltinRoles")?;
    let with_restrictions = arguments.flag("showAuthenticationRestrictions")?;
    let show_privileges = arguments.take("showPrivileges");
    arguments.finish()?;
    if let Some(RawValue::String("asUserFragment")) = show_privileges {
        let names = names.ok_or_else(|| {
            let message = "Cannot get user fragment for all roles in a database";
            CommandError::illegal_operation(message)
        })?;
        return fragment(context, &names);
    }
    let with_privileges = match show_privileges {
        None => false,
        Some(flag) if flag.is_number() || flag.as_bool().is_some() => is_true(flag),
        Some(_) => {
            return Err(CommandError::bad_value(
                "'showPrivileges' should either be a boolean or the string 'asUserFragment'",
            ));
        }
    };
    let names = match names {
        Some(names) => names,
        None => of_database(context, with_builtin)?,
    };
    let mut roles = Vec::new();
    for name in &names {
        checkpoint()?;
        roles.extend(describe(context, name, (with_privileges, with_restrictions))?);
    }
    Ok(Reply::with(|reply| {
        reply.append_array("roles", |list| {
            for role in &roles {
                list.push_doc(role.as_raw());
            }
        });
    }))
}

fn of_database(context: &Context<'_>, with_builtin: bool) -> Result<Vec<RoleName>> {
    let database = context.database();
    let found = Principals::Roles
        .list(context, |doc| doc.get("db").and_then(RawValue::as_str) == Some(database))?;
    let stored = found.iter().filter_map(|doc| doc.as_raw().get("role")?.as_str());
    let mut names: Vec<RoleName> = stored.map(|role| RoleName::new(role, database)).collect();
    if with_builtin {
        names.extend(builtin_roles(database));
    }
    names.sort();
    Ok(names)
}

fn describe(
    context: &Context<'_>,
    name: &RoleName,
    (with_privileges, with_restrictions): (bool, bool),
) -> Result<Option<DocBuf>> {
    let documents = &context.server.groups().metadata().documents;
    let stored = read_role(documents, name)?;
    if stored.is_none() && !is_builtin(name) {
        return Ok(None);
    }
    let whole = resolve(std::slice::from_ref(name), &mut |role| read_role(documents, role))?;
    let (own, roles) = match &stored {
        Some(RoleRecord { privileges, roles, .. }) => (privileges.clone(), roles.clone()),
        None => (whole.privileges.clone(), Vec::new()),
    };
    let mut b = DocBuilder::new();
    b.append_str("_id", &name.id());
    name.append(&mut b);
    if with_privileges {
        b.append_array("privileges", |list| append_privileges(list, &own));
    }
    b.append_array("roles", |list| append_role_names(list, &roles));
    if with_restrictions {
        let own = stored.map(|stored| stored.restrictions).unwrap_or_default();
        b.append("authenticationRestrictions", own.to_raw());
        super::users_info::append_inherited_restrictions(&mut b, &whole);
    }
    b.append_array("inheritedRoles", |list| append_role_names(list, &whole.inherited));
    if with_privileges {
        b.append_array("inheritedPrivileges", |list| append_privileges(list, &whole.privileges));
    }
    b.append_bool("isBuiltin", is_builtin(name));
    Ok(Some(b.finish()))
}

/// Returns the roles and privileges of a user holding these roles (`showPrivileges:
/// "asUserFragment"`).
fn fragment(context: &Context<'_>, names: &[RoleName]) -> Result<Reply> {
    let documents = &context.server.groups().metadata().documents;
    let whole = resolve(names, &mut |role| read_role(documents, role))?;
    let privileges: &Privileges = &whole.privileges;
    Ok(Reply::with(|reply| {
        reply.append_with("userFragment", |b| {
            b.append_array("roles", |list| append_role_names(list, names));
            b.append_array("inheritedRoles", |list| append_role_names(list, &whole.roles));
            b.append_array("inheritedPrivileges", |list| append_privileges(list, privileges));
        });
    }))
}
