//! The privileges required by user and role management commands, such as `grantRole` on each
//! granted role's database.

use quire_bson::{RawDoc, RawValue};
use quire_errors::Result;
use quire_privileges::{Privileges, RoleName, role_names};
use quire_request::command::{AccessRequest, AccessTarget, PrivilegeAction, RequiredPrivileges};

pub fn command_database(access: &AccessRequest<'_>) -> AccessTarget {
    AccessTarget::database(access.database())
}

/// Requires `action` on the database of each role listed in `field`.
pub fn on_roles(
    access: &AccessRequest<'_>,
    field: &str,
    action: PrivilegeAction,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    for RoleName { database, .. } in roles(access, field)? {
        required.add(AccessTarget::Database(database), &[action]);
    }
    Ok(())
}

fn roles(access: &AccessRequest<'_>, field: &str) -> Result<Vec<RoleName>> {
    let listed = access.body().get(field).and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
    role_names(listed, access.database())
}

/// Requires `action` on each privilege's database, or on `admin` if the privilege names no
/// database.
pub fn on_privileges(
    access: &AccessRequest<'_>,
    action: PrivilegeAction,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    let listed = access.body().get("privileges").and_then(RawValue::as_array);
    for privilege in Privileges::read(listed.unwrap_or(RawDoc::EMPTY))?.iter() {
        let database = privilege.resource.database().unwrap_or("admin");
        required.add(AccessTarget::database(database), &[action]);
    }
    Ok(())
}

/// Requires `setAuthenticationRestriction` if the command sets `authenticationRestrictions`.
pub fn on_restrictions(access: &AccessRequest<'_>, required: &mut RequiredPrivileges) {
    if access.body().get("authenticationRestrictions").is_some() {
        required.add(command_database(access), &[PrivilegeAction::SetAuthenticationRestriction]);
    }
}
