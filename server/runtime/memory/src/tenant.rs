//! The parties between which memory, CPUs and threads are shared fairly.

use std::cell::Cell;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

thread_local! {
    static CURRENT: Cell<Option<Tenant>> = const { Cell::new(None) };
}

/// A database, or a client that acts for none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tenant(u64);

impl Tenant {
    /// Unauthenticated clients, and messages that have not been decoded yet.
    pub const ANONYMOUS: Tenant = Tenant(0);

    pub fn of_database(name: &str) -> Tenant {
        Tenant::hashed((false, name))
    }

    /// Returns the tenant of a user's requests to databases on which it has no privilege.
    pub fn of_user(name: &impl Hash) -> Tenant {
        Tenant::hashed((true, name))
    }

    fn hashed(identity: impl Hash) -> Tenant {
        Tenant(BuildHasherDefault::<DefaultHasher>::new().hash_one(identity))
    }

    /// Returns the tenant for which this thread works.
    pub fn current() -> Option<Tenant> {
        CURRENT.get()
    }

    /// Runs `work` on behalf of this tenant.
    #[inline]
    pub fn enter<T>(self, work: impl FnOnce() -> T) -> T {
        struct Restore(Option<Tenant>);

        impl Drop for Restore {
            fn drop(&mut self) {
                CURRENT.set(self.0);
            }
        }

        let _restore = Restore(CURRENT.replace(Some(self)));
        work()
    }
}
