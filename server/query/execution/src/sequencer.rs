//! The sequencer: the single path by which writes enter the Raft log.
//!
//! [`crate::concurrency`] validates and orders the writes. The sequencer calls it under a briefly
//! held lock, passes it the current time and the applied log position, and proposes the resulting
//! entries to Raft. Before that, bulk writers wait for their turn (see `scheduler`).

mod catalog_changes;
mod catalog_turns;
mod changed_rows;
mod cold_reads;
mod commit_wait;
mod eviction;
mod import;
mod log_window;
mod long_hold;
mod rejection;
mod releases;
mod reserved_keys;
mod retryable_writes;
mod scheduler;
mod state_guard;
mod surplus;
mod transactions;
mod write_blocking;
mod write_throttle;

pub use commit_wait::Sequenced;
pub use rejection::lost;
pub use retryable_writes::{CommitGate, RetryableWriteRecord, SessionStatus};
pub use scheduler::LogShare;
pub use write_blocking::{CollectionHold, DiskSpaceLevel};
pub use write_throttle::WRITE_THROTTLE_INTERVAL;

pub(crate) use changed_rows::{ChangedRows, RowTracker};
pub(crate) use commit_wait::ProposedEntry;
pub(crate) use rejection::superseded;
pub(crate) use transactions::LockRejection;

use crate::CommitDeadline;
use crate::blocking::blocking_if;
use crate::catalog_check::drops_search_index;
use crate::concurrency::{
    ApplyCost, BatchMode, BatchRejection, ChangeVerdict, ConcurrencyControl, CurrentRow,
    IdLocation, Lookup, PlannedEntry, PreparedWrites, Progress, RowChange, TransactionId,
    WriteBatch,
};
use crate::wait::{BoxedFuture, Signal};
use catalog_turns::CatalogTurns;
use changed_rows::RowTrackers;
use commit_wait::ProposalStatus;
use eviction::EvictionQueues;
use long_hold::LongHolds;
use parking_lot::Mutex;
use quire_bson::RawValue;
use quire_consensus::{Payload, Replica, Submitted};
use quire_documents::{Collection, CollectionId, Documents, Effect, Effects, ReadView, RowLogging};
use quire_errors::{CommandError, Result};
use quire_log::{Bytes, StateMachine};
use quire_memory::{FairSemaphore, PermitDuration};
use rejection::disk_full;
use releases::Release;
use reserved_keys::RESERVATIONS_MAX;
use scheduler::LogScheduler;
use state_guard::{PublishedState, StateGuard};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use write_throttle::WriteThrottle;

/// A batch of this cost can hold the sequencer's lock for tens of milliseconds.
const LONG_BATCH_COST: ApplyCost = ApplyCost(20_000_000);

/// The leader's wall clock. Lower layers receive the time as a parameter.
pub trait Clock: Send + Sync {
    fn now_millis(&self) -> i64;

    /// Waits to let other writers run. Only fairness depends on it, so a clock without timers returns at once.
    fn pause(&self, _: Duration) -> BoxedFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
}

#[derive(Clone, Copy, Debug)]
pub struct BatchOptions<'a> {
    pub share: &'a LogShare,
    pub deadline: &'a CommitDeadline,
    /// Stop at the first change that fails.
    pub ordered: bool,
    /// True if the caller will submit more batches before waiting for a commit. This batch can then
    /// be queued instead of being committed at once.
    pub more_follows: bool,
    /// True if the batch may wait briefly to share a log sync with the batches that follow.
    pub is_delayable: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ProposalPace {
    Immediate,
    /// Only queue the proposal, because the writer will submit more before it waits for a commit.
    MoreFollows,
    /// Wait briefly to share a sync with proposals that are expected soon.
    Delayed,
}

