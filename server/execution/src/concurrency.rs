//! Optimistic concurrency control: which writes hold, and in which order they go into the log.
//!
//! Writers take no locks on rows. They evaluate a statement over what they see, and tell what they saw
//! with the changes that follow from it. [`ConcurrencyControl`] then admits a change only if that is
//! still so, and gives it its timestamp. What it admits always holds, so applying it needs no decision.
//!
//! ```text
//!  time             1      2      |      3      4      5      |      6
//!  row a           a=1            |     a=2           a=3     |  a=4 by one who saw a=2: stale
//!  row b                b, u: "x" |         deleted           |  c, u: "x" is free again: accepted
//!                                 |                           |
//!                  applied:       |  pending:                 |  now
//!                  in the engine  |  in the log, may be lost  |
//!
//!  readers see     a=1, b         |                           |
//!  writers see                    |                a=3, no b  |
//! ```
//!
//! With every entry that is applied the left line moves to the right. When entries are lost, because
//! another member leads now or a disk is full, a new epoch begins: all that is pending is gone at once,
//! writers see the applied state again, and whatever was concluded from lost writes is void.
//!
//! Owns no lock, no clock and no thread, and reads nothing but the state it is given. Who drives it says
//! what time it is and how far the log got: [`crate::Sequencer`] in the server, and the simulator under
//! `tests/sim`.
//!
//! | what changed since the writer looked | answer |
//! |---|---|
//! | the row was written by somebody else | [`ChangeVerdict::Stale`]: read it again and evaluate again |
//! | a unique value is taken | [`ChangeVerdict::Duplicate`] |
//! | the entry is as expensive to apply as one may be | [`ChangeVerdict::Deferred`]: submit the rest again |
//! | the collection was altered or dropped | [`BatchRefusal::CatalogChanged`]: plan again |
//! | a change of the catalogue is on its way | [`BatchRefusal::CatalogBusy`]: wait for it, then plan again |
//! | a transaction is writing the row | [`BatchRefusal::Claimed`]: wait for its end, then plan again |

mod arrivals;
mod batch;
mod capped;
mod claims;
mod horizon;
mod key_names;
mod pending;
mod recent_writes;
mod row;
#[cfg(test)]
mod tests;
mod transaction;
mod unique;

pub use batch::{
    Admitted, BatchMode, BatchRefusal, ChangeVerdict, PlannedEntry, PreparedWrites, RowChange,
    StatementRecord, WriteBatch,
};
pub use claims::TransactionId;
pub use horizon::ProposedPosition;
pub use row::{CurrentRow, Lookup};
pub use transaction::{EntrySizes, Transaction};
pub use unique::{duplicate, key_error};

pub(crate) use arrivals::EarlierRows;

use arrivals::GreatestKeys;
use batch::Draft;
use claims::KeyClaims;
use pending::Pending;
use quire_documents::{
    Catalog, Collection, CollectionId, Effect, Effects, EntryNames, KeyError, Layout, NextIds,
    ReadView,
};
use quire_errors::Result;
use quire_log::Timestamp;
use row::RowStamps;
use std::collections::{HashMap, VecDeque};
use unique::PreparedChange;

/// What an entry of many rows weighs, but for the row that fills it: whoever comes next waits for it.
pub(crate) const ENTRY_BYTES_AIM: usize = 4 << 20;

/// An entry takes no further change once its index entries cost this much ([`quire_documents::KeyGenerator`]).
/// With the limit for one document, this bounds the memory and time that applying an entry takes.
pub(crate) const ENTRY_KEY_COST_AIM: usize = 4 << 20;

/// An entry whose index entries cost this much takes milliseconds to apply, however short it is.
pub(crate) const EXPENSIVE_KEY_COST: usize = 1 << 20;

/// How many losses are remembered; nobody holds on to a timestamp for longer.
const VOIDED_MAX: usize = 16;

/// How far the log and the applied state are. Looked at in this order: what happens in between is
/// then seen now, or raises the generation behind the one that was seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Counts how often something was applied or lost, for those who have to wait until it is again.
    pub generation: u64,
    /// Counts how often entries were lost that were on their way.
    pub epoch: u64,
    /// Everything up to here is applied.
    pub applied: Timestamp,
}

/// Decides over writes. Knows all that is pending.
#[derive(Debug)]
pub struct ConcurrencyControl {
    pending: Pending,
    greatest: GreatestKeys,
    /// The last timestamp given out.
    last: Timestamp,
    /// The last one that reached the log.
    proposed: Timestamp,
    /// That of the last catalogue change that was proposed.
    catalog_change: Timestamp,
    /// What was last heard of the log.
    progress: Progress,
    /// Timestamps that were lost: above the first of a pair, up to the second.
    voided: VecDeque<(Timestamp, Timestamp)>,
    /// The keys up to which capped collections have no rows any more.
    evicted: HashMap<CollectionId, Vec<u8>>,
    claims: KeyClaims,
    /// Ids below these were given to transactions.
    reserved: NextIds,
    entry_sizes: EntrySizes,
}

