//! Expected and scanned index entries, for validation.

use crate::catalog::{Collection, Index};
use crate::row::Row;
use crate::{IndexEntry, IndexId};
use quire_keys::Key;

/// An index entry that a row should have.
pub(super) struct ExpectedEntry {
    pub(super) index: IndexId,
    pub(super) key: Vec<u8>,
    pub(super) types: Box<[u8]>,
    /// False if the index entry may be absent, because the index is still being built or its
    /// partial filter cannot be evaluated.
    pub(super) is_required: bool,
}

/// The index entries that a batch of rows should have.
pub(super) struct ExpectedEntries {
    pub(super) entries: Vec<ExpectedEntry>,
    pub(super) bytes: usize,
    order: Option<Index>,
}

impl ExpectedEntries {
    pub(super) fn of(collection: &Collection) -> ExpectedEntries {
        ExpectedEntries { entries: Vec::new(), bytes: 0, order: collection.insertion_order_index() }
    }

    pub(super) fn push(&mut self, index: IndexId, entry: &[u8], types: &[u8], is_required: bool) {
        let key = Key::Index { index: index.0, entry }.encode();
        self.bytes += size_of::<ExpectedEntry>() + key.len();
        self.entries.push(ExpectedEntry { index, key, types: types.into(), is_required });
    }

    pub(super) fn is_insertion_order(&self, entry: &ExpectedEntry) -> bool {
        self.order.as_ref().is_some_and(|order| order.id == entry.index)
    }

    /// Adds the row's expected insertion-order index entry. Returns false if that index exists but
    /// omits the row.
    pub(super) fn add_insertion_entry(
        &mut self,
        collection: &Collection,
        row_key: &[u8],
        row: Row<'_>,
    ) -> bool {
        let Some(order) = &self.order else { return true };
        let (id, entry) = (order.id, key_of(collection, order, &[], row_key, row));
        if let Some(entry) = &entry {
            self.push(id, entry, &[], true);
        }
        entry.is_some()
    }
}

pub(super) struct ScannedEntry {
    pub(super) key: Vec<u8>,
    pub(super) fields: Vec<u8>,
    pub(super) row_key: Vec<u8>,
}

impl From<IndexEntry<'_>> for ScannedEntry {
    fn from(IndexEntry { key, fields, row_key, .. }: IndexEntry<'_>) -> ScannedEntry {
        ScannedEntry { key: key.to_vec(), fields: fields.to_vec(), row_key: row_key.to_vec() }
    }
}

/// Returns a row's expected index key, given its encoded `fields`. Returns `None` if the row should
/// not be indexed.
pub(super) fn key_of(
    collection: &Collection,
    index: &Index,
    fields: &[u8],
    row_key: &[u8],
    row: Row<'_>,
) -> Option<Vec<u8>> {
    let reference = match index.spec.fields.is_empty() {
        true => collection.insertion_order_entry(row.inserted_at, row_key)?.1,
        false => collection.reference(row.inserted_at, row_key),
    };
    let mut key = fields.to_vec();
    reference.encode_into(&mut key);
    Some(key)
}