/// Validates and orders writes, and proposes them to the log.
pub struct Sequencer {
    documents: Arc<Documents>,
    replica: Arc<Replica>,
    clock: Arc<dyn Clock>,
    applied: Arc<Signal>,
    surplus: Signal,
    eviction_queues: EvictionQueues,
    reservations: FairSemaphore,
    catalog_turns: CatalogTurns,
    disk_space: Mutex<DiskSpaceLevel>,
    long_holds: LongHolds,
    row_trackers: RowTrackers,
    scheduler: LogScheduler,
    write_throttle: WriteThrottle,
    state: Mutex<State>,
    published: Mutex<PublishedState>,
    releases: Mutex<Vec<Release>>,
}

/// State protected by the sequencer's lock.
struct State {
    control: ConcurrencyControl,
    fsync_locks: u32,
    /// Collections to which all writes are blocked, for example during a rebuild.
    held: Vec<CollectionId>,
    /// Collections that accept no new transactional writers, because a catalog change is waiting.
    closed: Vec<CollectionId>,
    /// For each transaction that blocks others, the signal that fires when it ends.
    awaited: HashMap<TransactionId, Arc<Signal>>,
}

impl Sequencer {
    pub fn new(
        documents: Arc<Documents>,
        replica: Arc<Replica>,
        clock: Arc<dyn Clock>,
        applied: Arc<Signal>,
    ) -> Sequencer {
        let control = ConcurrencyControl::new(progress(&documents, &replica, &applied))
            .with_cpu_clock(crate::thread_cpu_time);
        let long_holds = LongHolds::new(applied.clone());
        Sequencer {
            scheduler: LogScheduler::new(&documents, &replica),
            write_throttle: WriteThrottle::default(),
            documents,
            replica,
            clock,
            applied,
            surplus: Signal::default(),
            eviction_queues: EvictionQueues::default(),
            reservations: FairSemaphore::new(RESERVATIONS_MAX, PermitDuration::Unbounded),
            catalog_turns: CatalogTurns::new(),
            disk_space: Mutex::default(),
            long_holds,
            row_trackers: RowTrackers::default(),
            published: Mutex::new(PublishedState {
                proposed: control.last_proposed(),
                fsync_locks: 0,
                lock_time: Duration::ZERO,
            }),
            releases: Mutex::default(),
            state: Mutex::new(State {
                control,
                fsync_locks: 0,
                held: Vec::new(),
                closed: Vec::new(),
                awaited: HashMap::new(),
            }),
        }
    }

    pub fn documents(&self) -> &Arc<Documents> {
        &self.documents
    }

    pub fn replica(&self) -> &Arc<Replica> {
        &self.replica
    }

    /// Returns the total time for which writers have held the sequencer's lock.
    pub fn lock_time(&self) -> Duration {
        self.published.lock().lock_time
    }

    /// Returns the signal that fires each time a batch of log entries has been applied.
    pub fn applied_signal(&self) -> &Arc<Signal> {
        &self.applied
    }

    /// Returns the latest version of a document, including writes that are proposed but not yet
    /// applied, or `None` if it does not exist.
    pub fn current(&self, collection: &Collection, row_key: &[u8]) -> Result<Option<CurrentRow>> {
        Ok(self.look_up(collection, row_key)?.row)
    }

    /// Returns the latest version of a document like [`Sequencer::current`], together with the
    /// unapplied write that produced it, if any.
    pub(crate) fn look_up(&self, collection: &Collection, row_key: &[u8]) -> Result<Lookup> {
        let read_at = {
            let state = self.lock_unless_crowded()?;
            if let Some(pending) = state.control.pending_row(collection.id, row_key) {
                return Ok(pending);
            }
            state.control.progress().applied
        };
        self.documents.read_latest(|view| Lookup::applied(view, read_at, collection.id, row_key))
    }

    /// Like [`Sequencer::current`], but finds the document by `_id` and also returns its row key.
    pub fn current_by_id(
        &self,
        collection: &Collection,
        id: RawValue<'_>,
    ) -> Result<Option<(Vec<u8>, CurrentRow)>> {
        let Some(row_key) = self.locate(collection, &collection.id_key(id))?.row_key else {
            return Ok(None);
        };
        Ok(self.current(collection, &row_key)?.map(|row| (row_key, row)))
    }

