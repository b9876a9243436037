//! The public handle to a member's replicated log: startup, proposals, control operations, metrics
//! and shutdown.

use crate::driver::{AbortOnPanic, CandidacyUpdate, ReplicaShared, Submitted};
use crate::member::{Member, MemberView};
use crate::message::{ENTRY_BYTES_MAX, Message, NoPeers, Transport};
use crate::options::{ReplicaOptions, StartMode};
use crate::proposal::{LostCause, Payload, Proposal, ProposalLost, QueuedProposal, Ticket, Waiter};
use crate::queue::ProposalQueue;
use crate::recovery::RecoveryError;
use crate::retention::Retention;
use crate::watchdog::{ClientProbe, Stall};
use crate::{Candidacy, LogHold, Membership, Seeder};
use parking_lot::{Mutex, MutexGuard};
use quire_log::{AppliedPosition, LogIndex, LogStats, LogStore, StateMachine, Term, Timestamp};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

/// Largest payload committed inline, which blocks the proposing thread's other clients.
const INLINE_BYTES_MAX: usize = 2 << 20;

/// Receives notifications about a Raft member. Methods run on the member's own thread, so they must
/// not block. Notifications carry no data; query the replica for its current state.
pub trait Observer: Send + Sync {
    /// Called when the member's role or status changes.
    fn changed(&self);

    /// Called when a peer's replication progress advances.
    fn progressed(&self);

    /// Called with an opaque gossip message from a peer.
    fn gossip(&self, from: u64, bytes: &[u8]);

    /// Returns the current Unix time in seconds, used for delayed members and log retention.
    /// Defaults to the system clock.
    fn wall_seconds(&self) -> u32 {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        since.map_or(0, |since| u32::try_from(since.as_secs()).unwrap_or(u32::MAX))
    }
}

/// An observer that ignores all notifications, for single-node replica sets.
#[derive(Debug)]
pub struct NoObserver;

impl Observer for NoObserver {
    fn changed(&self) {}
    fn progressed(&self) {}
    fn gossip(&self, _: u64, _: &[u8]) {}
}

pub struct ReplicaContext {
    pub transport: Arc<dyn Transport>,
    pub observer: Arc<dyn Observer>,
}

impl Default for ReplicaContext {
    fn default() -> ReplicaContext {
        ReplicaContext { transport: Arc::new(NoPeers), observer: Arc::new(NoObserver) }
    }
}

/// Replication statistics for `serverStatus` and metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaStats {
    pub term: Term,
    pub queued: u64,
    pub queued_bytes: u64,
    pub committed_entries: u64,
    pub groups: u64,
    pub inline_groups: u64,
    pub replayed_at_start: u64,
    /// Number of times the log has been compacted.
    pub truncations: u64,
    pub log: LogStats,
}

/// A running replica. Dropping it finishes the queued work and stops its threads.
pub struct Replica {
    shared: Arc<ReplicaShared>,
    log: Arc<dyn LogStore>,
    machine: Arc<dyn StateMachine>,
    replayed: u64,
    /// A copy of the member's retention policy, readable without locking the member.
    retention: Mutex<Retention>,
    /// Serialises read-modify-write updates of the log retention policy.
    retention_change: Mutex<()>,
    threads: Vec<JoinHandle<()>>,
}

impl Replica {
    /// Recovers from disk and starts a single-node replica set, which is writable on return.
    pub fn open(
        log: Arc<dyn LogStore>,
        machine: Arc<dyn StateMachine>,
        options: ReplicaOptions,
    ) -> Result<Replica, RecoveryError> {
        Replica::start(log, machine, options, StartMode::Standalone, ReplicaContext::default())
    }

    /// Recovers from disk and joins the replica set in the stored configuration. Entries that the log
    /// records as committed are applied on return.
    pub fn join(
        log: Arc<dyn LogStore>,
        machine: Arc<dyn StateMachine>,
        options: ReplicaOptions,
        context: ReplicaContext,
    ) -> Result<Replica, RecoveryError> {
        Replica::start(log, machine, options, StartMode::ReplicaSetMember, context)
    }

