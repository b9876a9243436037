//! Eviction from capped collections.
//!
//! The oldest rows, applied or pending, are evicted first, but never the row just written. Eviction
//! runs under the sequencer's lock, so the amount that one insert may evict is limited. As in
//! MongoDB, if an update grows the collection beyond its cap, the next insert evicts the excess.
//! Any remaining excess, for example after lowering the cap, is trimmed incrementally later.

use super::batch::{Draft, PreparedWrites};
use super::evicted_keys::{PreparedEvictions, Unprepared};
use super::unique::PreparedChange;
use super::{BatchRejection, ConcurrencyControl, CurrentRow, ENTRY_BYTES_TARGET, RowChange};
use quire_bson::DocBuf;
use quire_documents::{
    Capped, Collection, CollectionCounts, CollectionId, Direction, Effect, Layout, Range, ReadView,
    Row, UpdatedRow,
};
use quire_errors::Result;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// A write batch may evict this many rows, plus two for each row that it writes.
const ROWS_MAX: usize = 1000;

/// Maximum number of collections whose eviction position is cached.
const CACHED_COLLECTIONS_MAX: usize = 1024;

/// The size of a capped collection relative to its limits.
struct Excess {
    docs: u64,
    bytes: u64,
    docs_max: u64,
    bytes_max: u64,
    /// Remaining eviction budget for this batch.
    rows_left: usize,
    bytes_left: usize,
}

impl Excess {
    fn new(counts: CollectionCounts, pending: (i64, i64), capped: Capped) -> Excess {
        let at_most = |bound: i64| u64::try_from(bound).unwrap_or(0);
        Excess {
            docs: counts.documents.saturating_add_signed(pending.0),
            bytes: counts.bytes.saturating_add_signed(pending.1),
            docs_max: capped.documents_max.map_or(u64::MAX, at_most),
            bytes_max: at_most(capped.bytes_max),
            rows_left: ROWS_MAX,
            bytes_left: ENTRY_BYTES_TARGET,
        }
    }

    /// Raises the eviction budget in proportion to the batch's writes. The byte budget grows less
    /// with change stream pre-images, because evicted rows are then logged too.
    fn after(mut self, effects: &[Effect], keeps_images: bool) -> Excess {
        let bytes = |effect: &Effect| match effect {
            Effect::InsertRow { doc, .. }
            | Effect::ReplaceRow { doc, .. }
            | Effect::UpdateRow { row: UpdatedRow::Full { doc, .. }, .. } => doc.as_bytes().len(),
            _ => 0,
        };
        let added_bytes = effects.iter().map(bytes).fold(0, usize::saturating_add);
        self.rows_left = self.rows_left.saturating_add(effects.len().saturating_mul(2));
        self.bytes_left = match keeps_images {
            true => self.bytes_left.max(added_bytes),
            false => self.bytes_left.saturating_add(added_bytes.saturating_mul(2)),
        };
        self
    }

    fn is_over(&self) -> bool {
        self.docs > self.docs_max || self.bytes > self.bytes_max
    }

    fn may_take(&self) -> bool {
        self.is_over() && self.rows_left > 0 && self.bytes_left > 0
    }

    fn take(&mut self, row: &CurrentRow) {
        let bytes = row.doc.as_bytes().len();
        self.docs = self.docs.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes as u64);
        self.rows_left = self.rows_left.saturating_sub(1);
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
    }
}

/// The rows to evict, oldest first.
#[derive(Default)]
struct Oldest {
    rows: Vec<(Vec<u8>, CurrentRow)>,
    /// Whether the newest row was exempted from eviction, so that the evicted rows are not a
    /// contiguous prefix of the collection.
    leaves_one: bool,
    is_partial: bool,
}

/// The amount by which a capped collection exceeds its limits.
pub struct Surplus {
    excess: Excess,
    range: Range,
}

impl Surplus {
    /// Returns deletes for the oldest rows, and the last deleted key. Never deletes the newest row.
    pub fn read(
        self,
        view: &ReadView,
        collection: CollectionId,
    ) -> Result<(Vec<RowChange>, Option<Vec<u8>>)> {
        let Surplus { mut excess, range } = self;
        let mut newest = None;
        let mut last = |row_key: &[u8], _: Row<'_>| {
            newest = Some(row_key.to_vec());
            ControlFlow::Break(())
        };
        view.scan_rows(collection, &range, Direction::Backward, &mut last)
            .map_err(crate::local_failure)?;
        let mut changes = Vec::new();
        view.scan_rows(collection, &range, Direction::Forward, &mut |row_key, row| {
            if !excess.may_take() || newest.as_deref() == Some(row_key) {
                return ControlFlow::Break(());
            }
            let seen =
                CurrentRow::found(row.revision, row.inserted_at, Arc::new(DocBuf::from(row.doc)));
            excess.take(&seen);
            changes.push(RowChange::Delete { row_key: row_key.to_vec(), seen });
            ControlFlow::Continue(())
        })
        .map_err(crate::local_failure)?;
        let through = match changes.last() {
            Some(RowChange::Delete { row_key, .. }) => Some(row_key.clone()),
            _ => None,
        };
        Ok((changes, through))
    }
}

