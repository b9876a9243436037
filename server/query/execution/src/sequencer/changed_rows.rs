//! Tracks the rows that writers change while an index build holds entries generated from them.
//!
//! Index entries are applied without reading their rows. An entry must therefore never follow, in
//! the log, a write that made it obsolete. The sequencer sees every write in log order, and reports
//! the updated and deleted rows to the build, which leaves their entries out.

use super::{ProposalPace, Sequencer, lost, superseded};
use crate::concurrency::{ApplyCost, BatchRejection, PlannedEntry};
use parking_lot::Mutex;
use quire_consensus::Submitted;
use quire_documents::{CollectionId, Effect};
use quire_errors::Result;
use std::collections::BTreeSet;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Weak};

/// Limit on the memory of one tracker's row keys.
const TRACKED_BYTES_MAX: usize = 4 << 20;

/// The memory that a tracked key needs besides its bytes.
const KEY_OVERHEAD_BYTES: usize = 56;

/// The rows that were updated or deleted since a tracker was last asked.
pub(crate) struct ChangedRows {
    pub(crate) keys: BTreeSet<Vec<u8>>,
    /// Rows from this key on are no longer tracked, so any of them may have changed.
    pub(crate) untracked_from: Option<Vec<u8>>,
}

struct TrackedRange {
    collection: CollectionId,
    start: Bound<Vec<u8>>,
    changed: ChangedRows,
    bytes: usize,
}

impl TrackedRange {
    /// Records a changed row. Above the memory limit, shrinks the range from its end. The first
    /// changed row always stays within the range, so a build advances under any write load.
    fn add(&mut self, row_key: &[u8]) {
        let ChangedRows { keys, untracked_from } = &mut self.changed;
        let start = self.start.as_ref().map(Vec::as_slice);
        let end = untracked_from.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        if !RangeBounds::<[u8]>::contains(&(start, end), row_key) || !keys.insert(row_key.to_vec())
        {
            return;
        }
        self.bytes += row_key.len() + KEY_OVERHEAD_BYTES;
        while self.bytes > TRACKED_BYTES_MAX
            && keys.len() > 1
            && let Some(last) = keys.pop_last()
        {
            self.bytes -= last.len() + KEY_OVERHEAD_BYTES;
            *untracked_from = Some(last);
        }
    }
}

/// Tracks changes to a range of one collection's rows until it is dropped.
pub(crate) struct RowTracker {
    range: Arc<Mutex<TrackedRange>>,
    /// The tracker is valid only in this epoch. Later, a write that it reported may be lost, and
    /// another leader may have changed rows.
    epoch: u64,
}

impl RowTracker {
    pub(crate) fn take(&self) -> ChangedRows {
        let mut range = self.range.lock();
        range.bytes = 0;
        let keys = std::mem::take(&mut range.changed.keys);
        ChangedRows { keys, untracked_from: range.changed.untracked_from.clone() }
    }

    /// Returns the key from which rows are no longer tracked, if `row_key` is among them.
    pub(crate) fn ends_before(&self, row_key: &[u8]) -> Option<Vec<u8>> {
        let range = self.range.lock();
        range.changed.untracked_from.as_ref().filter(|end| end.as_slice() <= row_key).cloned()
    }
}

/// The active trackers of a sequencer.
#[derive(Default)]
pub(super) struct RowTrackers(Mutex<Vec<Weak<Mutex<TrackedRange>>>>);

impl RowTrackers {
    /// Reports the rows that a proposed entry changes. The caller holds the sequencer's lock.
    pub(super) fn note_proposed(&self, entry: &PlannedEntry) {
        self.0.lock().retain(|range| {
            let Some(range) = range.upgrade() else { return false };
            let mut range = range.lock();
            let contents = entry.parts.iter().map(|(_, part)| part).chain([&entry.effects]);
            let effects = contents.flat_map(|content| &content.effects);
            for (collection, row_key) in effects.filter_map(Effect::changed_row) {
                if collection == range.collection {
                    range.add(row_key);
                }
            }
            true
        });
    }
}

impl Sequencer {
    /// Starts tracking a collection's rows from `start` on. The tracker reports every update and
    /// deletion that a read view taken after this call lacks.
    pub(crate) async fn track_rows(
        &self,
        collection: CollectionId,
        start: Bound<Vec<u8>>,
    ) -> RowTracker {
        let epoch = self.replica.epoch();
        let changed = ChangedRows { keys: BTreeSet::new(), untracked_from: None };
        let range = Arc::new(Mutex::new(TrackedRange { collection, start, changed, bytes: 0 }));
        self.row_trackers.0.lock().push(Arc::downgrade(&range));
        self.caught_up().await;
        RowTracker { range, epoch }
    }

    /// Proposes the effects that `plan` returns, and waits for the commit. `plan` runs under the
    /// sequencer's lock and receives the rows that `tracker` has not reported yet, so it knows of
    /// every write that precedes its effects in the log. They should cost at most `cost`.
    pub(crate) async fn append_tracked(
        &self,
        tracker: &RowTracker,
        cost: ApplyCost,
        mut plan: impl FnMut(ChangedRows) -> Vec<Effect>,
    ) -> Result<()> {
        let submitted = loop {
            let turn = self.wait_for_bulk_turn(cost).await?;
            let proposed = self.propose_tracked(tracker, &mut plan);
            drop(turn);

            match proposed {
                Ok(submitted) => break submitted,
                Err(BatchRejection::CatalogBusy { generation }) => {
                    self.applied.changed_since(generation).await;
                }
                Err(BatchRejection::CatalogChanged) => return Err(superseded()),
                Err(rejection) => return Err(rejection.into_error()),
            }
        };
        submitted.commit().await.map_err(lost)?;
        Ok(())
    }

    fn propose_tracked(
        &self,
        tracker: &RowTracker,
        plan: &mut impl FnMut(ChangedRows) -> Vec<Effect>,
    ) -> Result<Submitted, BatchRejection> {
        let mut state = self.lock_for_writes()?;
        let (catalog, now) = (self.documents.catalog(), self.clock.now_millis());
        let mut entry = state.control.plan(&catalog, plan(tracker.take()), now);
        // The replica rejects the entry if the epoch has changed since tracking began.
        entry.epoch = tracker.epoch;
        self.propose(&mut state.control, &mut entry, None, ProposalPace::Immediate)
    }
}

#[cfg(test)]
mod tests {
    use super::{ChangedRows, TRACKED_BYTES_MAX, TrackedRange};
    use quire_documents::CollectionId;
    use std::collections::BTreeSet;
    use std::ops::Bound;

    #[test]
    fn full_tracker_shrinks_its_range_but_keeps_the_first_row() {
        let key = |n: u8, bytes: usize| vec![n; bytes];
        let changed = ChangedRows { keys: BTreeSet::new(), untracked_from: None };
        let start = Bound::Excluded(key(1, 1));
        let mut range = TrackedRange { collection: CollectionId(1), start, changed, bytes: 0 };
        let third = TRACKED_BYTES_MAX / 3;
        for row_key in [key(1, 1), key(7, third), key(3, third), key(5, third), key(8, 1)] {
            range.add(&row_key);
        }
        assert!(range.changed.keys.iter().eq([&key(3, third), &key(5, third)]));
        assert!(range.changed.untracked_from == Some(key(7, third)));
        range.add(&key(2, TRACKED_BYTES_MAX));
        assert!(range.changed.keys.iter().eq([&key(2, TRACKED_BYTES_MAX)]));
        assert!(range.changed.untracked_from == Some(key(3, third)));
    }
}
