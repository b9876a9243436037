//! The stored form of an index entry.
//!
//! | index | key | value |
//! |---|---|---|
//! | `_id` | index id, encoded `_id` | type tags, record id |
//! | any other | index id, encoded fields, row key | type tags |
//!
//! The key of an `_id` entry is known before the record id is, so finding the entry is a point
//! lookup, which Bloom filters can answer. In the other indexes, the row key distinguishes entries
//! with equal fields and sorts them in natural order.

use crate::{Index, IndexEntryBatch, IndexKeys, RecordId};
use quire_keys::{Key, skip_value};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexEntry<'a> {
    /// The full key of the index entry. A scan can resume after this key.
    pub key: &'a [u8],
    /// The encoded values of the indexed fields. They form the start of the index entry's key.
    pub fields: &'a [u8],
    /// The key of the indexed row. It is a suffix of `key`, except in the `_id` index.
    pub row_key: &'a [u8],
    /// The BSON type information that the key encoding loses; see [`crate::IndexKeys::types`].
    pub types: &'a [u8],
}

impl Index {
    /// Appends the storage key of an entry, including the index id.
    pub(crate) fn encode_entry_key(&self, fields: &[u8], row_key: &[u8], out: &mut Vec<u8>) {
        Key::Index { index: self.id.0, entry: fields }.encode_into(out);
        if !self.is_on_id() {
            out.extend_from_slice(row_key);
        }
    }

    pub(crate) fn encode_entry_value(&self, types: &[u8], row_key: &[u8], out: &mut Vec<u8>) {
        out.extend_from_slice(types);
        if self.is_on_id() {
            out.extend_from_slice(row_key);
        }
    }

    /// Decodes an entry from its key, without the index id, and its value. Returns `None` if it is
    /// malformed.
    pub(crate) fn decode_entry<'a>(
        &self,
        key: &'a [u8],
        value: &'a [u8],
    ) -> Option<IndexEntry<'a>> {
        if self.is_on_id() {
            let (types, row_key): (_, &RecordId) = value.split_last_chunk()?;
            return Some(IndexEntry { key, fields: key, row_key, types });
        }
        let mut end = 0_usize;
        for _ in &self.spec.fields {
            end = end.checked_add(skip_value(key.get(end..)?)?)?;
        }
        let (fields, row_key) = key.split_at_checked(end)?;
        Some(IndexEntry { key, fields, row_key, types: value })
    }
}

impl IndexEntryBatch {
    /// Adds all entries of one row.
    pub fn push_row(&mut self, keys: &IndexKeys, row_key: &[u8]) {
        self.multikey |= keys.multikey();
        keys.iter().for_each(|fields| self.push(&[fields, row_key].concat(), keys.types()));
    }
}