impl ConcurrencyControl {
    /// Nothing is pending.
    pub fn new(progress: Progress) -> ConcurrencyControl {
        ConcurrencyControl {
            pending: Pending::over(progress.applied),
            greatest: GreatestKeys::default(),
            last: progress.applied,
            proposed: progress.applied,
            catalog_change: Timestamp::ZERO,
            progress,
            voided: VecDeque::new(),
            evicted: HashMap::new(),
            claims: KeyClaims::default(),
            reserved: NextIds::default(),
            entry_sizes: EntrySizes::default(),
        }
    }

    /// Hears how far the log got: forgets pending writes that have been applied, and all of them when
    /// some were lost. To be called before anything is asked.
    pub fn catch_up(&mut self, progress: Progress) {
        if progress.epoch != self.progress.epoch {
            self.forget_lost(progress.applied);
        }
        self.progress = progress;
        if progress.applied > self.proposed {
            // By another leader, or before something was lost.
            self.pending.note_others(progress.applied);
        }
        self.pending.forget_through(progress.applied);
    }

    fn forget_lost(&mut self, applied: Timestamp) {
        self.catalog_change = Timestamp::ZERO;
        self.evicted.clear();
        // Some of it may still be applied; who rests on it has to look again in any case.
        self.voided.push_back((self.progress.applied, self.last));
        self.proposed = applied;
        // Another leader's clock may have been ahead of ours.
        self.last = self.last.max(applied);
        // Whoever has seen a row with a write that was lost must not find it unchanged, so what is
        // known begins behind every timestamp that was ever given out.
        self.pending = Pending::over(self.last.next());
        self.greatest = GreatestKeys::default();
        if self.voided.len() > VOIDED_MAX {
            self.voided.pop_front();
        }
    }

    /// What was last heard of the log.
    pub fn progress(&self) -> Progress {
        self.progress
    }

    /// Checks a batch, and gives what holds of it as one entry. That is pending from now on and has to
    /// be proposed before anything else is asked: [`ConcurrencyControl::note_proposed`] or
    /// [`ConcurrencyControl::take_back`] says what came of it.
    ///
    /// `read` was taken after the last [`ConcurrencyControl::catch_up`], and is a snapshot where
    /// [`WriteBatch::needs_snapshot`] says so.
    pub fn admit(
        &mut self,
        read: &ReadView,
        batch: WriteBatch<'_, '_>,
        now_millis: i64,
    ) -> Result<Admitted, BatchRefusal> {
        if let Some(record) = &batch.record {
            record.check(self.progress.epoch)?;
        }
        self.check_not_busy()?;
        for writes in &*batch.writes {
            check_unchanged(read.catalog(), writes.collection)?;
        }
        let rests_on = self.horizon();
        let changes =
            batch.writes.iter().map(|writes| writes.changes.len() + writes.deferred).sum();
        let mut draft = Draft::new(changes, now_millis);
        let holds = self.draft(read, batch.writes, batch.mode, &mut draft);
        if !matches!(holds, Ok(true)) {
            self.withdraw(draft.effects.iter());
            holds?;
            draft.give_up(changes);
        }
        let Draft { verdicts, mut effects, evicted, leaves_surplus, key_cost, .. } = draft;
        if effects.is_empty() {
            return Ok(Admitted { verdicts, rests_on, entry: None, leaves_surplus });
        }
        effects.extend(batch.record.map(|record| record.into_effect(&verdicts, self.last)));
        let entry = self.entry(read.catalog(), effects, now_millis);
        let entry = Some(PlannedEntry { evicted, key_cost, ..entry });
        Ok(Admitted { verdicts, rests_on, entry, leaves_surplus })
    }

