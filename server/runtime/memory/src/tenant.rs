//! The parties between which memory, CPUs and threads are shared fairly.

use std::cell::Cell;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;

thread_local! {
    static CURRENT: Cell<Tenant> = const { Cell::new(Tenant::ANONYMOUS) };
}

/// The predefined tenants have the numbers below this one. All others are hashes.
const PREDEFINED_COUNT: usize = 5;

/// A database, or a client that acts for none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tenant(u64);

impl Tenant {
    /// Unauthenticated clients.
    pub const ANONYMOUS: Tenant = Tenant(0);

    /// The users in `admin` that have no privilege on any database.
    pub const WITHOUT_DATABASE: Tenant = Tenant(1);

    /// Unauthenticated clients that have caused more work than a login needs.
    pub const ANONYMOUS_EXPENSIVE: Tenant = Tenant(2);

    /// Connections before their first request, and during the handshake between members. A member that reconnects
    /// therefore does not wait behind the requests of unauthenticated clients.
    pub const CONNECTING: Tenant = Tenant(3);

    /// The queue of the operations that the memory limit has cancelled. Their CPU time is charged to their own
    /// tenants, so this one stays behind in virtual time, and is served first.
    pub const CANCELLED: Tenant = Tenant(4);

    pub fn of_database(name: &str) -> Tenant {
        Tenant(BuildHasherDefault::<DefaultHasher>::new().hash_one(name))
    }

    /// Returns a tenant that has a share of its own, for the named kind of this tenant's work.
    #[must_use]
    pub fn part(self, name: &str) -> Tenant {
        Tenant(BuildHasherDefault::<DefaultHasher>::new().hash_one((self, name)))
    }

    /// Returns the part of this tenant that serves a network address. Addresses are hashed into a fixed number of
    /// parts (stochastic fairness queueing), so a client with many addresses has a bounded number of shares.
    #[must_use]
    pub fn at_address(self, address: IpAddr) -> Tenant {
        const PARTS: u64 = 64;

        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        let part = hasher.hash_one(address.to_canonical()) % PARTS;
        Tenant(hasher.hash_one((self, part)))
    }

    pub fn is_anonymous(self) -> bool {
        matches!(self, Tenant::ANONYMOUS | Tenant::ANONYMOUS_EXPENSIVE | Tenant::CONNECTING)
    }

    /// Returns the tenant's position in a hash table of this size. No database shares that of a predefined tenant.
    pub fn slot(self, slots: usize) -> usize {
        match (self.0 as usize).checked_sub(PREDEFINED_COUNT) {
            Some(hash) => PREDEFINED_COUNT + hash % (slots - PREDEFINED_COUNT),
            None => self.0 as usize,
        }
    }

    /// Returns the tenant for which this thread works, which is [`Tenant::ANONYMOUS`] outside [`Tenant::enter`].
    pub fn current() -> Tenant {
        CURRENT.get()
    }

    /// Runs `work` on behalf of this tenant.
    #[inline]
    pub fn enter<T>(self, work: impl FnOnce() -> T) -> T {
        struct Restore(Tenant);

        impl Drop for Restore {
            fn drop(&mut self) {
                CURRENT.set(self.0);
            }
        }

        let _restore = Restore(CURRENT.replace(self));
        work()
    }
}
