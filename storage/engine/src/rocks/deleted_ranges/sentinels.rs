//! Sentinel keys, which keep backward scans out of deleted ranges.
//!
//! RocksDB checks an iterator's lower bound only at a key that no range tombstone covers. A backward scan that
//! reaches the start of a collection would therefore step over all keys of a dropped predecessor, in one call that
//! cannot be interrupted. A snapshot can keep these keys for long.
//!
//! Among the [`RocksOptions::keys_by_id`](crate::RocksOptions::keys_by_id), deleting the range of
//! an id also writes the next id as a key. This sentinel precedes the keys of the next id, and is deleted with
//! them. Scans do not return it.

use crate::rocks::{ID_BYTES, Store};
use crate::{EntryVisitor, KeyRange, KeysById, Space};
use std::ops::{Bound, ControlFlow};

/// Recognises the sentinels of one key space.
#[derive(Clone, Copy)]
pub(in crate::rocks) struct Sentinels {
    space: Space,
    keys_by_id: &'static [KeysById],
}

impl Store {
    pub(in crate::rocks) fn sentinels(&self, space: Space) -> Sentinels {
        Sentinels { space, keys_by_id: self.options.keys_by_id }
    }
}

impl Sentinels {
    /// Returns the prefix and the id of a sentinel, or `None` for another key.
    fn parse(self, key: &[u8]) -> Option<(&[u8], u32)> {
        let (prefix, id) = key.split_last_chunk::<ID_BYTES>()?;
        let matches = |keys: &KeysById| keys.space == self.space && keys.prefix == prefix;
        self.keys_by_id.iter().any(matches).then_some((prefix, u32::from_be_bytes(*id)))
    }

    pub(in crate::rocks) fn is_sentinel(self, key: &[u8]) -> bool {
        self.parse(key).is_some()
    }

    /// Returns the sentinel to write for a deleted range that starts at `from`.
    pub(in crate::rocks) fn after_deletion(self, from: &[u8]) -> Option<Vec<u8>> {
        let (prefix, id) = self.parse(from)?;
        Some([prefix, &id.checked_add(1)?.to_be_bytes()].concat())
    }

    /// Moves the lower bound past a sentinel, because an iterator looks beyond each key within its bounds.
    pub(in crate::rocks) fn exclude(self, range: KeyRange<'_>) -> KeyRange<'_> {
        match range.lower {
            Bound::Included(key) if self.is_sentinel(key) => {
                KeyRange { lower: Bound::Excluded(key), ..range }
            }
            _ => range,
        }
    }

    /// Hides the sentinels from a scan across several ids.
    pub(in crate::rocks) fn hide(
        self,
        visit: &mut EntryVisitor<'_>,
    ) -> impl FnMut(&[u8], &[u8]) -> ControlFlow<()> {
        move |key, value| {
            if self.is_sentinel(key) { ControlFlow::Continue(()) } else { visit(key, value) }
        }
    }
}