    /// Finds the row key for a key of the `_id` index, including writes that are not yet applied.
    pub(crate) fn locate(&self, collection: &Collection, id_key: &[u8]) -> Result<IdLocation> {
        if let Some(index) = collection.stored_id_index()
            && let Some(pending) = self.lock_unless_crowded()?.control.pending_id(index.id, id_key)
        {
            return Ok(pending);
        }
        self.documents.read_latest(|view| IdLocation::applied(view, collection, id_key))
    }

    /// Validates changes to one collection and proposes the accepted ones as one log entry. If
    /// `ordered` is true, stops at the first failure. The caller counts as a bulk writer.
    pub async fn sequence(
        &self,
        collection: &Collection,
        changes: Vec<RowChange>,
        ordered: bool,
    ) -> Result<Sequenced, BatchRejection> {
        let options = BatchOptions {
            share: &LogShare::bulk(),
            deadline: &CommitDeadline::unlimited(),
            ordered,
            more_follows: false,
            is_delayable: false,
        };
        self.sequence_with(collection, changes, options, None).await
    }

    /// Proposes the changes in as many log entries as needed, continuing past rejected changes, and
    /// waits for each commit. Returns the number accepted.
    pub async fn sequence_all(
        &self,
        collection: &Collection,
        mut changes: Vec<RowChange>,
    ) -> Result<u64, BatchRejection> {
        let mut accepted = 0;
        while !changes.is_empty() {
            let sequenced = self.sequence(collection, changes.clone(), false).await?;
            let Some(verdicts) = sequenced.committed(self).await? else { break };
            let examined = verdicts.iter().filter(|v| !matches!(v, ChangeVerdict::Deferred));
            changes.drain(..examined.count());
            accepted += verdicts.iter().filter(|v| matches!(v, ChangeVerdict::Accepted)).count();
        }
        Ok(accepted as u64)
    }

    /// Like [`Sequencer::sequence`], with batch options and an optional retryable write record.
    pub async fn sequence_with(
        &self,
        collection: &Collection,
        changes: Vec<RowChange>,
        options: BatchOptions<'_>,
        recording: Option<RetryableWriteRecord<'_>>,
    ) -> Result<Sequenced, BatchRejection> {
        // Wait before generating the index keys, which can take much more memory than the documents.
        self.wait_for_write_throttle().await;

        let cost_target = match changes.len() {
            0 | 1 => ApplyCost::UNLIMITED,
            _ => self.entry_cost_target(options.share),
        };
        let read_at = self.documents.applied().timestamp;
        let live = self.documents.live();
        let mut prepared = PreparedWrites::new(
            &live,
            read_at,
            collection,
            changes,
            self.row_logging(),
            cost_target,
        )?;
        let _reserved = self.reserve_keys(&mut prepared, options.deadline).await?;

        if collection.capped().is_some() {
            // Boxed to keep the future small for other collections.
            return Box::pin(self.sequence_evicting(&live, prepared, options, recording)).await;
        }
        self.sequence_prepared(&live, prepared, options, recording).await
    }

