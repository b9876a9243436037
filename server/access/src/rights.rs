//! The effective privileges of a user, after resolving the roles.

use crate::{PeerAddresses, Privileges, Restrictions, RoleName};
use quire_bson::Bson;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A user's resolved privileges, roles and authentication restrictions.
#[derive(Debug, Default)]
pub struct AccessRights {
    /// The `userId`, which distinguishes this user from an earlier one with the same name.
    pub id: Option<[u8; 16]>,
    /// True for the initial user whose document has not been written yet.
    pub is_expected: bool,
    pub privileges: Privileges,
    /// The directly granted roles.
    pub roles: Vec<RoleName>,
    /// The direct and inherited roles.
    pub all_roles: BTreeSet<RoleName>,
    /// All roles in the format of `$$USER_ROLES`.
    pub role_documents: Arc<[Bson]>,
    /// The authentication restrictions of the user and of each role, all of which must be met.
    pub restrictions: Vec<Restrictions>,
}

impl AccessRights {
    /// Creates rights that consist of `privileges` and belong to no user.
    pub fn of(privileges: Privileges) -> AccessRights {
        AccessRights { privileges, ..AccessRights::default() }
    }

    /// Returns whether both belong to the same user, rather than to one recreated under the same
    /// name.
    pub fn are_of_same_user(&self, other: &AccessRights) -> bool {
        self.id == other.id
    }

    /// Returns whether a connection with these addresses meets the authentication restrictions.
    pub fn admit(&self, ends: PeerAddresses) -> bool {
        self.restrictions.iter().all(|restrictions| restrictions.allow(ends))
    }
}
