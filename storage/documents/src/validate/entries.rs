//! Expected and scanned index entries, for validation.

use crate::catalog::Index;
use crate::{IndexEntry, IndexId};

/// An index entry that a row should have.
pub(super) struct ExpectedEntry {
    pub(super) index: IndexId,
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
    /// False if the index entry may be absent, because the index is still being built or its
    /// partial filter cannot be evaluated.
    pub(super) is_required: bool,
}

/// The index entries that a batch of rows should have.
#[derive(Default)]
pub(super) struct ExpectedEntries {
    pub(super) entries: Vec<ExpectedEntry>,
    pub(super) bytes: usize,
}

impl ExpectedEntries {
    pub(super) fn push(
        &mut self,
        index: &Index,
        (fields, types): (&[u8], &[u8]),
        row_key: &[u8],
        is_required: bool,
    ) {
        let (mut key, mut value) = (Vec::new(), Vec::new());
        index.encode_entry_key(fields, row_key, &mut key);
        index.encode_entry_value(types, row_key, &mut value);
        self.bytes += size_of::<ExpectedEntry>() + key.len();
        self.entries.push(ExpectedEntry { index: index.id, key, value, is_required });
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
