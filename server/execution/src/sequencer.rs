//! The one place through which writes enter the log.
//!
//! Owns a short lock, and nothing of what is decided under it: [`crate::concurrency`] says which writes
//! hold and in which order, with a picture of it. Here is what that core has not: the lock, the clock,
//! the applied state, and the replica that takes the entries.

mod catalog_changes;
mod holding;
mod long_turns;
mod reaching;
mod recording;
mod refusal;
mod settling;
mod surplus;
mod transactions;

pub use holding::{CollectionHold, DiskRoom};
pub use reaching::Sequenced;
pub use recording::{CommitGate, Recording, SessionStatus};
pub use refusal::lost;
pub use settling::settle_arrivals;

pub(crate) use refusal::superseded;
pub(crate) use transactions::ClaimRefusal;

use crate::concurrency::{
    BatchMode, BatchRefusal, ChangeVerdict, ConcurrencyControl, CurrentRow, EXPENSIVE_KEY_COST,
    Lookup, PlannedEntry, PreparedWrites, Progress, RowChange, TransactionId, WriteBatch,
};
use crate::wait::Signal;
use long_turns::LongTurns;
use parking_lot::{Mutex, MutexGuard};
use quire_consensus::{Payload, Replica, Submitted};
use quire_documents::{Collection, CollectionId, Documents, Effect, Effects, LeftOutFrom};
use quire_errors::Result;
use quire_log::{Bytes, StateMachine};
use reaching::BatchPlace;
use refusal::disk_full;
use std::collections::HashMap;
use std::sync::Arc;

/// The leader's clock, read here so that nothing below reads one.
pub trait Clock: Send + Sync {
    /// Milliseconds since the epoch.
    fn now_millis(&self) -> i64;
}

/// How a batch is carried out.
#[derive(Clone, Copy, Debug)]
pub struct BatchOptions {
    /// The first change that does not hold ends the batch.
    pub ordered: bool,
    /// The writer has more before it waits, so it need not be carried out at once.
    pub more_follows: bool,
}

/// How soon a proposal is to be carried out.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProposalPace {
    AtOnce,
    /// Its writer has more before it waits.
    MoreFollows,
}

/// Puts writes in order and proposes them.
pub struct Sequencer {
    documents: Arc<Documents>,
    replica: Arc<Replica>,
    clock: Arc<dyn Clock>,
    applied: Arc<Signal>,
    surplus: Signal,
    disk_room: Mutex<DiskRoom>,
    long_turns: LongTurns,
    state: Mutex<State>,
}

/// What the lock is for.
struct State {
    control: ConcurrencyControl,
    /// How often [`Sequencer::hold_writes`] was asked for and not taken back.
    holds: u32,
    /// The collections whose writers wait.
    held: Vec<CollectionId>,
    /// Those that no transaction begins to write to, because somebody waits to alter them.
    closed: Vec<CollectionId>,
    /// The open transactions that others wait for, and what rings when each is over.
    awaited: HashMap<TransactionId, Arc<Signal>>,
}

