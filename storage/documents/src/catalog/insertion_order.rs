//! The insertion-order index, which provides natural order for collections keyed by `_id`.
//!
//! While `_id` values are inserted in ascending order, key order is insertion order and no index
//! exists. Before the first out-of-order insert, the leader proposes an effect that creates the
//! index. From then on each new row gets an entry, made of its insertion timestamp and row key.
//!
//! Existing rows are indexed at once if they are few. Otherwise they sort first, in key order, and
//! are backfilled from the end once most of the collection is indexed.

use super::{Collection, Index, IndexState, IndexStorage, IndexUses};
use crate::row_reference::RowReference;
use quire_keys::{IndexSpec, Range};
use quire_log::Timestamp;
use std::ops::Bound;
use std::sync::Arc;

/// The state of a collection's insertion-order index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InsertionOrderState {
    /// All rows inserted after this timestamp are indexed.
    pub since: Timestamp,
    /// The inclusive key range of older rows that are not indexed yet, or `None` if all are.
    pub unindexed: Option<(Vec<u8>, Vec<u8>)>,
}

impl InsertionOrderState {
    /// Returns whether a row has an entry in the insertion-order index.
    pub fn is_indexed(&self, inserted_at: Timestamp, row_key: &[u8]) -> bool {
        let is_between = |(first, last): &(Vec<u8>, Vec<u8>)| {
            (first.as_slice()..=last.as_slice()).contains(&row_key)
        };
        inserted_at > self.since || !self.unindexed.as_ref().is_some_and(is_between)
    }

    /// Returns the key range that contains the unindexed rows, along with newer ones.
    pub fn unindexed_range(&self) -> Option<Range> {
        let (first, last) = self.unindexed.clone()?;
        Some(Range { lower: Bound::Included(first), upper: Bound::Included(last) })
    }
}

impl Collection {
    /// Returns the insertion-order index, if the collection has one. It reuses the id of the `_id`
    /// index, which has no entries of its own in this layout.
    pub fn insertion_order_index(&self) -> Option<Index> {
        self.insertion_order.as_ref()?;
        Some(Index {
            id: self.id_index()?.id,
            collection: self.id,
            spec: Arc::new(IndexSpec::without_fields("$natural")),
            state: IndexState::Ready,
            storage: IndexStorage::Entries,
            multikey: 0,
            uses: IndexUses::default(),
        })
    }

    /// Returns the row reference stored in index entries. It includes the insertion timestamp for
    /// rows newer than the insertion-order index, so that equal keys sort in insertion order.
    pub(crate) fn reference<'k>(
        &self,
        inserted_at: Timestamp,
        row_key: &'k [u8],
    ) -> RowReference<'k> {
        let is_later =
            self.insertion_order.as_ref().is_some_and(|arrivals| inserted_at > arrivals.since);
        RowReference { inserted_at: is_later.then_some(inserted_at), row_key }
    }

    /// Returns the row's entry in the insertion-order index, if it has one.
    pub(crate) fn insertion_order_entry<'k>(
        &self,
        inserted_at: Timestamp,
        row_key: &'k [u8],
    ) -> Option<(crate::IndexId, RowReference<'k>)> {
        self.insertion_order
            .as_ref()
            .filter(|arrivals| arrivals.is_indexed(inserted_at, row_key))?;
        Some((self.id_index()?.id, RowReference { inserted_at: Some(inserted_at), row_key }))
    }
}