    fn start(
        log: Arc<dyn LogStore>,
        machine: Arc<dyn StateMachine>,
        options: ReplicaOptions,
        start: StartMode,
        context: ReplicaContext,
    ) -> Result<Replica, RecoveryError> {
        let unapplied = log.last_index().0.saturating_sub(machine.applied().index.0);
        let mut member = Member::open(log.clone(), machine.clone(), options, start)?;
        let replayed = if start == StartMode::Standalone { unapplied } else { 0 };
        if start == StartMode::Standalone {
            elect_single_node(&mut member)?;
        }
        let shared = Arc::new(ReplicaShared::new(member, machine.clone(), options, context));
        shared.replay();
        let mut threads = vec![start_thread("replica", &shared, ReplicaShared::run)?];
        let (prefetches, jobs) = std::sync::mpsc::channel();
        threads.push(start_thread("prefetch", &shared, |shared| shared.run_prefetches(jobs))?);
        *shared.prefetches.lock() = Some(prefetches);
        threads.push(start_thread("heartbeats", &shared, ReplicaShared::keep_alive)?);
        let retention = Mutex::new(options.retention);
        let retention_change = Mutex::default();
        Ok(Replica { shared, log, machine, replayed, retention, retention_change, threads })
    }

    /// Proposes a log entry. Calls must be made in timestamp order. Fails if [`Replica::epoch`] has
    /// changed since the write was prepared, because the write may depend on lost proposals.
    ///
    /// An error guarantees that nothing was written.
    pub fn propose(
        &self,
        epoch: u64,
        timestamp: Timestamp,
        payload: impl Into<Payload>,
    ) -> Result<Submitted, ProposalLost> {
        self.submit(epoch, Proposal { timestamp, payload: payload.into() }, true)
    }

    /// Like [`Replica::propose`], but never commits on the caller's thread, so that the caller's
    /// next proposals can share the same sync.
    pub fn enqueue(
        &self,
        epoch: u64,
        timestamp: Timestamp,
        payload: impl Into<Payload>,
    ) -> Result<Submitted, ProposalLost> {
        self.submit(epoch, Proposal { timestamp, payload: payload.into() }, false)
    }

    /// Proposes several consecutive log entries and returns a future for the commit of the last. No
    /// other entry comes between them, but after a failure the log may contain only a prefix.
    ///
    /// All entries but the last are exempt from the queue's size limit, so the caller must bound
    /// their memory and not submit more while [`Replica::has_parts_waiting`] is true.
    pub fn propose_in_parts(
        &self,
        epoch: u64,
        parts: Vec<(Timestamp, Payload)>,
        (timestamp, payload): (Timestamp, Payload),
    ) -> Result<Submitted, ProposalLost> {
        let is_too_long = |part: &Payload| part.bytes.len() > ENTRY_BYTES_MAX;
        if is_too_long(&payload) || parts.iter().any(|(_, part)| is_too_long(part)) {
            return Err(ProposalLost { cause: LostCause::TooLong });
        }
        let mut queue = self.shared.queue.lock();
        self.check_accepted(&queue, epoch, 0)?;
        for (timestamp, payload) in parts {
            let payload = Payload { is_exempt: true, ..payload };
            let (waiter, _) = Waiter::pair();
            queue.push(QueuedProposal { proposal: Proposal { timestamp, payload }, waiter });
        }
        Ok(self.queue_up(queue, Proposal { timestamp, payload }))
    }

    /// Returns whether parts of a multi-entry proposal are still queued.
    pub fn has_parts_waiting(&self) -> bool {
        self.shared.queue.lock().has_exempt()
    }

