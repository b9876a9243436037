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
    /// True for the initial user (from the `MONGO_INITDB_*` variables) while its user document has
    /// not been written yet.
    pub is_expected: bool,
    pub privileges: Privileges,
    pub roles: Vec<RoleName>,
    pub all_roles: BTreeSet<RoleName>,
    /// All roles in the format of `$$USER_ROLES`.
    pub role_documents: Arc<[Bson]>,
    /// The authentication restrictions of the user and of each role, all of which must be met.
    pub restrictions: Vec<Restrictions>,
}

impl AccessRights {
    pub fn of(privileges: Privileges) -> AccessRights {
        AccessRights { privileges, ..AccessRights::default() }
    }

    /// Returns whether both sets of rights have the same `userId`. A user that was dropped and
    /// recreated under the same name has a different id.
    pub fn are_of_same_user(&self, other: &AccessRights) -> bool {
        self.id == other.id
    }

    /// Returns whether a connection with these addresses meets the authentication restrictions.
    pub fn admit(&self, ends: PeerAddresses) -> bool {
        self.restrictions.iter().all(|restrictions| restrictions.allow(ends))
    }
}
