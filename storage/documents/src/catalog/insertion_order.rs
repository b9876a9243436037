//! A hidden index of rows in insertion order, which provides natural order for collections keyed by
//! `_id`.
//!
//! While `_id` values are inserted in ascending order, key order is insertion order and no index
//! exists. The leader logs the creation of the index just before the first out-of-order insert.
//! From then on each new row gets an entry, made of its insertion timestamp and row key.
//!
//! If the collection has only a few rows at that point, they are indexed at once. Otherwise scans
//! return those older rows first, in key order. They are added to the index later, starting from
//! the last one, once most of the collection is indexed.

use super::{Collection, Index, IndexState, IndexStorage, IndexUses};
use crate::row_reference::RowReference;
use quire_keys::{IndexSpec, Range};
use quire_log::Timestamp;
use std::ops::Bound;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InsertionOrderState {
    /// Every document inserted after this timestamp has an entry in the hidden insertion-order
    /// index.
    pub since: Timestamp,
    /// The inclusive key range of the documents not yet in the insertion-order index, if any.
    pub unindexed: Option<(Vec<u8>, Vec<u8>)>,
}

impl InsertionOrderState {
    /// Returns whether a row has an entry in the hidden index that provides natural order.
    pub fn is_indexed(&self, inserted_at: Timestamp, row_key: &[u8]) -> bool {
        let is_between = |(first, last): &(Vec<u8>, Vec<u8>)| {
            (first.as_slice()..=last.as_slice()).contains(&row_key)
        };
        inserted_at > self.since || !self.unindexed.as_ref().is_some_and(is_between)
    }

    /// Returns the key range of the documents not yet added to the hidden insertion-order index.
    /// The range may also contain documents that were inserted later and are already indexed.
    pub fn unindexed_range(&self) -> Option<Range> {
        let (first, last) = self.unindexed.clone()?;
        Some(Range { lower: Bound::Included(first), upper: Bound::Included(last) })
    }
}

impl Collection {
    /// Returns the hidden index of rows in insertion order, if any. It uses the index id of the
    /// `_id` index, which stores no entries.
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

    /// Returns the row reference stored in index entries. If insertion order is tracked for the
    /// row, the reference includes the insertion timestamp, so that equal index keys sort in
    /// insertion order.
    pub(crate) fn reference<'k>(
        &self,
        inserted_at: Timestamp,
        row_key: &'k [u8],
    ) -> RowReference<'k> {
        let is_later =
            self.insertion_order.as_ref().is_some_and(|arrivals| inserted_at > arrivals.since);
        RowReference { inserted_at: is_later.then_some(inserted_at), row_key }
    }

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