    fn submit(
        &self,
        epoch: u64,
        proposal: Proposal,
        may_be_inline: bool,
    ) -> Result<Submitted, ProposalLost> {
        if proposal.payload.bytes.len() > ENTRY_BYTES_MAX {
            return Err(ProposalLost { cause: LostCause::TooLong });
        }
        let bytes = proposal.payload.weight;
        let may_be_inline =
            may_be_inline && bytes <= INLINE_BYTES_MAX && !proposal.payload.is_delayable;
        let mut queue = self.shared.queue.lock();
        self.check_accepted(&queue, epoch, bytes)?;
        let gathers = |queue: &ProposalQueue| self.shared.batching_delay(queue).is_some();
        if may_be_inline && queue.is_idle() && !gathers(&queue) && self.shared.should_run_inline() {
            queue.begin();
            queue.note_taken();
            return Ok(Submitted::inline(self.shared.clone(), proposal));
        }
        Ok(self.queue_up(queue, proposal))
    }

    /// Rejects a proposal if the replica is not writable, the queue is full, or earlier proposals
    /// have been lost since it was prepared.
    fn check_accepted(
        &self,
        queue: &ProposalQueue,
        epoch: u64,
        bytes: usize,
    ) -> Result<(), ProposalLost> {
        if let Some(cause) = queue.closed.or(queue.rejecting) {
            return Err(ProposalLost { cause });
        }
        if epoch != self.shared.epoch() {
            return Err(ProposalLost { cause: LostCause::Superseded });
        }
        if !queue.has_capacity(bytes, &self.shared.options) {
            return Err(ProposalLost { cause: LostCause::Overloaded });
        }
        Ok(())
    }

    fn queue_up(&self, mut queue: MutexGuard<'_, ProposalQueue>, proposal: Proposal) -> Submitted {
        let (waiter, ticket) = Waiter::pair();
        queue.push(QueuedProposal { proposal, waiter });
        let gathers = || self.shared.batching_delay(&queue).is_some();
        let has_driver = queue.is_busy() || queue.has_batch_timer && gathers();
        drop(queue);
        if !has_driver {
            self.shared.work.notify_one();
        }
        Submitted::queued(ticket)
    }

    /// Pauses or resumes accepting proposals, for example before a leadership transfer.
    pub fn pause_proposals(&self, pause: bool) {
        self.shared.queue.lock().paused = pause;
        self.shared.refresh_rejection();
    }

    /// Proposes a membership change, ordered after all earlier proposals.
    pub fn propose_membership(
        &self,
        epoch: u64,
        timestamp: Timestamp,
        next: &Membership,
    ) -> Result<Ticket, ProposalLost> {
        // Queued proposals have older timestamps and must reach the log first.
        self.shared.drain_queue();
        if epoch != self.shared.epoch() {
            return Err(ProposalLost { cause: LostCause::Superseded });
        }
        self.shared.call_and_wake(|member| member.propose_membership(timestamp, next))
    }

    /// Makes this node the only voter of a new replica set. The caller must propose the
    /// configuration once the replica is writable.
    pub fn bootstrap(&self) -> Result<(), RecoveryError> {
        self.shared.call_and_wake(Member::bootstrap)
    }

    /// Forces a reconfiguration with this node as the only voter. The caller must propose the new
    /// configuration once the replica is writable.
    pub fn force(&self) -> Result<(), RecoveryError> {
        self.shared.call_and_wake(Member::force)
    }

    /// Tells the Raft member which nodes are arbiters. See [`Member::set_witnesses`].
    pub fn set_witnesses(&self, witnesses: BTreeSet<u64>, own: Option<bool>) {
        self.shared.with_member(|member| member.set_witnesses(witnesses, own));
    }

    /// Replaces the log retention policy with the result of `change`. If `change` fails, the policy
    /// stays as it is. Calls are serialised, so `change` may safely write the policy to disk.
    pub fn change_retention<Failure>(
        &self,
        change: impl FnOnce(Retention) -> Result<Retention, Failure>,
    ) -> Result<Retention, Failure> {
        let _changing = self.retention_change.lock();
        let retention = change(self.retention())?;
        *self.retention.lock() = retention;
        self.shared.with_member(|member| member.set_retention(retention));
        Ok(retention)
    }

