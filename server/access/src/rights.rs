//! The effective privileges of a user, after resolving the roles.

use crate::{PeerAddresses, Privileges, Restrictions, RoleName};
use quire_bson::Bson;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What one user may do.
#[derive(Debug, Default)]
pub struct AccessRights {
    /// Tells him from an earlier user of the same name.
    pub id: Option<[u8; 16]>,
    /// He is the first user, whose document is still to be written.
    pub is_expected: bool,
    pub privileges: Privileges,
    /// The roles that he was given.
    pub roles: Vec<RoleName>,
    /// And those that come with them.
    pub all_roles: BTreeSet<RoleName>,
    /// The same as queries see them.
    pub role_documents: Arc<[Bson]>,
    /// All of these have to be met: his own, and those of his roles.
    pub restrictions: Vec<Restrictions>,
}

impl AccessRights {
    /// These privileges, whoever has them.
    pub fn of(privileges: Privileges) -> AccessRights {
        AccessRights { privileges, ..AccessRights::default() }
    }

    /// Whether these are of the same user, and not of one who came after him under his name.
    pub fn are_of_same_user(&self, other: &AccessRights) -> bool {
        self.id == other.id
    }

    /// Whether he may come this way.
    pub fn admit(&self, ends: PeerAddresses) -> bool {
        self.restrictions.iter().all(|restrictions| restrictions.allow(ends))
    }
}