    /// Waits for the writer's turn in the log, and then validates and proposes its changes.
    async fn sequence_prepared(
        &self,
        live: &ReadView,
        prepared: PreparedWrites<'_>,
        options: BatchOptions<'_>,
        recording: Option<RetryableWriteRecord<'_>>,
    ) -> Result<Sequenced, BatchRejection> {
        let cost = prepared.apply_cost();
        let turn = self.wait_for_turn(options.share, cost, options.deadline).await?;
        self.wait_for_long_hold().await;

        let mut writes = [prepared];
        let (record, gate) = recording.map(|r| (r.record, r.gate)).unzip();
        let mode = if options.ordered { BatchMode::Ordered } else { BatchMode::Unordered };
        let batch = WriteBatch { writes: &mut writes, mode, record };
        let pace = match options {
            BatchOptions { more_follows: false, .. } => ProposalPace::Immediate,
            BatchOptions { is_delayable: false, .. } => ProposalPace::MoreFollows,
            BatchOptions { .. } => ProposalPace::Delayed,
        };
        let propose = || self.propose_from_cache(live, batch, gate.flatten(), pace, turn);
        let sequenced = blocking_if(cost >= LONG_BATCH_COST, propose)?;
        // Preparing evictions takes long, so the next attempt must wait for its own turn.
        if sequenced.entry.is_some() || !sequenced.unprepared_evictions.is_empty() {
            options.share.spend(cost);
        }
        Ok(sequenced)
    }

    fn propose_batch(
        &self,
        batch: WriteBatch<'_, '_>,
        gate: Option<&dyn CommitGate>,
        pace: ProposalPace,
    ) -> Result<Sequenced, BatchRejection> {
        let mut state = self.lock_for_writes()?;
        state.check_not_held(&batch)?;
        // Another leader may have added the requirement since the batch was prepared.
        if !batch.is_self_contained() && self.needs_self_contained_entries() {
            return Err(BatchRejection::CatalogChanged);
        }

        let documents = &self.documents;
        let read = if batch.needs_snapshot() { documents.view() } else { documents.live() };
        let mut admitted = state.control.admit(&read, batch, self.clock.now_millis())?;
        let more_follows = pace != ProposalPace::Immediate;
        let previous = admitted.depends_on.revision;
        let entry =
            admitted.entry.as_ref().map(|it| ProposedEntry::new(previous, it, more_follows));
        let status = match &mut admitted.entry {
            None => ProposalStatus::NotProposed,
            Some(entry) => {
                ProposalStatus::Submitted(self.propose(&mut state.control, entry, gate, pace)?)
            }
        };
        drop(state);
        if admitted.leaves_surplus {
            self.surplus.notify();
        }
        Ok(Sequenced {
            verdicts: admitted.verdicts,
            status,
            depends_on: admitted.depends_on,
            observed: admitted.observed,
            entry,
            unprepared_evictions: admitted.unprepared_evictions,
        })
    }

    /// Proposes a log entry to Raft and reports the result to concurrency control.
    fn propose(
        &self,
        control: &mut ConcurrencyControl,
        entry: &mut PlannedEntry,
        gate: Option<&dyn CommitGate>,
        pace: ProposalPace,
    ) -> Result<Submitted, BatchRejection> {
        let submitted = self.submit(entry, gate, pace);
        match &submitted {
            Ok(_) => control.note_proposed(entry),
            Err(_) => control.withdraw(),
        }
        submitted
    }

    fn submit(
        &self,
        entry: &mut PlannedEntry,
        gate: Option<&dyn CommitGate>,
        pace: ProposalPace,
    ) -> Result<Submitted, BatchRejection> {
        gate.map_or(Ok(()), CommitGate::pass)?;
        let PlannedEntry { epoch, timestamp, effects, parts, .. } = entry;
        let frees_space = || parts.is_empty() && self.frees_space(&effects.effects);
        if self.disk_space() < DiskSpaceLevel::Plenty && !frees_space() {
            return Err(BatchRejection::Error(disk_full()));
        }
        let format = self.documents.format_version();
        let bytes = effects.encode_as(format);
        let payload = payload_of(effects, bytes.clone());
        let submitted = if !parts.is_empty() {
            let parts =
                parts.iter().map(|(time, part)| (*time, payload_of(part, part.encode_as(format))));
            self.replica.propose_in_parts(*epoch, parts.collect(), (*timestamp, payload))
        } else {
            match pace {
                ProposalPace::Immediate => self.replica.propose(*epoch, *timestamp, payload),
                ProposalPace::MoreFollows => self.replica.enqueue(*epoch, *timestamp, payload),
                ProposalPace::Delayed => {
                    self.replica.propose(*epoch, *timestamp, payload.delayable())
                }
            }
        };
        let submitted = submitted.map_err(BatchRejection::from_lost)?;
        self.note_queued(entry);
        self.write_throttle.charge(entry);
        self.row_trackers.note_proposed(entry);
        self.documents.cache_proposed(entry.timestamp, bytes, std::mem::take(&mut entry.effects));
        Ok(submitted)
    }

