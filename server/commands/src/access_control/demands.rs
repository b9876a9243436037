//! What it takes to change users and roles: nobody gives away what is not his to give.

use quire_access::{Privileges, RoleName, role_names};
use quire_bson::{RawDoc, RawValue};
use quire_errors::Result;
use quire_request::command::{AccessRequest, AccessTarget, Demands, PrivilegeAction};

/// The database that the command is sent to.
pub fn own_database(asked: &AccessRequest<'_>) -> AccessTarget {
    AccessTarget::database(asked.database())
}

/// Adds an action on the database of each role in a field.
pub fn on_roles(
    asked: &AccessRequest<'_>,
    field: &str,
    action: PrivilegeAction,
    demands: &mut Demands,
) -> Result<()> {
    for RoleName { database, .. } in roles(asked, field)? {
        demands.add(AccessTarget::Database(database), &[action]);
    }
    Ok(())
}

fn roles(asked: &AccessRequest<'_>, field: &str) -> Result<Vec<RoleName>> {
    let given = asked.body().get(field).and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
    role_names(given, asked.database())
}

/// Adds an action on the database that each privilege reaches into; for one that reaches further, on `admin`.
pub fn on_privileges(
    asked: &AccessRequest<'_>,
    action: PrivilegeAction,
    demands: &mut Demands,
) -> Result<()> {
    let given = asked.body().get("privileges").and_then(RawValue::as_array);
    for privilege in Privileges::read(given.unwrap_or(RawDoc::EMPTY))?.iter() {
        let database = privilege.resource.database().unwrap_or("admin");
        demands.add(AccessTarget::database(database), &[action]);
    }
    Ok(())
}

/// Adds what it takes to say from where users may come.
pub fn on_restrictions(asked: &AccessRequest<'_>, demands: &mut Demands) {
    if asked.body().get("authenticationRestrictions").is_some() {
        demands.add(own_database(asked), &[PrivilegeAction::SetAuthenticationRestriction]);
    }
}
