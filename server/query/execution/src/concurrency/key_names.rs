//! Map keys that identify a row within its collection, or a unique value within its index.

use hashbrown::Equivalent;
use quire_documents::{CollectionId, IndexId};
use std::sync::Arc;

/// A row key or unique index value, paired with the id of its collection or index. The bytes are
/// shared because several maps hold the same key.
pub(super) type KeyName<Id> = (Id, Arc<[u8]>);
pub(super) type RowName = KeyName<CollectionId>;
pub(super) type ValueName = KeyName<IndexId>;

/// Borrowed form of `KeyName`, for map lookups without allocation.
#[derive(Hash)]
pub(super) struct KeyNameRef<'a, Id>(pub(super) Id, pub(super) &'a [u8]);

impl<Id: Eq> Equivalent<KeyName<Id>> for KeyNameRef<'_, Id> {
    fn equivalent(&self, name: &KeyName<Id>) -> bool {
        self.0 == name.0 && *self.1 == *name.1
    }
}
