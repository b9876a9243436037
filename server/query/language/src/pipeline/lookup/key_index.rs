//! The index of a `$lookup` join table, which maps join keys to document positions.

use super::super::value_search::JoinKey;
use super::sorted_keys::SortedJoinKeys;
use hashbrown::HashMap;
use smallvec::SmallVec;

/// Estimated memory overhead per entry, excluding the key bytes.
pub(super) const ENTRY_BYTES: usize = 64;

pub(super) type JoinPositions = SmallVec<usize, 8>;

pub(super) type DocumentsByKey = HashMap<JoinKey, SmallVec<usize, 2>>;

pub(super) enum JoinKeyIndex {
    Hashed {
        by_key: DocumentsByKey,
        /// True if the index accepts only the keys that it was created with.
        is_closed: bool,
        pending: Vec<JoinKey>,
    },
    InOrder(SortedJoinKeys),
}

impl JoinKeyIndex {
    pub(super) fn of_all() -> JoinKeyIndex {
        JoinKeyIndex::Hashed {
            by_key: DocumentsByKey::new(),
            is_closed: false,
            pending: Vec::new(),
        }
    }

    pub(super) fn only(by_key: DocumentsByKey) -> JoinKeyIndex {
        JoinKeyIndex::Hashed { by_key, is_closed: true, pending: Vec::new() }
    }

    /// Records a join key of the current foreign document. An index with a fixed key set ignores
    /// other keys.
    pub(super) fn record_key(&mut self, key: &[u8]) {
        match self {
            JoinKeyIndex::Hashed { by_key, is_closed, pending } => {
                if !*is_closed || by_key.contains_key(key) {
                    pending.push(JoinKey::from(key));
                }
            }
            JoinKeyIndex::InOrder(keys) => keys.record_key(key),
        }
    }

    /// Returns whether the current foreign document has any join keys waiting to be added to the
    /// index.
    pub(super) fn has_pending(&self) -> bool {
        match self {
            JoinKeyIndex::Hashed { pending, .. } => !pending.is_empty(),
            JoinKeyIndex::InOrder(keys) => keys.is_wanted(),
        }
    }

    /// Maps the pending join keys to `position` in the join table. Returns the bytes of memory
    /// used.
    pub(super) fn put(&mut self, position: usize) -> usize {
        match self {
            JoinKeyIndex::Hashed { by_key, pending, .. } => {
                let mut bytes = 0;
                for key in pending.drain(..) {
                    bytes += key.len() + ENTRY_BYTES;
                    let positions = by_key.entry(key).or_default();
                    if positions.last() != Some(&position) {
                        positions.push(position);
                    }
                }
                bytes
            }
            JoinKeyIndex::InOrder(keys) => keys.put(position).saturating_mul(ENTRY_BYTES),
        }
    }

    /// Returns the size of the hash table that is about to replace the current one, or 0 if that still has room.
    /// Both exist while the entries are moved.
    pub(super) fn imminent_growth_bytes(&self) -> usize {
        const MARGIN_DIVISOR: usize = 64;

        let JoinKeyIndex::Hashed { by_key, is_closed: false, .. } = self else { return 0 };
        let is_almost_full = by_key.capacity() - by_key.len() <= by_key.len() / MARGIN_DIVISOR;
        if is_almost_full { 2 * by_key.allocation_size() } else { 0 }
    }

    pub(super) fn discard_pending(&mut self) {
        match self {
            JoinKeyIndex::Hashed { pending, .. } => pending.clear(),
            JoinKeyIndex::InOrder(keys) => keys.discard_pending(),
        }
    }

    /// Returns the positions of the next input document's matches, or `None` if the input is not
    /// sorted by join key.
    pub(super) fn of_next_row(&self) -> Option<JoinPositions> {
        match self {
            JoinKeyIndex::Hashed { .. } => None,
            JoinKeyIndex::InOrder(keys) => Some(JoinPositions::from(keys.of_next_row())),
        }
    }

    pub(super) fn advance_row(&mut self) {
        if let JoinKeyIndex::InOrder(keys) = self {
            keys.advance_row();
        }
    }

    /// Returns the positions of the documents that match any key, in insertion order and without
    /// duplicates.
    pub(super) fn of_row(&self, keys: &[JoinKey]) -> JoinPositions {
        let JoinKeyIndex::Hashed { by_key, .. } = self else {
            return self.of_next_row().unwrap_or_default();
        };
        let mut found: JoinPositions =
            keys.iter().filter_map(|key| by_key.get(key)).flatten().copied().collect();
        if keys.len() > 1 {
            found.sort_unstable();
            found.dedup();
        }
        found
    }
}
