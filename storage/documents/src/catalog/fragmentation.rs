//! Measures the heap fragmentation that each database's definitions cause (design record 0022).
//!
//! A definition that outlives its neighbours on the heap can pin many times its size. A freshly loaded catalog is
//! compact, so only later changes are measured. They must copy what they keep of a log entry, so that it is
//! allocated under the account.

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

impl Catalog {
    /// Returns the account under which to apply a committed change. Must not be called while an earlier
    /// result is in use.
    pub(crate) fn account_of(&self, database: &str) -> MemoryAccount {
        let mut accounts = self.accounts.0.lock();
        accounts.retain(|_, account| account.bytes() > 0);
        accounts.entry(database.into()).or_insert_with(MemoryAccount::unevictable).clone()
    }

    /// Returns the free memory that the definitions pin on this member. Databases without any may be missing.
    pub fn pinned_bytes_by_database(&self) -> BTreeMap<Arc<str>, usize> {
        let accounts = self.accounts.0.lock();
        accounts.iter().map(|(name, account)| (name.clone(), account.pinned_bytes())).collect()
    }
}
