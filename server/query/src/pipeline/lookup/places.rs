//! The index of a `$lookup` join table, which maps join keys to document positions.

use super::super::value_search::JoinKey;
use super::keys_in_order::KeysInOrder;
use hashbrown::HashMap;
use smallvec::SmallVec;

/// Estimated memory overhead per entry, excluding the key bytes.
pub(super) const ENTRY_BYTES: usize = 64;

/// Positions of documents in a join table.
pub(super) type TablePlaces = SmallVec<[usize; 8]>;

/// Document positions by join key.
pub(super) type DocumentsByKey = HashMap<JoinKey, SmallVec<[usize; 2]>>;

pub(super) enum PlacesByKey {
    Hashed {
        by_key: DocumentsByKey,
        /// True if the key set is fixed, so other keys are ignored.
        is_closed: bool,
        /// The keys of the current foreign document.
        noted: Vec<JoinKey>,
    },
    InOrder(KeysInOrder),
}

impl PlacesByKey {
    /// Creates an index that accepts any key.
    pub(super) fn of_all() -> PlacesByKey {
        PlacesByKey::Hashed { by_key: DocumentsByKey::new(), is_closed: false, noted: Vec::new() }
    }

    /// Creates an index restricted to the given keys.
    pub(super) fn only(by_key: DocumentsByKey) -> PlacesByKey {
        PlacesByKey::Hashed { by_key, is_closed: true, noted: Vec::new() }
    }

    /// Records a key of the current foreign document, if the index accepts it.
    pub(super) fn note(&mut self, key: &[u8]) {
        match self {
            PlacesByKey::Hashed { by_key, is_closed, noted } => {
                if !*is_closed || by_key.contains_key(key) {
                    noted.push(JoinKey::from_slice(key));
                }
            }
            PlacesByKey::InOrder(keys) => keys.note(key),
        }
    }

    /// Returns whether any key of the current foreign document was recorded.
    pub(super) fn has_noted(&self) -> bool {
        match self {
            PlacesByKey::Hashed { noted, .. } => !noted.is_empty(),
            PlacesByKey::InOrder(keys) => keys.is_wanted(),
        }
    }

    /// Indexes the current foreign document at a table position. Returns the memory used by its
    /// keys.
    pub(super) fn put(&mut self, place: usize) -> usize {
        match self {
            PlacesByKey::Hashed { by_key, noted, .. } => {
                let mut bytes = 0;
                for key in noted.drain(..) {
                    bytes += key.len() + ENTRY_BYTES;
                    let places = by_key.entry(key).or_default();
                    if places.last() != Some(&place) {
                        places.push(place);
                    }
                }
                bytes
            }
            PlacesByKey::InOrder(keys) => keys.put(place).saturating_mul(ENTRY_BYTES),
        }
    }

    /// Discards the keys recorded for the current foreign document.
    pub(super) fn leave_out(&mut self) {
        match self {
            PlacesByKey::Hashed { noted, .. } => noted.clear(),
            PlacesByKey::InOrder(keys) => keys.leave_out(),
        }
    }

    /// Returns the positions of the next row's matches, if they are known from row order alone.
    pub(super) fn of_next_row(&self) -> Option<TablePlaces> {
        match self {
            PlacesByKey::Hashed { .. } => None,
            PlacesByKey::InOrder(keys) => Some(TablePlaces::from_slice(keys.of_next_row())),
        }
    }

    /// Advances to the next row.
    pub(super) fn pass_row(&mut self) {
        if let PlacesByKey::InOrder(keys) = self {
            keys.pass_row();
        }
    }

    /// Returns the deduplicated positions of the documents that match any of the next row's `keys`,
    /// in insertion order.
    pub(super) fn of_row(&self, keys: &[JoinKey]) -> TablePlaces {
        let PlacesByKey::Hashed { by_key, .. } = self else {
            return self.of_next_row().unwrap_or_default();
        };
        let mut found: TablePlaces =
            keys.iter().filter_map(|key| by_key.get(key)).flatten().copied().collect();
        if keys.len() > 1 {
            found.sort_unstable();
            found.dedup();
        }
        found
    }
}