    /// Goes through the changes in their order; false when an atomic batch does not hold. What was
    /// drafted until then, or until an error, is pending and has to be withdrawn.
    fn draft(
        &mut self,
        read: &ReadView,
        batch: &mut [PreparedWrites<'_>],
        mode: BatchMode,
        draft: &mut Draft,
    ) -> Result<bool, BatchRefusal> {
        let mut failed = false;
        for PreparedWrites { collection, changes, deferred } in batch {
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
            if collection.layout == Layout::ByRevision {
                self.evict(read, collection, first, draft)?;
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
    ) -> Result<ChangeVerdict, BatchRefusal> {
        if let Some(error) = change.unindexable {
            return Ok(ChangeVerdict::Unindexable(error));
        }
        self.check_unclaimed(collection.id, &change)?;
        let row_key = change.row_key.as_deref();
        if let Some((row_key, seen)) = row_key.zip(change.seen.as_ref())
            && !self.pending.is_untouched_since(seen.read_at, collection.id, row_key)
            && self.row_stamps(read, collection.id, row_key)?.map(|row| row.revision)
                != Some(seen.revision)
        {
            return Ok(ChangeVerdict::Stale);
        }
        if let Some(error) = self.taken(read, collection, &change)? {
            return Ok(ChangeVerdict::Duplicate(error));
        }
        if let (Some(row_key), None) = (row_key, &change.seen) {
            self.keep_natural_order(read, collection, row_key, draft)?;
        }
        draft.key_cost += change.key_cost;
        draft.effects.extend(change.image(collection));
        let revision = self.next_timestamp(draft.now_millis);
        let (accepted, effect) = change.into_effect(collection, revision);
        self.pending.add(accepted);
        draft.effects.push(effect);
        Ok(ChangeVerdict::Accepted)
    }

    /// Plans an entry of effects that no writer can be in the way of: a change of the catalogue, once
    /// [`ConcurrencyControl::check_not_busy`] lets it, or a chunk of an index build.
    pub fn plan(
        &mut self,
        catalog: &Catalog,
        effects: Vec<Effect>,
        now_millis: i64,
    ) -> PlannedEntry {
        // As many timestamps in a row as there are effects, for those that carry none themselves: the
        // oplog's readers tell them apart by these. The last is the entry's.
        self.next_timestamp(now_millis);
        let more = (effects.len() as u64).saturating_sub(1);
        self.last = Timestamp(self.last.0.saturating_add(more));
        let changes_catalog = effects.iter().any(Effect::changes_catalog);
        PlannedEntry { changes_catalog, ..self.entry(catalog, effects, now_millis) }
    }

    fn entry(&self, catalog: &Catalog, effects: Vec<Effect>, now_millis: i64) -> PlannedEntry {
        let names = EntryNames::of(&effects, catalog);
        self.entry_of(Effects { wall_millis: now_millis, names, effects })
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

    /// The entry has its place in the log.
    pub fn note_proposed(&mut self, entry: &PlannedEntry) {
        self.proposed = entry.timestamp;
        if entry.changes_catalog {
            self.catalog_change = entry.timestamp;
        }
        for (collection, through) in &entry.evicted {
            self.note_evicted(*collection, through);
        }
    }

    /// The entry did not get into the log.
    pub fn take_back(&mut self, entry: &PlannedEntry) {
        let parts = entry.parts.iter().map(|(_, part)| part);
        self.withdraw(parts.chain([&entry.effects]).flat_map(|content| &content.effects));
    }

    /// Nobody may plan over effects that do not reach the log. They were drafted last.
    fn withdraw<'e>(&mut self, effects: impl Iterator<Item = &'e Effect>) {
        self.pending.forget_above(self.proposed);
        let mut before = None;
        for collection in effects.filter_map(Effect::collection) {
            if before.replace(collection) != Some(collection) {
                self.greatest.forget_above(collection, self.proposed);
            }
        }
    }

    /// A membership was proposed with this timestamp, which is the last one.
    pub fn note_membership(&mut self, timestamp: Timestamp) {
        self.proposed = timestamp;
    }

    /// Fails while a change of the catalogue is in the log and not applied.
    pub fn check_not_busy(&self) -> Result<(), BatchRefusal> {
        let Progress { generation, applied, .. } = self.progress;
        if applied < self.catalog_change {
            return Err(BatchRefusal::CatalogBusy { generation });
        }
        Ok(())
    }

    /// Whether nothing is on its way that was proposed here.
    pub fn is_all_applied(&self) -> bool {
        self.progress.applied >= self.proposed
    }

    /// The row that the next write would find at this key; `None` when there is none.
    fn row_stamps(
        &self,
        read: &ReadView,
        collection: CollectionId,
        row_key: &[u8],
    ) -> Result<Option<RowStamps>> {
        if let Some(row) = self.pending.row(collection, row_key) {
            return Ok(
                row.map(|CurrentRow { revision, arrival, .. }| RowStamps { revision, arrival })
            );
        }
        let mut found = None;
        read.get_row(collection, row_key, &mut |row| {
            found = Some(RowStamps { revision: row.revision, arrival: row.arrival });
        })
        .map_err(crate::local_failure)?;
        Ok(found)
    }

    /// The next timestamp: the clock's second while it moves forward, never twice the same.
    pub fn next_timestamp(&mut self, now_millis: i64) -> Timestamp {
        // A clock before 1970 must not be taken for one behind 2106.
        let seconds = u32::try_from(now_millis.max(0) / 1000).unwrap_or(u32::MAX);
        self.last = self.last.next().max(Timestamp::new(seconds, 1));
        self.last
    }

    /// Lets every later timestamp be greater than this one, which a client has seen elsewhere.
    pub fn stamp_after(&mut self, seen: Timestamp) {
        self.last = self.last.max(seen);
    }
}

/// Fails unless the collection is the one that a batch was planned for.
fn check_unchanged(catalog: &Catalog, planned: &Collection) -> Result<(), BatchRefusal> {
    match catalog.collection(planned.id) {
        Some(now) if now.version == planned.version => Ok(()),
        _ => Err(BatchRefusal::CatalogChanged),
    }
}
