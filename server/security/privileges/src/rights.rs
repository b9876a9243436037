//! The effective privileges of a user, after resolving the roles.

use crate::{PeerAddresses, Privileges, Restrictions, RoleName};
use parking_lot::RwLock;
use quire_bson::Bson;
use quire_memory::MemoryCharge;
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
    /// `None` unless the rights were resolved from roles.
    pub sources: Option<RightsSources>,
    /// The reservation for this copy, if it is large.
    pub memory: Option<MemoryCharge>,
}

/// The inputs of a role resolution besides the user's list of roles. Its result is valid until one changes.
#[derive(Debug)]
pub struct RightsSources {
    pub user_restrictions: Restrictions,
    /// The revision of each role document that was looked up, or `None` for a missing one.
    pub role_revisions: Vec<(RoleName, Option<u64>)>,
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

/// The latest known rights of a user, which all of its connections share.
#[derive(Debug, Default)]
pub struct SharedRights(RwLock<VersionedRights>);

#[derive(Debug, Default)]
struct VersionedRights {
    /// The version of the user and role data from which the rights were resolved.
    version: Option<u64>,
    rights: Arc<AccessRights>,
}

impl SharedRights {
    /// Returns rights that no update replaces.
    pub fn fixed(rights: Arc<AccessRights>) -> Arc<SharedRights> {
        Arc::new(SharedRights(RwLock::new(VersionedRights { version: Some(u64::MAX), rights })))
    }

    pub fn get(&self) -> Arc<AccessRights> {
        self.0.read().rights.clone()
    }

    /// Returns whether the rights are at least as new as `version`.
    pub fn has_reached(&self, version: u64) -> bool {
        self.0.read().version >= Some(version)
    }

    /// Replaces the rights if `version` is newer than theirs. Concurrent lookups can finish in any order.
    pub fn advance(&self, version: u64, rights: Arc<AccessRights>) {
        // Declared before the guard, so that the old rights are freed after the lock is released.
        let mut other = VersionedRights { version: Some(version), rights };
        let mut stored = self.0.write();
        if other.version > stored.version {
            std::mem::swap(&mut *stored, &mut other);
        }
    }
}

/// The rights of one login.
#[derive(Debug)]
pub struct LoginRights {
    /// The version of the user and role data at which the user existed and the connection met its
    /// restrictions. The rights must not authorise a request at a later version.
    pub validated_at: u64,
    pub shared: Arc<SharedRights>,
}

impl LoginRights {
    /// Returns rights that never change and are never validated again.
    pub fn permanent(rights: Arc<AccessRights>) -> LoginRights {
        LoginRights { validated_at: u64::MAX, shared: SharedRights::fixed(rights) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_role(role: &str) -> Arc<AccessRights> {
        Arc::new(AccessRights { roles: vec![RoleName::new(role, "db")], ..AccessRights::default() })
    }

    #[test]
    fn slow_lookup_does_not_undo_a_revocation() {
        let shared = SharedRights::default();
        assert!(!shared.has_reached(0));
        shared.advance(0, with_role("read"));

        // The role was granted at version 1, and revoked at version 2.
        shared.advance(2, shared.get());
        shared.advance(1, with_role("dbOwner"));

        assert_eq!(shared.get().roles, with_role("read").roles);
        assert!(shared.has_reached(2) && !shared.has_reached(3));
    }
}
