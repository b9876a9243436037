//! Natural order tracking: detects when insertion order stops matching `_id` order.
//!
//! Caches the greatest row key of each collection being written. While inserts arrive in ascending
//! key order, a scan by key returns natural order. The first out-of-order insert starts a hidden
//! index that lists the rows in insertion order.

use super::batch::Draft;
use super::{BatchRejection, ConcurrencyControl, PlannedEntry};
use hashbrown::HashMap;
use quire_documents::{
    Collection, CollectionId, Direction, Effect, EngineError, InsertionOrderState, Layout, Range,
    ReadView, Row,
};
use quire_log::Timestamp;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// Maximum number of existing rows added at once to a new natural-order (insertion-order) index.
/// Larger collections are indexed later, so that writers do not wait.
const BACKFILL_ROWS_MAX: usize = 1000;
const BACKFILL_BYTES_MAX: usize = 4 << 20;

/// Maximum deleted rows, in thousands, that a scan may skip while holding the write lock.
const SKIPPED_MAX: u32 = 32;

/// The approximate size limit of the cache of each collection's greatest row key. Evicted keys are
/// looked up again when needed.
const CACHE_BYTES_MAX: usize = 4 << 20;

#[derive(Debug, Default)]
pub(super) struct GreatestKeys {
    known: HashMap<CollectionId, OrderState>,
    bytes: usize,
}

#[derive(Debug)]
enum OrderState {
    /// An upper bound on the collection's row keys.
    Greatest(Vec<u8>),
    /// The insertion-order index was proposed at this timestamp, but may not be in the catalog yet.
    Indexed(Timestamp),
}

impl GreatestKeys {
    /// Records an insert. Returns false if the key is out of order and there is no insertion-order
    /// index, or `None` if the collection is not cached.
    fn keeps_order(&mut self, collection: CollectionId, row_key: &[u8]) -> Option<bool> {
        match self.known.get_mut(&collection)? {
            OrderState::Indexed(_) => Some(true),
            OrderState::Greatest(greatest) => {
                let rises = row_key > greatest.as_slice();
                if rises {
                    greatest.clear();
                    greatest.extend_from_slice(row_key);
                }
                Some(rises)
            }
        }
    }

    fn set(&mut self, collection: CollectionId, known: OrderState, applied: Timestamp) {
        self.bytes += size_of::<(CollectionId, OrderState)>();
        if let OrderState::Greatest(key) = &known {
            self.bytes += key.len();
        }
        if self.bytes > CACHE_BYTES_MAX {
            self.known.retain(|_, known| matches!(known, OrderState::Indexed(at) if *at > applied));
            self.bytes = 0;
        }
        self.known.insert(collection, known);
    }

    /// Drops cached state that may depend on rejected writes, which are those after `proposed`.
    pub(super) fn discard_above(&mut self, collection: CollectionId, proposed: Timestamp) {
        if !matches!(self.known.get(&collection), Some(OrderState::Indexed(at)) if *at <= proposed)
        {
            self.known.remove(&collection);
        }
    }
}

/// Limits how many deleted rows a scan skips while holding the global write-ordering lock.
#[derive(Default)]
struct SkippedRows {
    callbacks: u32,
    end: Option<Vec<u8>>,
}

impl SkippedRows {
    fn pass(&mut self, row_key: &[u8]) -> ControlFlow<()> {
        self.callbacks += 1;
        if self.callbacks < SKIPPED_MAX {
            return ControlFlow::Continue(());
        }
        self.end = Some(row_key.to_vec());
        ControlFlow::Break(())
    }
}

/// A batch of existing rows to add to the hidden index that lists a collection's rows in insertion
/// order.
pub(crate) struct BackfillRows {
    pub(crate) collection: CollectionId,
    pub(crate) order_index: InsertionOrderState,
    pub(crate) rows: Vec<(Vec<u8>, Timestamp)>,
    pub(crate) unindexed: Option<(Vec<u8>, Vec<u8>)>,
    pub(crate) read_at: Timestamp,
}

impl ConcurrencyControl {
    /// Creates the hidden insertion-order index when a row is first inserted out of key order.
    pub(super) fn keep_natural_order(
        &mut self,
        read: &ReadView,
        collection: &Collection,
        row_key: &[u8],
        draft: &mut Draft,
    ) -> Result<(), BatchRejection> {
        if collection.layout != Layout::ById || collection.insertion_order.is_some() {
            return Ok(());
        }
        let applied = self.progress.applied;
        let keeps_order = match self.greatest.keeps_order(collection.id, row_key) {
            Some(keeps_order) => keeps_order,
            None => {
                let greatest = self.greatest_key(read, collection.id)?;
                self.greatest.set(collection.id, OrderState::Greatest(greatest), applied);
                self.greatest.keeps_order(collection.id, row_key).unwrap_or(false)
            }
        };
        if keeps_order || collection.is_clustered() {
            return Ok(());
        }
        // `collection` may be outdated. Check the current catalog to see whether the
        // insertion-order index already exists.
        let now = read.catalog().collection(collection.id);
        if now.is_some_and(|now| now.insertion_order.is_some()) {
            return Ok(());
        }
        let since = self.next_timestamp(draft.now_millis);
        draft.effects.push(self.start_order_index(read, collection.id, since)?);
        self.greatest.set(collection.id, OrderState::Indexed(since), applied);
        Ok(())
    }

