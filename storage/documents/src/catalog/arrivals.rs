//! How a collection that is keyed by `_id` knows in which order its rows arrived.
//!
//! While each new row has a greater key than all before it, the order of the keys is that of arrival,
//! and nothing is kept. The leader notices the first row that breaks this, and puts
//! [`crate::Effect::NoteArrivals`] before it. From then on each new row is *noted*: it has an entry in
//! an index without fields, whose entries are nothing but references to rows and begin with the time of
//! their arrival. Rows from before are noted too where they are few. Where they are many they come before
//! all others in the order of their keys; should most of a collection be noted one day, the last of them
//! are noted as well, again and again, until none is left.

use super::{Collection, Index, IndexPlace, IndexState, IndexUses};
use crate::row_reference::RowReference;
use quire_keys::{IndexSpec, Range};
use quire_log::Timestamp;
use std::ops::Bound;
use std::sync::Arc;

/// That the order of arrival is noted, and from where on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrivals {
    /// All that arrived later is noted.
    pub since: Timestamp,
    /// From the first to the last of these keys rows from before are not noted; `None` where all are.
    pub unnoted: Option<(Vec<u8>, Vec<u8>)>,
}

impl Arrivals {
    /// Whether a row has its entry in the order of arrival.
    pub fn has_noted(&self, arrival: Timestamp, row_key: &[u8]) -> bool {
        let is_between = |(first, last): &(Vec<u8>, Vec<u8>)| {
            (first.as_slice()..=last.as_slice()).contains(&row_key)
        };
        arrival > self.since || !self.unnoted.as_ref().is_some_and(is_between)
    }

    /// Where rows are that are not noted, among others.
    pub fn unnoted_range(&self) -> Option<Range> {
        let (first, last) = self.unnoted.clone()?;
        Some(Range { lower: Bound::Included(first), upper: Bound::Included(last) })
    }
}

impl Collection {
    /// The order of arrival as an index; `None` where rows stand in it themselves. It goes by the id
    /// of the index on `_id`, which has no entries of its own in such a collection.
    pub fn arrival_index(&self) -> Option<Index> {
        self.arrivals.as_ref()?;
        Some(Index {
            id: self.id_index()?.id,
            collection: self.id,
            spec: Arc::new(IndexSpec::without_fields("$natural")),
            state: IndexState::Ready,
            place: IndexPlace::Entries,
            multikey: 0,
            uses: IndexUses::default(),
        })
    }

    /// What the entries of indexes say of a row: where arrivals are noted, its own goes with it, so
    /// that equal keys come in their order.
    pub(crate) fn reference<'k>(&self, arrival: Timestamp, row_key: &'k [u8]) -> RowReference<'k> {
        let is_later = self.arrivals.as_ref().is_some_and(|arrivals| arrival > arrivals.since);
        RowReference { arrival: is_later.then_some(arrival), row_key }
    }

    /// What the order of arrival says of a row, if it is noted there.
    pub(crate) fn note<'k>(
        &self,
        arrival: Timestamp,
        row_key: &'k [u8],
    ) -> Option<(crate::IndexId, RowReference<'k>)> {
        self.arrivals.as_ref().filter(|arrivals| arrivals.has_noted(arrival, row_key))?;
        Some((self.id_index()?.id, RowReference { arrival: Some(arrival), row_key }))
    }
}
