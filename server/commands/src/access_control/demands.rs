//! The privileges required by user and role management commands, such as `grantRole` on each
//! granted role's database.

use quire_access::{Privileges, RoleName, role_names};
use quire_bson::{RawDoc, RawValue};
use quire_errors::Result;
use quire_request::command::{AccessRequest, AccessTarget, Demands, PrivilegeAction};

/// Returns the command's database as a privilege target.
pub fn own_database(asked: &AccessRequest<'_>) -> AccessTarget {
    AccessTarget::database(asked.database())
}

/// Requires `action` on the database of each role listed in `field`.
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

/// Requires `action` on each privilege's database, or on `admin` if the privilege is not limited to
/// one.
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

/// Requires `setAuthenticationRestriction` if the command sets `authenticationRestrictions`.
pub fn on_restrictions(asked: &AccessRequest<'_>, demands: &mut Demands) {
    if asked.body().get("authenticationRestrictions").is_some() {
        demands.add(own_database(asked), &[PrivilegeAction::SetAuthenticationRestriction]);
    }
}