    /// Returns the greatest row key, including pending inserts, or an empty key if there are no
    /// rows.
    fn greatest_key(
        &self,
        read: &ReadView,
        collection: CollectionId,
    ) -> Result<Vec<u8>, BatchRejection> {
        let greatest = last_key(read, collection).map_err(failed)?;
        let pending = self.pending.inserted(collection).map(|(row_key, _)| row_key).max();
        Ok(pending.filter(|key| *key > greatest.as_slice()).map_or(greatest, <[u8]>::to_vec))
    }

    /// Builds the log record that creates an insertion-order index. It lists the existing rows, or
    /// only their key range if there are too many.
    fn start_order_index(
        &self,
        read: &ReadView,
        collection: CollectionId,
        since: Timestamp,
    ) -> Result<Effect, BatchRejection> {
        let mut rows = BTreeMap::new();
        let mut bytes = 0usize;
        let mut add = |row_key: &[u8], row: Row<'_>| {
            bytes = bytes.saturating_add(row_key.len() + row.doc.as_bytes().len());
            let arrival = match self.pending.row(collection, row_key) {
                Some(pending) => pending.map(|pending| pending.inserted_at),
                None => Some(row.inserted_at),
            };
            rows.extend(arrival.map(|arrival| (row_key.to_vec(), arrival)));
            let is_over = rows.len() > BACKFILL_ROWS_MAX || bytes > BACKFILL_BYTES_MAX;
            if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let (mut passed, forward) = (SkippedRows::default(), Direction::Forward);
        if read.counts(collection).map_err(failed)?.documents > 0 {
            let pass = &mut |row_key: &[u8]| passed.pass(row_key);
            read.scan_rows_yielding(collection, &Range::ALL, forward, &mut add, pass)
                .map_err(failed)?;
        }
        for (row_key, row) in self.pending.inserted(collection) {
            bytes = bytes.saturating_add(row_key.len());
            rows.insert(row_key.to_vec(), row.inserted_at);
        }
        if passed.end.is_none() && rows.len() <= BACKFILL_ROWS_MAX && bytes <= BACKFILL_BYTES_MAX {
            let earlier = rows.into_iter().collect();
            return Ok(Effect::IndexInsertionOrder { collection, since, earlier, unindexed: None });
        }
        let first = passed.end.into_iter().chain(rows.into_keys().next()).min().unwrap_or_default();
        let last = self.greatest_key(read, collection)?;
        let unindexed = Some((first, last));
        Ok(Effect::IndexInsertionOrder { collection, since, earlier: Vec::new(), unindexed })
    }

    /// Builds a log entry that backfills the insertion-order index with existing rows. Skips rows
    /// that were deleted or reinserted after being read. Returns `None` if the index was dropped or
    /// replaced meanwhile.
    pub(crate) fn plan_backfill(
        &mut self,
        read: &ReadView,
        earlier: BackfillRows,
        now_millis: i64,
    ) -> Result<Option<PlannedEntry>, BatchRejection> {
        self.check_not_busy()?;
        let BackfillRows { collection, order_index, rows, unindexed, read_at } = earlier;
        let now = read.catalog().collection(collection);
        if now.and_then(|now| now.insertion_order.as_ref()) != Some(&order_index) {
            return Ok(None);
        }
        let mut left = Vec::with_capacity(rows.len());
        for (row_key, arrival) in rows {
            if self.pending.is_untouched_since(read_at, collection, &row_key)
                || self.row_timestamps(read, collection, &row_key)?.map(|row| row.inserted_at)
                    == Some(arrival)
            {
                left.push((row_key, arrival));
            }
        }
        let since = order_index.since;
        let effect = Effect::IndexInsertionOrder { collection, since, earlier: left, unindexed };
        Ok(Some(self.plan(read.catalog(), vec![effect], now_millis)))
    }
}

/// Returns an upper bound on the collection's row keys, or an empty key if there are no rows. The
/// bound is exact unless the collection ends in many tombstones.
pub(super) fn last_key(view: &ReadView, collection: CollectionId) -> Result<Vec<u8>, EngineError> {
    end_of(view, collection, Direction::Backward)
}

/// Builds the log operation that creates the insertion-order index. Existing rows must have been
/// inserted in key order.
pub(super) fn start_order_index_after_all(
    view: &ReadView,
    collection: CollectionId,
    since: Timestamp,
) -> Result<Effect, EngineError> {
    let first = end_of(view, collection, Direction::Forward)?;
    let unindexed = Some((first, last_key(view, collection)?));
    Ok(Effect::IndexInsertionOrder { collection, since, earlier: Vec::new(), unindexed })
}

fn end_of(
    view: &ReadView,
    collection: CollectionId,
    from: Direction,
) -> Result<Vec<u8>, EngineError> {
    if view.counts(collection)?.documents == 0 {
        return Ok(Vec::new());
    }
    let (mut found, mut passed) = (None, SkippedRows::default());
    let mut find = |row_key: &[u8], _: Row<'_>| {
        found = Some(row_key.to_vec());
        ControlFlow::Break(())
    };
    let pass = &mut |row_key: &[u8]| passed.pass(row_key);
    view.scan_rows_yielding(collection, &Range::ALL, from, &mut find, pass)?;
    Ok(found.or(passed.end).unwrap_or_default())
}

fn failed(error: EngineError) -> BatchRejection {
    BatchRejection::Error(crate::local_failure(error))
}
