//! Write locks that open transactions hold on rows and unique index values.
//!
//! The locks only decide which writer waits. Data integrity does not depend on them: a commit is
//! validated like any other batch, and fails if another writer changed its rows.

use super::key_names::{KeyNameRef, RowName, ValueName};
use hashbrown::HashMap;
use quire_documents::{CollectionId, IndexId};
use std::sync::Arc;

/// Identifies a transaction started on this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionId(u64);

#[derive(Debug, Default)]
pub(super) struct KeyClaims {
    last: u64,
    rows: HashMap<RowName, TransactionId>,
    values: HashMap<ValueName, TransactionId>,
    claimants: HashMap<TransactionId, Claimed>,
}

/// The locks held by one transaction.
#[derive(Debug, Default)]
struct Claimed {
    collections: Vec<CollectionId>,
    rows: Vec<RowName>,
    values: Vec<ValueName>,
}

impl KeyClaims {
    pub(super) fn next_id(&mut self) -> TransactionId {
        self.last = self.last.saturating_add(1);
        TransactionId(self.last)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.claimants.is_empty()
    }

    pub(super) fn has(&self, id: TransactionId) -> bool {
        self.claimants.contains_key(&id)
    }

    /// Returns the transaction that has locked this row.
    pub(super) fn row(&self, collection: CollectionId, row_key: &[u8]) -> Option<TransactionId> {
        self.rows.get(&KeyNameRef(collection, row_key)).copied()
    }

    /// Returns the transaction that has locked this unique index value.
    pub(super) fn value(&self, index: IndexId, value: &[u8]) -> Option<TransactionId> {
        self.values.get(&KeyNameRef(index, value)).copied()
    }

    /// Whether a transaction has written to a collection.
    pub(super) fn is_in(&self, id: TransactionId, collection: CollectionId) -> bool {
        self.claimants.get(&id).is_some_and(|claimed| claimed.collections.contains(&collection))
    }

    /// Returns any transaction that has written to the collection.
    pub(super) fn in_collection(&self, collection: CollectionId) -> Option<TransactionId> {
        let mut claimants = self.claimants.iter();
        let (id, _) = claimants.find(|(_, claimed)| claimed.collections.contains(&collection))?;
        Some(*id)
    }

    /// Locks a row (if its key is already known) and its unique index values for a transaction.
    pub(super) fn add(
        &mut self,
        id: TransactionId,
        (collection, row_key): (CollectionId, Option<&[u8]>),
        values: &[(IndexId, Vec<u8>)],
    ) {
        let claimed = self.claimants.entry(id).or_default();
        if !claimed.collections.contains(&collection) {
            claimed.collections.push(collection);
        }
        if let Some(row_key) = row_key
            && !self.rows.contains_key(&KeyNameRef(collection, row_key))
        {
            let name: RowName = (collection, Arc::from(row_key));
            self.rows.insert(name.clone(), id);
            claimed.rows.push(name);
        }
        for (index, value) in values {
            if !self.values.contains_key(&KeyNameRef(*index, value)) {
                let name: ValueName = (*index, Arc::from(value.as_slice()));
                self.values.insert(name.clone(), id);
                claimed.values.push(name);
            }
        }
    }

    /// Releases all locks held by a transaction.
    pub(super) fn release(&mut self, id: TransactionId) {
        let Some(Claimed { rows, values, .. }) = self.claimants.remove(&id) else { return };
        for row in &rows {
            self.rows.remove(row);
        }
        for value in &values {
            self.values.remove(value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::KeyClaims;
    use quire_documents::{CollectionId, IndexId};

    #[test]
    fn locks_are_released_when_transaction_ends() {
        let mut claims = KeyClaims::default();
        let (first, second) = (claims.next_id(), claims.next_id());
        let (collection, index) = (CollectionId(1), IndexId(2));
        for _ in 0..2 {
            claims.add(first, (collection, Some(b"a")), &[(index, b"x".to_vec())]);
        }
        claims.add(second, (CollectionId(3), None), &[(index, b"y".to_vec())]);
        assert_eq!(
            (claims.row(collection, b"a"), claims.row(collection, b"b")),
            (Some(first), None)
        );
        assert_eq!(
            (claims.value(index, b"x"), claims.value(index, b"y")),
            (Some(first), Some(second))
        );
        assert_eq!(claims.in_collection(CollectionId(3)), Some(second));
        assert!(claims.has(first));
        claims.release(first);
        assert!(!claims.has(first));
        assert_eq!((claims.row(collection, b"a"), claims.value(index, b"x")), (None, None));
        claims.release(second);
        assert!(claims.is_empty());
        assert!(claims.rows.is_empty() && claims.values.is_empty(), "no locks should remain");
    }
}
