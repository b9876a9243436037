//! Optimistic concurrency control: validates writes and assigns their order in the log.
//!
//! Writers outside transactions take no row locks. They evaluate a statement and submit its changes
//! together with the row versions they read. [`ConcurrencyControl`] admits a change only if those
//! versions are still current, and assigns its timestamp. Applying an admitted change therefore
//! needs no further validation.
//!
//! ```text
//!  time             1      2      |      3      4      5      |      6
//!  row a           a=1            |     a=2           a=3     |  a=4, based on a=2: stale
//!  row b                b, u: "x" |         deleted           |  c, u: "x" is free again: accepted
//!                                 |                           |
//!                  applied:       |  pending:                 |  now
//!                  in the engine  |  in the log, may be lost  |
//!
//!  readers see     a=1, b         |                           |
//!  writers see                    |                a=3, no b  |
//! ```
//!
//! Each applied entry moves the left boundary to the right. When entries are lost (a leader change
//! or a full disk), a new epoch starts: all pending writes are discarded, writers see the applied
//! state again, and results derived from lost writes are invalid.
//!
//! This module has no lock, clock or thread. The caller supplies the time and the log's progress:
//! [`crate::Sequencer`] in the server, or the simulator in `tests/sim`.
//!
//! | change since the writer's read | result |
//! |---|---|
//! | another writer modified the row | [`ChangeVerdict::Stale`]: re-read and re-evaluate |
//! | a unique value is taken | [`ChangeVerdict::Duplicate`] |
//! | the entry reached its apply cost limit | [`ChangeVerdict::Deferred`]: resubmit the rest |
//! | eviction needs expensive index keys | [`Admitted::unprepared_evictions`]: generate them, then resubmit |
//! | the collection was altered or dropped | `CatalogChanged`: replan |
//! | a catalog change is pending | `CatalogBusy`: wait for it, then replan |
//! | a transaction has locked the row | `Locked`: wait for it to end, then replan |

mod apply_cost;
mod batch;
mod capped;
mod duplicate_key;
mod evicted_keys;
mod import;
mod key_limits;
mod key_names;
mod key_reservation;
mod lookup_budget;
mod pending;
mod proposed_position;
mod recent_writes;
mod row;
#[cfg(test)]
mod tests;
mod transaction;
mod unique;
mod write_locks;

pub use apply_cost::ApplyCost;
pub use batch::{
    Admitted, BatchMode, BatchRejection, ChangeVerdict, PlannedEntry, PreparedWrites, RowChange,
    StatementRecord, WriteBatch,
};
pub use duplicate_key::DuplicateKey;
pub use import::Import;
pub(crate) use key_limits::{check_key_cost, check_key_length, check_unique_key_count};
pub use proposed_position::ProposedPosition;
pub use row::{CurrentRow, IdLocation, Lookup};
pub use transaction::{EntrySizes, Transaction};
pub use unique::key_error;
pub use write_locks::TransactionId;

use batch::Draft;
use lookup_budget::LookupBudget;
use pending::Pending;
use quire_documents::{
    Catalog, Collection, CollectionId, Effect, Effects, EntryNames, KeyError, NextIds, ReadView,
};
use quire_errors::Result;
use quire_log::Timestamp;
use std::collections::{HashMap, VecDeque};
use std::time::Duration;
use unique::PreparedChange;
use write_locks::WriteLocks;

/// Target size of a multi-row log entry; only the last row may exceed it. Bounds how long later
/// writers wait.
pub(crate) const ENTRY_BYTES_TARGET: usize = 4 << 20;

/// Limit on the cost of generating one log entry's index keys. With the per-document limit, it
/// bounds the memory and time needed to apply an entry.
pub(crate) const ENTRY_KEY_COST_TARGET: usize = 4 << 20;

/// A batch ends at this many unique keys, because validation may have to look them all up again. A
/// document with more uses a [`key_reservation`].
const UNIQUE_KEYS_TARGET: usize = 8192;

/// Removing this many rows and unique values from a table in memory takes tens of milliseconds.
const MANY_KEYS: usize = 1 << 16;

/// Number of past proposal losses, such as leader changes, to remember. No running write outlives
/// this many.
const LOST_RANGES_MAX: usize = 16;