    pub fn retention(&self) -> Retention {
        *self.retention.lock()
    }

    pub fn hold_log(&self, hold: Option<LogHold>) {
        self.shared.with_member(|member| member.hold_log(hold));
    }

    pub fn report_corruption(&self, reason: String) {
        self.shared.call_and_wake(|member| member.report_corruption(reason));
    }

    pub fn add_seeder(&self, seeder: Arc<dyn Seeder>) {
        self.shared.with_member(|member| member.add_seeder(seeder));
    }

    pub fn finish_seeding(&self) {
        self.shared.call_and_wake(Member::finish_seeding);
    }

    /// Sets the archive that saves the log entries discarded after a forced reconfiguration.
    pub fn set_discard_archive(&self, archive: Arc<dyn crate::DiscardedEntryArchive>) {
        self.shared.with_member(|member| member.set_discard_archive(archive));
    }

    /// Starts a linearizable read barrier. When the returned future resolves, all writes
    /// acknowledged before this call are visible locally. The call itself never waits for the disk.
    pub fn read_barrier(&self) -> Result<Ticket, ProposalLost> {
        let mut queue = self.shared.queue.lock();
        if let Some(cause) = queue.closed {
            return Err(ProposalLost { cause });
        }
        if queue.reads.len() >= self.shared.options.queue_entries_max {
            return Err(ProposalLost { cause: LostCause::Overloaded });
        }

        let (waiter, ticket) = Waiter::pair();
        queue.reads.push(waiter);
        queue.has_pending_work = true;
        drop(queue);

        self.shared.work.notify_one();
        Ok(ticket)
    }

    /// Transfers leadership to a voter once it has caught up.
    pub fn transfer(&self, to: u64) {
        self.shared.call_and_wake(|member| member.transfer(to));
    }

    /// Steps down without choosing a successor.
    pub fn resign(&self) {
        self.shared.call_and_wake(Member::resign);
    }

    /// Starts an election immediately.
    pub fn campaign(&self) {
        self.shared.call_and_wake(Member::campaign);
    }

    /// Sets whether and how eagerly this member stands for election. `number` is the version of
    /// this update, starting at 1; an update older than the last one is ignored. Returns whether
    /// the update was accepted. Does not wait for the member, which may be stalled.
    pub fn set_candidacy(&self, number: u64, candidacy: Candidacy) -> bool {
        let mut latest = self.shared.candidacy.lock();
        let is_newer = latest.version < number;
        if is_newer {
            *latest = CandidacyUpdate { version: number, candidacy };
        }
        is_newer
    }

    /// Includes the threads that serve clients in stall detection. Later calls have no effect.
    pub fn watch_clients(&self, probe: Box<dyn ClientProbe>) {
        let _ = self.shared.client_probe.set(probe);
    }

    /// Returns the component that has stopped making progress, if any.
    pub fn stall(&self) -> Option<Stall> {
        self.shared.stall()
    }

    /// Sets the tick duration. An election timeout is [`crate::ELECTION_TICKS`] ticks.
    pub fn set_tick(&self, tick: Duration) {
        self.shared.set_tick(tick);
    }

    /// Queues a peer message, dropping it if the queue is full. The caller must then trigger
    /// processing of the queued messages.
    pub fn receive(&self, from: u64, message: Message) {
        self.shared.receive(from, message);
    }

    /// Processes the queued peer messages, on the calling thread if that is cheap. May block for
    /// one log sync.
    pub fn process_messages(&self) {
        self.shared.process_messages();
    }

    /// Wakes the replica thread to process the queued messages, without blocking.
    pub fn process_messages_async(&self) {
        self.shared.process_messages_async();
    }

    /// Reports that a peer's process has exited, as shown by refused connections.
    pub fn peer_is_dead(&self, node: u64) {
        self.shared.call_and_wake(|member| member.peer_is_dead(node));
    }

    pub fn view(&self) -> MemberView {
        self.shared.view()
    }