impl ConcurrencyControl {
    /// Evicts the oldest rows if the capped collection exceeds its limits. The collection's changes
    /// are `draft.effects[first..]`. Evicts nothing if it sets `draft.unprepared_evictions`.
    pub(super) fn evict(
        &mut self,
        view: &ReadView,
        writes: &PreparedWrites<'_>,
        first: usize,
        draft: &mut Draft,
    ) -> Result<(), BatchRejection> {
        let collection = writes.collection;
        let own = &draft.effects[first..];
        if !own.iter().any(|effect| matches!(effect, Effect::InsertRow { .. })) {
            return Ok(());
        }
        let Some(excess) = self.excess(view, collection)? else { return Ok(()) };
        let oldest =
            self.oldest(view, collection, excess.after(own, collection.stores_pre_images()))?;

        let none_prepared = PreparedEvictions::default();
        let prepared = writes.evictions.as_deref().unwrap_or(&none_prepared);
        let documents = Vec::from_iter(oldest.rows.iter().map(|(_, row)| &row.doc));
        let keys = match prepared.keys_of(collection, &documents) {
            Ok(keys) => keys,
            Err(Unprepared(documents)) => {
                draft.unprepared_evictions = documents;
                return Ok(());
            }
        };

        let count = oldest.rows.len();
        let mut changes = Vec::with_capacity(keys.len());
        for ((row_key, seen), keys) in oldest.rows.into_iter().zip(keys) {
            let delete = RowChange::Delete { row_key, seen };
            let mut change = PreparedChange::without_keys(collection, delete, writes.row_logging);
            change.set_evicted_keys(keys, &self.pending);
            changes.push(change);
        }

        draft.leaves_surplus |= oldest.is_partial || changes.len() < count;
        if !oldest.leaves_one {
            let through = changes.last().and_then(|last| last.row_key.clone());
            draft.evicted.extend(through.map(|through| (collection.id, through)));
        }
        for change in changes {
            draft.observed.extend(self.pending.writes_before(collection.id, &change));
            draft.key_cost += change.key_cost;
            draft.effects.extend(change.old_row_effects(collection));
            let revision = self.next_timestamp(draft.now_millis);
            let (accepted, effect) = change.into_effect(collection, revision);
            self.pending.add(accepted);
            draft.effects.push(effect);
        }
        Ok(())
    }

    /// Returns how far a capped collection exceeds its limits in `view`, counting pending writes.
    /// Returns `None` if it is within them.
    fn excess(&mut self, view: &ReadView, collection: &Collection) -> Result<Option<Excess>> {
        let Some(capped) = collection.capped() else { return Ok(None) };
        if collection.layout != Layout::ByRecordId {
            return Ok(None);
        }
        // Drop pending writes that this snapshot already includes. Counting them twice would
        // overstate the collection's size and evict too many rows.
        let applied = view.applied().map_err(crate::local_failure)?;
        self.pending.discard_through(applied.timestamp);
        let counts = view.counts(collection.id).map_err(crate::local_failure)?;
        let excess = Excess::new(counts, self.pending.growth(collection.id), capped);
        Ok(excess.is_over().then_some(excess))
    }

    /// Returns the rows to trim from a capped collection in this snapshot, or `None` if it is
    /// within its limits.
    pub fn surplus(&mut self, view: &ReadView, collection: &Collection) -> Result<Option<Surplus>> {
        let excess = self.excess(view, collection)?;
        Ok(excess.map(|excess| Surplus { excess, range: self.not_evicted(collection.id) }))
    }

    /// Records that all rows up to this key are evicted, so that later scans for the oldest row can
    /// skip their tombstones.
    pub fn note_evicted(&mut self, collection: CollectionId, through: &[u8]) {
        if self.evicted.len() >= CACHED_COLLECTIONS_MAX {
            self.evicted.clear();
        }
        let known = self.evicted.entry(collection).or_default();
        if known.as_slice() < through {
            *known = through.to_vec();
        }
    }

    fn not_evicted(&self, collection: CollectionId) -> Range {
        let through = self.evicted.get(&collection).cloned();
        Range { lower: through.map_or(Bound::Unbounded, Bound::Excluded), ..Range::ALL }
    }

    /// Selects the oldest rows to evict, up to the eviction budget.
    fn oldest(
        &self,
        view: &ReadView,
        collection: &Collection,
        mut excess: Excess,
    ) -> Result<Oldest> {
        let mut oldest = Oldest::default();
        let newest = self.pending.newest_row(collection.id).map(<[u8]>::to_vec);
        let mut go = |row_key: &[u8], row: CurrentRow| {
            if !excess.may_take() {
                oldest.is_partial = excess.is_over();
                return ControlFlow::Break(());
            }
            if newest.as_deref() == Some(row_key) {
                oldest.leaves_one = true;
            } else {
                excess.take(&row);
                oldest.rows.push((row_key.to_vec(), row));
            }
            ControlFlow::Continue(())
        };
        // A capped collection's rows are keyed by their insertion timestamps, so the scan returns
        // the applied rows in insertion order.
        let mut ended = false;
        let range = self.not_evicted(collection.id);
        view.scan_rows(collection.id, &range, Direction::Forward, &mut |row_key, row| {
            let current = self.pending.row(collection.id, row_key).unwrap_or_else(|| {
                let doc = Arc::new(DocBuf::from(row.doc));
                Some(CurrentRow::found(row.revision, row.inserted_at, doc))
            });
            let flow = current.map_or(ControlFlow::Continue(()), |current| go(row_key, current));
            ended = flow.is_break();
            flow
        })
        .map_err(crate::local_failure)?;
        if !ended {
            let mut inserted = self.pending.inserted(collection.id);
            let _ = inserted.try_for_each(|(row_key, row)| go(row_key, row));
        }
        Ok(oldest)
    }
}