/// How far the log has been applied. Read `generation`, then `epoch`, then `applied`, so that any
/// concurrent change is either included or has a later `generation`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// A counter that is incremented whenever log entries are applied or lost. Waiting writers
    /// block until it advances.
    pub generation: u64,
    /// A counter that is incremented whenever proposed log entries are lost, for example in a
    /// leader change.
    pub epoch: u64,
    /// All entries up to this timestamp are applied.
    pub applied: Timestamp,
}

/// Validates and orders writes, and tracks those that are proposed but not yet applied.
#[derive(Debug)]
pub struct ConcurrencyControl {
    pending: Pending,
    last: Timestamp,
    proposed: Timestamp,
    /// The last applied entry that was never tracked as pending, such as another leader's.
    last_untracked: Timestamp,
    catalog_change: Timestamp,
    progress: Progress,
    /// Timestamp ranges of writes that were proposed but lost (as in a leader change), each as
    /// (exclusive start, inclusive end).
    lost_ranges: VecDeque<(Timestamp, Timestamp)>,
    /// For each capped collection, the key up to which all rows have been evicted.
    evicted: HashMap<CollectionId, Vec<u8>>,
    locks: WriteLocks,
    lookups: LookupBudget,
    /// The next free collection and index ids. Lower ids may be reserved by open transactions.
    reserved: NextIds,
    entry_sizes: EntrySizes,
}

impl ConcurrencyControl {
    pub fn new(progress: Progress) -> ConcurrencyControl {
        ConcurrencyControl {
            pending: Pending::over(progress.applied),
            last: progress.applied,
            proposed: progress.applied,
            last_untracked: progress.applied,
            catalog_change: Timestamp::ZERO,
            progress,
            lost_ranges: VecDeque::new(),
            evicted: HashMap::new(),
            locks: WriteLocks::default(),
            lookups: LookupBudget::new(|| Duration::ZERO),
            reserved: NextIds::default(),
            entry_sizes: EntrySizes::default(),
        }
    }

    /// Limits the time of each validation's unique key lookups, as measured by this clock.
    #[must_use]
    pub fn with_cpu_clock(self, cpu_clock: fn() -> Duration) -> ConcurrencyControl {
        ConcurrencyControl { lookups: LookupBudget::new(cpu_clock), ..self }
    }

    /// Updates the log's progress. Drops pending writes that have been applied, or all of them if
    /// entries were lost. Must be called before any other operation.
    pub fn catch_up(&mut self, progress: Progress) {
        if progress.epoch != self.progress.epoch {
            self.discard_lost(progress.applied);
        }
        self.progress = progress;
        self.lookups.reset();
        if progress.applied > self.proposed {
            // Some applied entries are not tracked as pending: another leader proposed them, or
            // this member had discarded them as lost.
            self.pending.note_external_writes(progress.applied);
            self.last_untracked = progress.applied;
        }
        self.pending.discard_through(progress.applied);
    }

    /// Returns true if [`ConcurrencyControl::catch_up`] can take tens of milliseconds.
    pub fn may_discard_many(&self, progress: Progress) -> bool {
        progress != self.progress && self.pending.key_count() >= MANY_KEYS
    }

    fn discard_lost(&mut self, applied: Timestamp) {
        self.catalog_change = Timestamp::ZERO;
        self.evicted.clear();
        // Treat all unapplied writes as lost, even though some may still commit. Dependent writers
        // must read again.
        self.lost_ranges.push_back((self.progress.applied, self.last));
        self.proposed = applied;
        // Never assign a timestamp below the applied one, which may come from another leader with a
        // faster clock.
        self.last = self.last.max(applied);
        // Restart write tracking after the last assigned timestamp, so that writes based on lost
        // proposals fail the conflict check.
        self.pending = Pending::over(self.last.next());
        if self.lost_ranges.len() > LOST_RANGES_MAX {
            self.lost_ranges.pop_front();
        }
    }

    pub fn progress(&self) -> Progress {
        self.progress
    }

