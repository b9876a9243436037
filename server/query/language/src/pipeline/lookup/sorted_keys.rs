//! An index of the `$lookup` join table for input documents that arrive sorted by join key.
//!
//! The foreign documents often have the same order, so each foreign key is found at or just after
//! the previous one. This avoids hashing and allocating each key.

use smallvec::SmallVec;
use std::cmp::Ordering;

/// Number of keys probed linearly before falling back to binary search.
const STEPS_MAX: usize = 8;

#[derive(Default)]
pub(super) struct SortedJoinKeys {
    /// The distinct keys, concatenated; `ends` holds the end offset of each.
    bytes: Vec<u8>,
    ends: Vec<usize>,
    /// For each input document, the index of its join key.
    rows: Vec<usize>,
    served: usize,
    /// For each join key, the positions of its foreign documents in the join table.
    positions: Vec<SmallVec<usize, 2>>,
    /// The index, or insertion point, of the key that was last searched for.
    at: usize,
    pending: Vec<usize>,
}

impl SortedJoinKeys {
    /// Adds the next row's key. Returns false if it is out of order.
    pub(super) fn add_row(&mut self, key: &[u8]) -> bool {
        let last = self.len().checked_sub(1).and_then(|last| self.key(last));
        match last.map(|last| last.cmp(key)) {
            Some(Ordering::Greater) => return false,
            Some(Ordering::Equal) => {}
            Some(Ordering::Less) | None => {
                self.bytes.extend_from_slice(key);
                self.ends.push(self.bytes.len());
                self.positions.push(SmallVec::new());
            }
        }
        self.rows.push(self.len().saturating_sub(1));
        true
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    fn key(&self, number: usize) -> Option<&[u8]> {
        let start = match number.checked_sub(1) {
            Some(before) => *self.ends.get(before)?,
            None => 0,
        };
        self.bytes.get(start..*self.ends.get(number)?)
    }

    /// Records a join key of the current foreign document, if an input row has the same key.
    pub(super) fn record_key(&mut self, key: &[u8]) {
        if self.find(key) {
            self.pending.push(self.at);
        }
    }

    fn find(&mut self, key: &[u8]) -> bool {
        let is_passed = |number: usize| self.key(number).is_some_and(|known| known < key);
        let steps = (self.at..).take(STEPS_MAX).take_while(|number| is_passed(*number)).count();
        let near = self.at.saturating_add(steps);
        let is_near = steps < STEPS_MAX && near.checked_sub(1).is_none_or(is_passed);
        let at = if is_near { near } else { partition_point(self.len(), is_passed) };
        self.at = at;
        self.key(at) == Some(key)
    }

    /// Returns whether the current foreign document matches any input document.
    pub(super) fn is_wanted(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Stores the current foreign document's position under each matching join key. Returns the
    /// number of keys.
    pub(super) fn put(&mut self, position: usize) -> usize {
        let count = self.pending.len();
        for number in self.pending.drain(..) {
            if let Some(positions) = self.positions.get_mut(number)
                && positions.last() != Some(&position)
            {
                positions.push(position);
            }
        }
        count
    }

    pub(super) fn discard_pending(&mut self) {
        self.pending.clear();
    }

    /// Returns the join table positions of the foreign documents that match the next input
    /// document.
    pub(super) fn of_next_row(&self) -> &[usize] {
        let positions = self.rows.get(self.served).and_then(|key| self.positions.get(*key));
        positions.map(SmallVec::as_slice).unwrap_or_default()
    }

    pub(super) fn advance_row(&mut self) {
        self.served = self.served.saturating_add(1);
    }
}

/// Binary search for the first index that fails the predicate.
fn partition_point(count: usize, is_passed: impl Fn(usize) -> bool) -> usize {
    let (mut from, mut until) = (0, count);
    while from < until {
        let middle = from.midpoint(until);
        if is_passed(middle) {
            from = middle + 1;
        } else {
            until = middle;
        }
    }
    from
}

#[cfg(test)]
mod tests {
    use super::SortedJoinKeys;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn each_row_gets_documents_with_its_key(
            mut rows in vec(0..60_u8, 1..80),
            documents in vec(vec(0..60_u8, 0..3), 0..80),
            is_sorted in any::<bool>(),
        ) {
            rows.sort_unstable();
            let mut documents = documents;
            if is_sorted {
                documents.sort_unstable();
            }
            let mut keys = SortedJoinKeys::default();
            prop_assert!(rows.iter().all(|row| keys.add_row(&[*row])));
            for (position, document) in documents.iter().enumerate() {
                document.iter().for_each(|key| keys.record_key(&[*key]));
                prop_assert_eq!(keys.is_wanted(), document.iter().any(|key| rows.contains(key)));
                keys.put(position);
            }
            for row in &rows {
                let having = (0..documents.len()).filter(|position| documents[*position].contains(row));
                prop_assert_eq!(keys.of_next_row(), having.collect::<Vec<_>>());
                keys.advance_row();
            }
            prop_assert!(keys.of_next_row().is_empty());
        }
    }

    #[test]
    fn out_of_order_row_is_rejected() {
        let mut keys = SortedJoinKeys::default();
        assert!(keys.add_row(b"b") && keys.add_row(b"b") && keys.add_row(b"ba"));
        assert!(!keys.add_row(b"b"));
        assert_eq!(keys.len(), 2);
    }
}
