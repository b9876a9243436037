//! The catalog entry of an index.

use super::index_uses::IndexUses;
use crate::{CollectionId, IndexId};
use quire_keys::IndexSpec;
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexState {
    /// Writes maintain the index, but existing rows may not be indexed yet.
    Building,
    Ready,
}

/// Where the entries of an index are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexStorage {
    /// The index needs no entries of its own, because the documents are stored by `_id`.
    Rows,
    Entries,
    /// The index has no entries, because its type is not supported
    /// ([`quire_keys::IndexKind::Unknown`]) or it is the internal index of a time series.
    NotStored,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Index {
    pub id: IndexId,
    pub collection: CollectionId,
    pub spec: Arc<IndexSpec>,
    pub state: IndexState,
    pub storage: IndexStorage,
    /// One bit per key field, set once a document has an array on that field's path and never
    /// cleared.
    pub multikey: u32,
    pub uses: IndexUses,
}

impl Index {
    pub fn is_on_id(&self) -> bool {
        self.spec.is_on_id()
    }

    pub fn is_multikey(&self) -> bool {
        self.multikey != 0
    }

    /// Returns whether any document has had an array on the path of field `n`.
    pub fn is_field_multikey(&self, n: usize) -> bool {
        u32::try_from(n).is_ok_and(|n| self.multikey.checked_shr(n).is_some_and(|m| m & 1 == 1))
    }

    /// Returns whether queries may use the index: its build is complete, it is not hidden, and it
    /// has stored data to read.
    pub fn is_usable(&self) -> bool {
        self.state == IndexState::Ready
            && !self.spec.hidden
            && self.storage != IndexStorage::NotStored
    }

    /// Returns whether the index has its own entries, which writes must maintain.
    pub(crate) fn is_maintained(&self) -> bool {
        self.storage == IndexStorage::Entries
    }
}