    /// Validates a batch and returns its accepted changes as one pending log entry. The caller must
    /// propose it, then call `note_proposed` or `withdraw` before any other operation.
    ///
    /// The read view must be taken after the last [`ConcurrencyControl::catch_up`], and must be a
    /// snapshot if [`WriteBatch::needs_snapshot`] is true.
    pub fn admit(
        &mut self,
        read: &ReadView,
        batch: WriteBatch<'_, '_>,
        now_millis: i64,
    ) -> Result<Admitted, BatchRejection> {
        if let Some(record) = &batch.record {
            record.check(self.progress.epoch)?;
        }
        self.check_not_busy()?;
        for writes in &*batch.writes {
            check_unchanged(read.catalog(), writes.collection)?;
        }
        let depends_on = self.last_proposed();
        let changes =
            batch.writes.iter().map(|writes| writes.changes.len() + writes.deferred).sum();
        let mut draft = Draft::new(changes, now_millis);
        let holds = self.draft(read, batch.writes, batch.mode, &mut draft);
        if !matches!(holds, Ok(true)) {
            self.withdraw();
            holds?;
            draft.abort(changes);
        }
        let Draft { verdicts, observed, mut effects, leaves_surplus, unprepared_evictions, .. } =
            draft;
        let mut entry = None;
        if !effects.is_empty() {
            effects.extend(batch.record.map(|record| record.into_effect(&verdicts, self.last)));
            let planned = self.entry(read.catalog(), effects, now_millis);
            let planned = planned.with_key_cost(draft.key_cost);
            entry = Some(PlannedEntry { evicted: draft.evicted, ..planned });
        }
        Ok(Admitted { verdicts, depends_on, observed, entry, leaves_surplus, unprepared_evictions })
    }

