//! A RocksDB handle with cached column family handles.
//!
//! Resolves a key space by number, avoiding the binding's lookup by name on every read and batch
//! operation.

use rocksdb::{ColumnFamily, DB};
use std::ops::Deref;

/// Column family handles indexed by key space number; `None` if the family does not exist.
struct FamilyHandles<'a>(Vec<Option<&'a ColumnFamily>>);

self_cell::self_cell!(
    pub(super) struct RocksInstance {
        owner: DB,
        #[covariant]
        dependent: FamilyHandles,
    }
);

impl RocksInstance {
    pub(super) fn over(db: DB, spaces: &[&str]) -> RocksInstance {
        RocksInstance::new(db, |db| {
            FamilyHandles(spaces.iter().map(|name| db.cf_handle(name)).collect())
        })
    }

    pub(super) fn family(&self, space: u8) -> Option<&ColumnFamily> {
        self.borrow_dependent().0.get(usize::from(space)).copied().flatten()
    }
}

impl Deref for RocksInstance {
    type Target = DB;

    fn deref(&self) -> &DB {
        self.borrow_owner()
    }
}
