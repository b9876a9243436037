//! Role resolution: the transitive closure of roles and their privileges.

use crate::builtin;
use crate::names::RoleName;
use crate::privileges::Privileges;
use crate::restrictions::Restrictions;
use crate::role_record::RoleRecord;
use quire_errors::{CommandError, Result};
use std::collections::BTreeSet;

/// Maximum number of roles per user, including inherited ones.
pub const ROLES_MAX: usize = 10_000;

/// The roles, privileges and restrictions that a set of roles grants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GrantedRoles {
    /// The direct roles and all roles that they inherit.
    pub roles: BTreeSet<RoleName>,
    pub inherited: BTreeSet<RoleName>,
    pub privileges: Privileges,
    pub restrictions: Vec<Restrictions>,
    /// Referenced roles that do not exist, and so grant nothing.
    pub missing: BTreeSet<RoleName>,
}

/// Resolves roles transitively. `look_up` fetches user-defined roles.
pub fn resolve(
    direct: &[RoleName],
    look_up: &mut dyn FnMut(&RoleName) -> Result<Option<RoleRecord>>,
) -> Result<GrantedRoles> {
    let mut granted = GrantedRoles::default();
    let mut open: Vec<RoleName> = direct.iter().rev().cloned().collect();
    while let Some(name) = open.pop() {
        if granted.roles.contains(&name) || granted.missing.contains(&name) {
            continue;
        }
        if granted.roles.len().saturating_add(granted.missing.len()) >= ROLES_MAX {
            return Err(CommandError::bad_value(format!(
                "a user cannot have more than {ROLES_MAX} roles, including inherited roles"
            )));
        }
        let (privileges, others) = match builtin::builtin_privileges(&name) {
            Some(privileges) => (privileges, Vec::new()),
            None => match look_up(&name)? {
                Some(record) => {
                    if !record.restrictions.is_empty() {
                        granted.restrictions.push(record.restrictions);
                    }
                    (record.privileges, record.roles)
                }
                None => {
                    granted.missing.insert(name);
                    continue;
                }
            },
        };
        granted.privileges.grant_all(&privileges);
        granted.inherited.extend(others.iter().cloned());
        open.extend(others);
        granted.roles.insert(name);
    }
    Ok(granted)
}
