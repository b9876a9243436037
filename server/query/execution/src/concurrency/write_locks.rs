//! Write locks that open transactions and [key reservations](super::key_reservation) hold on rows and
//! unique index values.
//!
//! Isolation and uniqueness depend on them: a commit does not look up its locked rows and values again, so
//! every writer must check the locks.

use super::key_names::{KeyNameRef, RowName, ValueName};
use hashbrown::HashMap;
use quire_documents::{CollectionId, IndexId};
use std::sync::Arc;

const IDLE_CAPACITY: usize = 1 << 16;

/// Identifies a transaction or a key reservation on this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionId(u64);

#[derive(Debug, Default)]
pub(super) struct WriteLocks {
    last: u64,
    rows: HashMap<RowName, TransactionId>,
    values: HashMap<ValueName, TransactionId>,
    holders: HashMap<TransactionId, HeldLocks>,
}

#[derive(Debug, Default)]
struct HeldLocks {
    collections: Vec<CollectionId>,
    rows: Vec<RowName>,
    values: Vec<ValueName>,
}

impl WriteLocks {
    pub(super) fn next_id(&mut self) -> TransactionId {
        self.last = self.last.saturating_add(1);
        TransactionId(self.last)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.holders.is_empty()
    }

    pub(super) fn key_count(&self) -> usize {
        self.rows.len() + self.values.len()
    }

    pub(super) fn holder_count(&self) -> usize {
        self.holders.len()
    }

    pub(super) fn has(&self, id: TransactionId) -> bool {
        self.holders.contains_key(&id)
    }

    pub(super) fn row(&self, collection: CollectionId, row_key: &[u8]) -> Option<TransactionId> {
        self.rows.get(&KeyNameRef(collection, row_key)).copied()
    }

    pub(super) fn value(&self, index: IndexId, value: &[u8]) -> Option<TransactionId> {
        self.values.get(&KeyNameRef(index, value)).copied()
    }

    /// Returns a writer other than `own` that has locked the row or one of the values.
    pub(super) fn other_holder<'v>(
        &self,
        own: Option<TransactionId>,
        (collection, row_key): (CollectionId, Option<&[u8]>),
        values: impl IntoIterator<Item = &'v (IndexId, Vec<u8>)>,
    ) -> Option<TransactionId> {
        let of_row = row_key.and_then(|row_key| self.row(collection, row_key));
        let of_values = values.into_iter().filter_map(|(index, value)| self.value(*index, value));
        of_row.into_iter().chain(of_values).find(|holder| Some(*holder) != own)
    }

    pub(super) fn is_in(&self, id: TransactionId, collection: CollectionId) -> bool {
        self.holders.get(&id).is_some_and(|held| held.collections.contains(&collection))
    }

    /// Returns any transaction that has written to the collection.
    pub(super) fn in_collection(&self, collection: CollectionId) -> Option<TransactionId> {
        let mut holders = self.holders.iter();
        let (id, _) = holders.find(|(_, held)| held.collections.contains(&collection))?;
        Some(*id)
    }

    /// Locks a row (if its key is already known) and its unique index values for a transaction.
    pub(super) fn add<'v>(
        &mut self,
        id: TransactionId,
        (collection, row_key): (CollectionId, Option<&[u8]>),
        values: impl IntoIterator<Item = &'v (IndexId, Vec<u8>)>,
    ) {
        let held = self.holders.entry(id).or_default();
        if !held.collections.contains(&collection) {
            held.collections.push(collection);
        }
        if let Some(row_key) = row_key
            && !self.rows.contains_key(&KeyNameRef(collection, row_key))
        {
            let name: RowName = (collection, Arc::from(row_key));
            self.rows.insert(name.clone(), id);
            held.rows.push(name);
        }
        for (index, value) in values {
            if !self.values.contains_key(&KeyNameRef(*index, value)) {
                let name: ValueName = (*index, Arc::from(value.as_slice()));
                self.values.insert(name.clone(), id);
                held.values.push(name);
            }
        }
    }

    pub(super) fn release(&mut self, id: TransactionId) {
        let Some(HeldLocks { rows, values, .. }) = self.holders.remove(&id) else { return };
        for row in &rows {
            self.rows.remove(row);
        }
        for value in &values {
            self.values.remove(value);
        }

        // The table can have grown to millions of values.
        if self.holders.is_empty() {
            self.values.shrink_to(IDLE_CAPACITY);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::WriteLocks;
    use quire_documents::{CollectionId, IndexId};

    #[test]
    fn locks_are_released_when_transaction_ends() {
        let mut locks = WriteLocks::default();
        let (first, second) = (locks.next_id(), locks.next_id());
        let (collection, index) = (CollectionId(1), IndexId(2));
        for _ in 0..2 {
            locks.add(first, (collection, Some(b"a")), &[(index, b"x".to_vec())]);
        }
        locks.add(second, (CollectionId(3), None), &[(index, b"y".to_vec())]);
        assert_eq!((locks.row(collection, b"a"), locks.row(collection, b"b")), (Some(first), None));
        assert_eq!(
            (locks.value(index, b"x"), locks.value(index, b"y")),
            (Some(first), Some(second))
        );
        assert_eq!(locks.in_collection(CollectionId(3)), Some(second));
        assert!(locks.has(first));
        locks.release(first);
        assert!(!locks.has(first));
        assert_eq!((locks.row(collection, b"a"), locks.value(index, b"x")), (None, None));
        locks.release(second);
        assert!(locks.is_empty());
        assert!(locks.rows.is_empty() && locks.values.is_empty(), "no locks should remain");
    }
}