impl Sequencer {
    pub fn new(
        documents: Arc<Documents>,
        replica: Arc<Replica>,
        clock: Arc<dyn Clock>,
        applied: Arc<Signal>,
    ) -> Sequencer {
        let control = ConcurrencyControl::new(progress(&documents, &replica, &applied));
        let long_turns = LongTurns::new(applied.clone());
        Sequencer {
            documents,
            replica,
            clock,
            applied,
            surplus: Signal::default(),
            disk_room: Mutex::default(),
            long_turns,
            state: Mutex::new(State {
                control,
                holds: 0,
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

    /// Rings after every applied step.
    pub fn applied_signal(&self) -> &Arc<Signal> {
        &self.applied
    }

    /// The row as the next writer has to see it; `None` when there is none.
    pub fn current(&self, collection: &Collection, row_key: &[u8]) -> Result<Option<CurrentRow>> {
        Ok(self.look_up(collection, row_key)?.row)
    }

    /// [`Sequencer::current`], and what that rests on.
    pub(crate) fn look_up(&self, collection: &Collection, row_key: &[u8]) -> Result<Lookup> {
        let read_at = {
            let state = self.lock();
            if let Some(pending) = state.control.pending_row(collection.id, row_key) {
                return Ok(pending);
            }
            state.control.progress().applied
        };
        Lookup::applied(&self.documents.live(), read_at, collection.id, row_key)
    }

    /// Checks a batch for one collection and proposes what holds of it as one entry. `ordered` stops
    /// at the first change that does not hold.
    pub fn sequence(
        &self,
        collection: &Collection,
        changes: Vec<RowChange>,
        ordered: bool,
    ) -> Result<Sequenced, BatchRefusal> {
        self.sequence_with(collection, changes, BatchOptions { ordered, more_follows: false }, None)
    }

    /// Proposes unordered changes in as many entries as they need, and waits for each. Returns how many
    /// were accepted.
    pub async fn sequence_all(
        &self,
        collection: &Collection,
        mut changes: Vec<RowChange>,
    ) -> Result<u64, BatchRefusal> {
        let mut accepted = 0;
        while !changes.is_empty() {
            let sequenced = self.sequence(collection, changes.clone(), false)?;
            let Some(verdicts) = sequenced.committed(self).await? else { break };
            let examined = verdicts.iter().filter(|v| !matches!(v, ChangeVerdict::Deferred));
            changes.drain(..examined.count());
            accepted += verdicts.iter().filter(|v| matches!(v, ChangeVerdict::Accepted)).count();
        }
        Ok(accepted as u64)
    }

    /// [`Sequencer::sequence`], and tells how the batch is to be carried out and what is recorded of
    /// it for its session.
    pub fn sequence_with(
        &self,
        collection: &Collection,
        changes: Vec<RowChange>,
        options: BatchOptions,
        recording: Option<Recording<'_>>,
    ) -> Result<Sequenced, BatchRefusal> {
        let read_at = self.documents.applied().timestamp;
        let live = self.documents.live();
        let mut writes =
            [PreparedWrites::new(&live, read_at, collection, changes, self.left_out_from())?];
        let (record, gate) = recording.map(|r| (r.record, r.gate)).unzip();
        let mode = if options.ordered { BatchMode::Ordered } else { BatchMode::Unordered };
        let batch = WriteBatch { writes: &mut writes, mode, record };
        self.propose_batch(batch, gate.flatten(), options.more_follows)
    }

    fn propose_batch(
        &self,
        batch: WriteBatch<'_, '_>,
        gate: Option<&dyn CommitGate>,
        more_follows: bool,
    ) -> Result<Sequenced, BatchRefusal> {
        let mut state = self.lock_for_writes()?;
        state.check_not_held(&batch)?;
        let documents = &self.documents;
        let read = if batch.needs_snapshot() { documents.view() } else { documents.live() };
        let mut admitted = state.control.admit(&read, batch, self.clock.now_millis())?;
        let pace = if more_follows { ProposalPace::MoreFollows } else { ProposalPace::AtOnce };
        let is_expensive = admitted.entry.as_ref().is_some_and(is_expensive);
        let place = match &mut admitted.entry {
            None => BatchPlace::Nowhere,
            Some(entry) => {
                BatchPlace::Submitted(self.propose(&mut state.control, entry, gate, pace)?)
            }
        };
        drop(state);
        if admitted.leaves_surplus {
            self.surplus.notify();
        }
        Ok(Sequenced {
            verdicts: admitted.verdicts,
            place,
            rests_on: admitted.rests_on,
            is_expensive,
        })
    }

    /// Proposes an entry that was planned last, and tells its planner what came of it.
    fn propose(
        &self,
        control: &mut ConcurrencyControl,
        entry: &mut PlannedEntry,
        gate: Option<&dyn CommitGate>,
        pace: ProposalPace,
    ) -> Result<Submitted, BatchRefusal> {
        let submitted = self.submit(entry, gate, pace);
        match &submitted {
            Ok(_) => control.note_proposed(entry),
            Err(_) => control.take_back(entry),
        }
        submitted
    }

    fn submit(
        &self,
        entry: &mut PlannedEntry,
        gate: Option<&dyn CommitGate>,
        pace: ProposalPace,
    ) -> Result<Submitted, BatchRefusal> {
        gate.map_or(Ok(()), CommitGate::pass)?;
        // The proposer's thread serves other clients, so it must not apply an expensive entry itself.
        let pace = if is_expensive(entry) { ProposalPace::MoreFollows } else { pace };
        let PlannedEntry { epoch, timestamp, effects, parts, .. } = entry;
        let gives_space = || parts.is_empty() && effects.effects.iter().all(Effect::gives_space);
        if self.disk_room() < DiskRoom::Plenty && !gives_space() {
            return Err(BatchRefusal::Error(disk_full()));
        }
        let bytes = effects.encode();
        let payload = payload_of(effects, bytes.clone());
        let submitted = if !parts.is_empty() {
            let parts = parts.iter().map(|(time, part)| (*time, payload_of(part, part.encode())));
            self.replica.propose_in_parts(*epoch, parts.collect(), (*timestamp, payload))
        } else {
            match pace {
                ProposalPace::AtOnce => self.replica.propose(*epoch, *timestamp, payload),
                ProposalPace::MoreFollows => self.replica.enqueue(*epoch, *timestamp, payload),
            }
        };
        let submitted = submitted.map_err(BatchRefusal::from_lost)?;
        self.documents.keep_proposed(*timestamp, bytes, std::mem::take(effects));
        Ok(submitted)
    }

    fn lock_for_writes(&self) -> Result<MutexGuard<'_, State>, BatchRefusal> {
        if self.disk_room() == DiskRoom::None {
            return Err(BatchRefusal::Error(disk_full()));
        }
        if let Some(generation) = self.long_turns.generation() {
            return Err(BatchRefusal::CatalogBusy { generation });
        }
        let state = self.lock();
        state.check_not_held_at_all()?;
        Ok(state)
    }

    /// Waits while the lock is held for long. To be called before anything that takes it, by whoever can wait
    /// without a thread.
    pub async fn past_long_turns(&self) {
        self.long_turns.passed().await;
    }

    fn left_out_from(&self) -> LeftOutFrom {
        if self.replica.is_alone() { LeftOutFrom::ALONE } else { LeftOutFrom::WITH_OTHERS }
    }

    /// The core, which has heard how far the log is.
    fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        state.control.catch_up(progress(&self.documents, &self.replica, &self.applied));
        state
    }
}

fn is_expensive(entry: &PlannedEntry) -> bool {
    entry.key_cost >= EXPENSIVE_KEY_COST
}

/// What goes into the log, with the documents that it does without, because what is pending keeps them.
fn payload_of(content: &Effects, bytes: Bytes) -> Payload {
    Payload::with_more(bytes, content.left_out_bytes())
}

/// In the order that [`Progress`] asks for.
fn progress(documents: &Documents, replica: &Replica, applied: &Signal) -> Progress {
    loop {
        let generation = applied.generation();
        let epoch = replica.epoch();
        let through = documents.applied().timestamp;
        // Otherwise this may lie behind a loss that the epoch does not tell of.
        if replica.epoch() == epoch {
            return Progress { generation, epoch, applied: through };
        }
    }
}