    /// Returns why the next committed entry has failed to apply, if it has. The state machine is
    /// notified when such a failure begins.
    pub fn apply_failure(&self) -> Option<quire_log::FatalKind> {
        *self.shared.apply_failure.lock()
    }

    /// Returns the epoch, a counter that increases whenever in-flight proposals are lost. Writes
    /// prepared under an earlier value are invalid. The state machine is notified after each
    /// increase.
    pub fn epoch(&self) -> u64 {
        self.shared.epoch()
    }

    /// Returns whether the replica set has no other members, voting or not.
    pub fn is_alone(&self) -> bool {
        self.shared.is_alone.load(Ordering::Relaxed)
    }

    pub fn is_writable(&self) -> bool {
        self.rejection_cause().is_none()
    }

    /// Returns why proposals are currently rejected, if they are.
    pub fn rejection_cause(&self) -> Option<LostCause> {
        let queue = self.shared.queue.lock();
        queue.closed.or(queue.rejecting)
    }

    pub fn term(&self) -> Term {
        self.shared.view().term
    }

    pub fn applied(&self) -> AppliedPosition {
        self.machine.applied()
    }

    /// Returns the last log index and the commit index, as of the last processed batch.
    pub fn log_position(&self) -> (LogIndex, LogIndex) {
        self.shared.counters.log_position()
    }

    /// Returns the log store, for readers such as change streams.
    pub fn log(&self) -> &Arc<dyn LogStore> {
        &self.log
    }

    pub fn stats(&self) -> ReplicaStats {
        let (queued, queued_bytes) = {
            let queue = self.shared.queue.lock();
            (queue.waiting.len() as u64, queue.bytes as u64)
        };
        let counters = &self.shared.counters;
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        ReplicaStats {
            term: self.term(),
            queued,
            queued_bytes,
            committed_entries: count(&counters.entries),
            groups: count(&counters.groups),
            inline_groups: count(&counters.inline_groups),
            replayed_at_start: self.replayed,
            truncations: count(&counters.truncations),
            log: self.log.stats(),
        }
    }

    /// Flushes the state machine, unless it postpones flushes, and purges log entries that are no longer needed.
    pub fn checkpoint(&self) -> Result<(), quire_log::Fatal> {
        if !self.machine.postpones_flushes() {
            self.machine.flush()?;
        }

        let truncations = self.shared.with_member(|member| {
            member.compact();
            member.truncations()
        });
        self.shared.counters.truncations.store(truncations, Ordering::Relaxed);
        Ok(())
    }

    /// Rejects new proposals, processes the queued ones and flushes. The outcome of any log entry
    /// that is still unfinished is decided after the next start.
    pub fn shut_down(&self) -> Result<(), quire_log::Fatal> {
        self.shared.close(LostCause::ShuttingDown);
        self.shared.wait_until_idle();
        self.machine.flush()
    }
}

fn elect_single_node(member: &mut Member) -> Result<(), RecoveryError> {
    loop {
        let ready = member.process_ready(&NoPeers);
        if let Some(failure) = member.take_failure() {
            return Err(failure);
        }
        if let Some(job) = ready.prefetch {
            job();
            member.prefetched();
            continue;
        }
        if !ready.more && member.is_writable() {
            return Ok(());
        }
        if !ready.more {
            let stuck = "the single-node replica set failed to elect itself".to_owned();
            return Err(RecoveryError::Log(quire_log::LogError::Corruption(stuck)));
        }
    }
}

fn start_thread(
    name: &str,
    shared: &Arc<ReplicaShared>,
    work: impl FnOnce(&ReplicaShared) + Send + 'static,
) -> Result<JoinHandle<()>, RecoveryError> {
    let shared = shared.clone();
    let started = std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        let guard = AbortOnPanic;
        work(&shared);
        std::mem::forget(guard);
    });
    started.map_err(|error| RecoveryError::Log(quire_log::LogError::Io(error.to_string())))
}

impl Drop for Replica {
    fn drop(&mut self) {
        self.shared.close(LostCause::ShuttingDown);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}
