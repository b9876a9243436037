//! Measures the heap fragmentation that each database's definitions cause (design record 0022).
//!
//! A definition that outlives its neighbours on the heap can pin many times its size. Each one is therefore loaded and
//! changed under the account of its database. A change must copy what it keeps of a log entry.

use super::Catalog;
use parking_lot::Mutex;
use quire_allocator::MemoryAccount;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The account of each database. All versions of a catalog share them, and they are not part of the replicated state.
#[derive(Clone, Debug, Default)]
pub(super) struct DefinitionAccounts(Arc<Mutex<BTreeMap<Arc<str>, MemoryAccount>>>);

impl PartialEq for DefinitionAccounts {
    fn eq(&self, _: &DefinitionAccounts) -> bool {
        true
    }
}

impl Eq for DefinitionAccounts {}

impl DefinitionAccounts {
    pub(super) fn of_database(&self, database: &str) -> MemoryAccount {
        self.0.lock().entry(database.into()).or_insert_with(MemoryAccount::unevictable).clone()
    }
}

impl Catalog {
    /// Returns the account under which to apply a committed change. Must not be called while an earlier
    /// result is in use.
    pub(crate) fn account_of(&self, database: &str) -> MemoryAccount {
        self.accounts.0.lock().retain(|_, account| account.bytes() > 0);
        self.accounts.of_database(database)
    }

    /// Returns the free memory that the definitions pin on this member. Databases without any may be missing.
    pub fn pinned_bytes_by_database(&self) -> BTreeMap<Arc<str>, usize> {
        let accounts = self.accounts.0.lock();
        accounts.iter().map(|(name, account)| (name.clone(), account.pinned_bytes())).collect()
    }
}