    fn frees_space(&self, effects: &[Effect]) -> bool {
        let catalog = self.documents.catalog();
        effects.iter().all(|effect| effect.frees_space() || drops_search_index(&catalog, effect))
    }

    fn lock_for_writes(&self) -> Result<StateGuard<'_>, BatchRejection> {
        if self.disk_space() == DiskSpaceLevel::None {
            return Err(BatchRejection::Error(disk_full()));
        }
        self.lock_despite_full_disk()
    }

    fn lock_despite_full_disk(&self) -> Result<StateGuard<'_>, BatchRejection> {
        if let Some(generation) = self.long_holds.generation() {
            return Err(BatchRejection::CatalogBusy { generation });
        }
        let state = self.lock();
        state.check_not_fsync_locked()?;
        if !self.write_throttle.admits() {
            return Err(state.busy());
        }
        if state.control.check_not_busy().is_err() {
            self.catalog_turns.note_blocked_writer();
        }
        Ok(state)
    }

    /// Locks the state for a caller that cannot wait asynchronously. Fails if too many threads wait already.
    fn lock_unless_crowded(&self) -> Result<StateGuard<'_>> {
        const WAITING_THREADS_MAX: usize = 64;

        if self.long_holds.threads() >= WAITING_THREADS_MAX {
            return Err(CommandError::overloaded(
                "too many writes are waiting for a large transaction to commit; retry the write",
            ));
        }
        Ok(self.lock())
    }

    /// Waits while a large commit holds the sequencer's lock. Async callers should await this
    /// before locking, to avoid blocking a thread.
    pub async fn wait_for_long_hold(&self) {
        self.long_holds.wait().await;
    }

    /// Returns whether log entries must hold the stored data that applying them needs, because a member may have evicted it.
    /// A member with object storage logs it from the start, so that its own requirement can overtake any prepared write.
    fn needs_self_contained_entries(&self) -> bool {
        self.documents.uses_object_storage() || self.documents.requires_self_contained_entries()
    }

    fn row_logging(&self) -> RowLogging {
        if self.needs_self_contained_entries() {
            RowLogging::SelfContained
        } else if self.replica.is_alone() {
            RowLogging::SINGLE_NODE
        } else {
            RowLogging::REPLICATED
        }
    }

    /// Locks the sequencer state and brings it up to date with the applied log position and the
    /// released locks.
    fn lock(&self) -> StateGuard<'_> {
        let mut state = StateGuard::lock(self);
        let progress = progress(&self.documents, &self.replica, &self.applied);
        blocking_if(state.control.may_discard_many(progress), || state.control.catch_up(progress));

        self.perform_releases(&mut state);
        state
    }
}

/// Builds a log entry's payload. A document logged as a diff is charged to memory at its full size.
fn payload_of(content: &Effects, bytes: Bytes) -> Payload {
    Payload::with_extra_weight(bytes, content.omitted_bytes())
}

/// Reads a consistent applied timestamp and epoch, in the order that [`Progress`] requires.
fn progress(documents: &Documents, replica: &Replica, applied: &Signal) -> Progress {
    loop {
        let generation = applied.generation();
        let epoch = replica.epoch();
        let through = documents.applied().timestamp;
        // Retry if the epoch changed: the timestamp could make discarded writes look applied.
        if replica.epoch() == epoch {
            return Progress { generation, epoch, applied: through };
        }
    }
}