    /// Validates a batch's changes in order. Returns false if an atomic batch fails, or an eviction
    /// is unprepared. After that or an error, the changes accepted so far remain recorded as pending,
    /// and the caller must withdraw them.
    fn draft(
        &mut self,
        read: &ReadView,
        batch: &mut [PreparedWrites<'_>],
        mode: BatchMode,
        draft: &mut Draft,
    ) -> Result<bool, BatchRejection> {
        let mut failed = false;
        for writes in batch {
            let PreparedWrites { collection, changes, deferred, .. } = writes;
            if *deferred > 0 && mode == BatchMode::Atomic {
                return Err(key_error(&KeyError::TooLarge).into());
            }
            let first = draft.effects.len();
            for change in std::mem::take(changes) {
                if failed && mode == BatchMode::Ordered {
                    draft.verdicts.push(ChangeVerdict::Skipped);
                    continue;
                }
                let verdict = self.admit_one(read, collection, change, draft)?;
                failed |= !matches!(verdict, ChangeVerdict::Accepted);
                draft.verdicts.push(verdict);
                if failed && mode == BatchMode::Atomic {
                    return Ok(false);
                }
            }
            let is_stopped = failed && mode == BatchMode::Ordered;
            let verdict = if is_stopped { ChangeVerdict::Skipped } else { ChangeVerdict::Deferred };
            draft.verdicts.extend(std::iter::repeat_n(verdict, *deferred));
            if collection.capped().is_some() {
                self.evict(read, writes, first, draft)?;
                if !draft.unprepared_evictions.is_empty() {
                    draft.verdicts.clear();
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    fn admit_one(
        &mut self,
        read: &ReadView,
        collection: &Collection,
        change: PreparedChange,
        draft: &mut Draft,
    ) -> Result<ChangeVerdict, BatchRejection> {
        if let Some(error) = change.unindexable {
            return Ok(ChangeVerdict::Unindexable(error));
        }
        self.check_reservation(&change)?;
        self.check_unlocked(collection.id, &change)?;
        draft.observed.extend(self.pending.writes_before(collection.id, &change));
        let row_key = change.row_key.as_deref();
        if let Some((row_key, seen)) = row_key.zip(change.seen.as_ref())
            && !self.pending.is_untouched_since(seen.read_at, collection.id, row_key)
            && self.row_revision(read, collection.id, row_key)? != Some(seen.revision)
        {
            return Ok(ChangeVerdict::Stale);
        }
        if let Some(duplicate) = self.find_duplicate(read, collection, &change)? {
            return Ok(ChangeVerdict::Duplicate(duplicate));
        }
        draft.key_cost += change.key_cost;
        draft.effects.extend(change.old_row_effects(collection));
        let revision = self.next_timestamp(draft.now_millis);
        let (accepted, effect) = change.into_effect(collection, revision);
        self.pending.add(accepted);
        draft.effects.push(effect);
        Ok(ChangeVerdict::Accepted)
    }

    /// Builds a log entry for changes that cannot conflict with writers: an index build chunk, or a
    /// catalog change that has passed [`ConcurrencyControl::check_not_busy`].
    pub fn plan(
        &mut self,
        catalog: &Catalog,
        effects: Vec<Effect>,
        now_millis: i64,
    ) -> PlannedEntry {
        // Give each change its own oplog timestamp. The log entry takes the last one.
        self.next_timestamp(now_millis);
        let more = (effects.len() as u64).saturating_sub(1);
        self.last = Timestamp(self.last.0.saturating_add(more));
        let changes_catalog = effects.iter().any(Effect::changes_catalog);
        PlannedEntry { changes_catalog, ..self.entry(catalog, effects, now_millis) }
    }

    fn entry(&self, catalog: &Catalog, effects: Vec<Effect>, now_millis: i64) -> PlannedEntry {
        let names = EntryNames::of(&effects, catalog);
        self.entry_of(Effects { wall_millis: now_millis, computation_cost: 0, names, effects })
    }

    fn entry_of(&self, effects: Effects) -> PlannedEntry {
        PlannedEntry {
            epoch: self.progress.epoch,
            timestamp: self.last,
            effects,
            parts: Vec::new(),
            evicted: Vec::new(),
            changes_catalog: false,
            key_cost: 0,
        }
    }

    pub fn note_proposed(&mut self, entry: &PlannedEntry) {
        self.proposed = entry.timestamp;
        if entry.changes_catalog {
            self.catalog_change = entry.timestamp;
        }
        for (collection, through) in &entry.evicted {
            self.note_evicted(*collection, through);
        }
    }

    /// Discards pending writes that were never proposed, so that no writer depends on a change
    /// missing from the log.
    pub fn withdraw(&mut self) {
        self.pending.discard_above(self.proposed);
    }

    /// Records that a membership change was proposed. `timestamp` must be the most recently
    /// assigned timestamp.
    pub fn note_membership(&mut self, timestamp: Timestamp) {
        self.proposed = timestamp;
    }

    /// Fails while a catalog change is proposed but not yet applied.
    pub fn check_not_busy(&self) -> Result<(), BatchRejection> {
        let Progress { generation, applied, .. } = self.progress;
        if applied < self.catalog_change {
            return Err(BatchRejection::CatalogBusy { generation });
        }
        Ok(())
    }

    /// Returns true if every entry proposed by this member has been applied.
    pub fn is_all_applied(&self) -> bool {
        self.progress.applied >= self.proposed
    }

    /// Returns the revision of the row at this key, including pending writes, or `None` if there is
    /// no row.
    fn row_revision(
        &self,
        read: &ReadView,
        collection: CollectionId,
        row_key: &[u8],
    ) -> Result<Option<Timestamp>> {
        if let Some(row) = self.pending.row(collection, row_key) {
            return Ok(row.map(|row| row.revision));
        }
        let mut found = None;
        read.get_row(collection, row_key, &mut |row| found = Some(row.revision))
            .map_err(crate::local_failure)?;
        Ok(found)
    }

    /// Returns the next timestamp. Timestamps follow the wall clock's seconds but always increase
    /// strictly.
    pub fn next_timestamp(&mut self, now_millis: i64) -> Timestamp {
        // Clamp, so that a clock before 1970 does not wrap around.
        let seconds = u32::try_from(now_millis.max(0) / 1000).unwrap_or(u32::MAX);
        self.last = self.last.next().max(Timestamp::new(seconds, 1));
        self.last
    }

    /// Ensures that future timestamps exceed one that a client has already observed.
    pub fn advance_past(&mut self, seen: Timestamp) {
        self.last = self.last.max(seen);
    }
}

/// Fails if the collection was altered or dropped after the batch was planned.
fn check_unchanged(catalog: &Catalog, planned: &Collection) -> Result<(), BatchRejection> {
    match catalog.collection(planned.id) {
        Some(now) if now.version == planned.version => Ok(()),
        _ => Err(BatchRejection::CatalogChanged),
    }
}
