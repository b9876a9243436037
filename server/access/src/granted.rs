//! What roles amount to, with those that they have themselves.

use crate::builtin;
use crate::names::RoleName;
use crate::privileges::Privileges;
use crate::restrictions::Restrictions;
use crate::role_record::RoleRecord;
use quire_errors::{CommandError, Result};
use std::collections::BTreeSet;

/// Roles that one user may have, with those that come with them.
pub const ROLES_MAX: usize = 10_000;

/// All that comes with some roles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GrantedRoles {
    /// These roles, and those that they have, and so on.
    pub roles: BTreeSet<RoleName>,
    /// Those that only other roles brought.
    pub inherited: BTreeSet<RoleName>,
    pub privileges: Privileges,
    pub restrictions: Vec<Restrictions>,
    /// Names under which there is no role: nobody gets anything by them.
    pub missing: Vec<RoleName>,
}

/// Follows roles to the end. `look_up` knows those that are not built in.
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
                "a user may have {ROLES_MAX} roles, with those that come with them"
            )));
        }
        let (privileges, others) = match builtin::look(&name) {
            Some(privileges) => (privileges, Vec::new()),
            None => match look_up(&name)? {
                Some(record) => {
                    if !record.restrictions.is_empty() {
                        granted.restrictions.push(record.restrictions);
                    }
                    (record.privileges, record.roles)
                }
                None => {
                    granted.missing.push(name);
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
