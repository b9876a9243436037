//! Lets all connections of a user share one copy of its rights.
//!
//! Changed rights then replace the old ones even for idle connections. Unlike a cache, the registry
//! never evicts an entry that is in use, so other users cannot cause a second copy.

use parking_lot::Mutex;
use quire_privileges::{RoleName, SharedRights, UserName};
use std::collections::HashMap;
use std::sync::{Arc, Weak};

/// Identifies the logins that always have the same rights.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Principal {
    pub name: UserName,
    /// The `userId`. The connections of a dropped user must not get the rights of its successor.
    pub id: Option<[u8; 16]>,
    /// The roles from a certificate or token.
    pub granted: Option<Vec<RoleName>>,
}

#[derive(Debug, Default)]
pub(super) struct RightsRegistry {
    principals: Mutex<HashMap<Principal, Weak<SharedRights>>>,
}

impl RightsRegistry {
    /// Returns the rights that the principal's logins share. They are empty until the first update.
    pub(super) fn entry(&self, principal: Principal) -> Arc<SharedRights> {
        let mut principals = self.principals.lock();
        if let Some(shared) = principals.get(&principal).and_then(Weak::upgrade) {
            return shared;
        }

        // Remove unused entries in amortised constant time.
        if principals.len() == principals.capacity() {
            principals.retain(|_, shared| shared.strong_count() > 0);
            let used = principals.len();
            principals.reserve(used);
        }

        let shared = Arc::default();
        principals.insert(principal, Arc::downgrade(&shared));
        shared
    }

    /// Removes the entries that are no longer in use.
    pub(super) fn shrink(&self) {
        self.principals.lock().retain(|_, shared| shared.strong_count() > 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn principal(name: &str) -> Principal {
        Principal { name: UserName::new(name, "db"), id: None, granted: None }
    }

    #[test]
    fn entries_do_not_accumulate() {
        let registry = RightsRegistry::default();
        let connected = registry.entry(principal("connected"));
        for number in 0..1000 {
            registry.entry(principal(&number.to_string()));
        }

        assert!(registry.principals.lock().len() < 20);
        assert!(Arc::ptr_eq(&registry.entry(principal("connected")), &connected));
    }
}
