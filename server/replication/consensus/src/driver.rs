//! Decides which thread runs the Raft member, and contains the main loop of the replica thread.
//!
//! On an idle node, the thread that proposes a write commits it itself ("inline"), which saves a
//! thread handoff of about 30 µs. Under load, the replica thread takes all queued proposals and
//! commits them with one disk sync (group commit). Small messages from peers are also processed
//! inline, on the receiving thread. Timer ticks, retries and the application of expensive entries
//! always run on the replica thread.

use crate::member::{Member, MemberView, ReadyOutcome, Runner};
use crate::message::{Message, Transport};
use crate::options::ReplicaOptions;
use crate::proposal::{LostCause, Proposal, ProposalLost, QueuedProposal, Ticket, Waiter};
use crate::queue::ProposalQueue;
use crate::raft_core::Candidacy;
use crate::replica::{Observer, ReplicaContext};
use crate::timers::ReplicaTimers;
use crate::watchdog::{ClientProbe, Stall};
use crate::work_meter::WorkMeter;
use parking_lot::{Condvar, Mutex};
use quire_allocator::unattributed;
use quire_log::{FatalKind, LogIndex, PrefetchJob, StateMachine};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SendError, Sender};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// Delay before retrying after a failed apply or a full disk.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The messages, proposals and timer ticks that are passed to the Raft member in one batch.
#[derive(Default)]
struct DriverBatch {
    messages: VecDeque<(u64, Message)>,
    group: Vec<QueuedProposal>,
    reads: Vec<Waiter>,
    ticks: u32,
    broadcasts_commit: bool,
}

/// The latest election settings, which the member adopts before its next tick.
#[derive(Default)]
pub(crate) struct CandidacyUpdate {
    pub(crate) version: u64,
    pub(crate) candidacy: Candidacy,
}

/// Metrics that can be read without locking the member.
#[derive(Debug, Default)]
pub(crate) struct DriverCounters {
    pub(crate) entries: AtomicU64,
    pub(crate) groups: AtomicU64,
    pub(crate) inline_groups: AtomicU64,
    pub(crate) truncations: AtomicU64,
    /// The index of the last Raft log entry.
    last: AtomicU64,
    committed: AtomicU64,
}

impl DriverCounters {
    fn of(member: &Member) -> DriverCounters {
        let counters = DriverCounters::default();
        counters.note(member);
        counters
    }

    fn note(&self, member: &Member) {
        let metrics = [
            (&self.entries, member.committed_entries()),
            (&self.groups, member.group_commits()),
            (&self.truncations, member.truncations()),
            (&self.last, member.last().0),
            (&self.committed, member.committed().0),
        ];
        for (metric, now) in metrics {
            metric.store(now, Ordering::Relaxed);
        }
    }

    pub(crate) fn log_position(&self) -> (LogIndex, LogIndex) {
        // Load the commit index first, so that it never exceeds the reported last index.
        let committed = self.committed.load(Ordering::Relaxed);
        let last = self.last.load(Ordering::Relaxed);
        (LogIndex(last.max(committed)), LogIndex(committed))
    }
}

pub(crate) struct ReplicaShared {
    pub(crate) queue: Mutex<ProposalQueue>,
    pub(crate) work: Condvar,
    idle: Condvar,
    pub(crate) keepalive_wakeup: Condvar,
    member: Mutex<Member>,
    pub(crate) meter: Arc<WorkMeter>,
    pub(crate) client_probe: OnceLock<Box<dyn ClientProbe>>,
    /// The watchdog's latest result. No other lock is acquired while this one is held.
    pub(crate) stall: Mutex<Option<Stall>>,
    pub(crate) apply_failure: Mutex<Option<FatalKind>>,
    pub(crate) candidacy: Mutex<CandidacyUpdate>,
    view: Mutex<MemberView>,
    /// True if the replica set has only this member. Cached here because every write reads it.
    pub(crate) is_alone: AtomicBool,
    machine: Arc<dyn StateMachine>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) observer: Arc<dyn Observer>,
    pub(crate) counters: DriverCounters,
    /// The epoch: a counter that is incremented whenever uncommitted proposals are lost, for
    /// example on a step-down. It changes only while the proposal queue is locked.
    epoch: AtomicU64,
    pub(crate) options: ReplicaOptions,
    tick_micros: AtomicU64,
    /// Moving average of the log sync time. Proposing threads commit their own writes only while it
    /// is low. The replica thread updates it too, so that it falls again after slow syncs.
    average_batch_nanos: AtomicU64,
    has_capacity: AtomicBool,
    /// True if the last batch left committed entries for the replica thread to apply.
    has_backlog: AtomicBool,
    awaits_others: AtomicBool,
    wants_retry: AtomicBool,
    has_unsent_commit: AtomicBool,
    /// True if the replica thread has set a timer to send the commit index to the followers.
    /// Modified only while the proposal queue is locked.
    has_commit_timer: AtomicBool,
    /// The prefetch thread's queue. `None` during startup and shutdown.
    pub(crate) prefetches: Mutex<Option<Sender<PrefetchJob>>>,
}

/// A proposal that has been given its position in the log order. [`Submitted::commit`] may sync the
/// log on the calling thread, so do not hold a lock that other proposers need when calling it.
pub struct Submitted {
    state: Pending,
}

enum Pending {
    Inline(Arc<ReplicaShared>, Proposal),
    Queued(Ticket),
    Taken,
}

impl Submitted {
    /// Creates a submission that the proposing thread commits itself. That thread has exclusive use
    /// of the Raft member until it commits.
    pub(crate) fn inline(shared: Arc<ReplicaShared>, proposal: Proposal) -> Submitted {
        Submitted { state: Pending::Inline(shared, proposal) }
    }

    pub(crate) fn queued(ticket: Ticket) -> Submitted {
        Submitted { state: Pending::Queued(ticket) }
    }

    /// Returns whether the proposing thread must commit the proposal. No other proposal commits
    /// until it does.
    pub fn is_inline(&self) -> bool {
        matches!(self.state, Pending::Inline(..))
    }

    /// Returns a handle for awaiting the outcome. If Raft was idle at submission, first commits the
    /// proposal on the calling thread.
    pub fn commit(mut self) -> Ticket {
        match std::mem::replace(&mut self.state, Pending::Taken) {
            Pending::Inline(shared, proposal) => shared.commit_inline(proposal),
            Pending::Queued(ticket) => ticket,
            Pending::Taken => Ticket::done(Err(ProposalLost { cause: LostCause::Failed })),
        }
    }
}

impl Drop for Submitted {
    /// Commits the proposal even if the caller does not wait for the result.
    fn drop(&mut self) {
        if let Pending::Inline(shared, proposal) =
            std::mem::replace(&mut self.state, Pending::Taken)
        {
            drop(shared.commit_inline(proposal));
        }
    }
}

impl ReplicaShared {
    pub(crate) fn new(
        member: Member,
        machine: Arc<dyn StateMachine>,
        options: ReplicaOptions,
        surroundings: ReplicaContext,
    ) -> ReplicaShared {
        let ReplicaContext { transport, observer } = surroundings;
        let rejecting = (!member.is_writable()).then_some(LostCause::NotLeader);
        ReplicaShared {
            queue: Mutex::new(ProposalQueue::new(rejecting)),
            work: Condvar::new(),
            idle: Condvar::new(),
            keepalive_wakeup: Condvar::new(),
            view: Mutex::new(member.view().clone()),
            is_alone: AtomicBool::new(member.view().is_alone()),
            meter: member.meter().clone(),
            client_probe: OnceLock::new(),
            stall: Mutex::new(None),
            apply_failure: Mutex::new(None),
            candidacy: Mutex::default(),
            counters: DriverCounters::of(&member),
            member: Mutex::new(member),
            machine,
            transport,
            observer,
            epoch: AtomicU64::new(0),
            options,
            tick_micros: AtomicU64::new(0),
            average_batch_nanos: AtomicU64::new(0),
            has_capacity: AtomicBool::new(true),
            has_backlog: AtomicBool::new(false),
            awaits_others: AtomicBool::new(false),
            wants_retry: AtomicBool::new(false),
            has_unsent_commit: AtomicBool::new(false),
            has_commit_timer: AtomicBool::new(false),
            prefetches: Mutex::new(None),
        }
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Acquire)
    }

    pub(crate) fn view(&self) -> MemberView {
        let mut view = self.view.lock().clone();

        // A member that is blocked in a storage operation cannot publish its own stall.
        if self.stall().is_some() && !view.membership.is_only_voter(view.node) {
            view.stalled = true;
            view.writable = false;
        }
        view
    }

    pub(crate) fn stall(&self) -> Option<Stall> {
        *self.stall.lock()
    }

    pub(crate) fn set_tick(&self, tick: Duration) {
        let micros = u64::try_from(tick.as_micros()).unwrap_or(u64::MAX);

        // The threads read the tick under this lock before they sleep, so they cannot miss the notification.
        let _queue = self.queue.lock();
        self.tick_micros.store(micros, Ordering::Relaxed);
        self.work.notify_one();
        self.keepalive_wakeup.notify_one();
    }

    pub(crate) fn tick(&self) -> Duration {
        Duration::from_micros(self.tick_micros.load(Ordering::Relaxed))
    }

    /// Runs a closure on the locked Raft member, and wakes the replica thread to do the resulting
    /// work.
    pub(crate) fn call_and_wake<T>(&self, order: impl FnOnce(&mut Member) -> T) -> T {
        let answer = order(&mut self.member.lock());
        self.wake();
        answer
    }

    /// Runs a closure on the locked Raft member without waking the replica thread. For operations
    /// that create no immediate work.
    pub(crate) fn with_member<T>(&self, order: impl FnOnce(&mut Member) -> T) -> T {
        order(&mut self.member.lock())
    }

    fn wake(&self) {
        self.queue.lock().has_pending_work = true;
        self.work.notify_one();
    }

    pub(crate) fn receive(&self, from: u64, message: Message) {
        if let Message::Gossip(bytes) = &message {
            return self.observer.gossip(from, bytes);
        }
        let mut queue = self.queue.lock();
        let is_long = self.is_busy_with_progress(&queue);
        let answer = is_long.then(|| self.view().keepalive_response(from, &message)).flatten();
        if !(is_long && queue.has_duplicate_heartbeat(from, &message)) {
            queue.push_message(from, message);
        }
        drop(queue);
        if let Some(answer) = answer {
            self.transport.send(from, answer);
        }
    }

    pub(crate) fn process_messages_async(&self) {
        if !self.queue.lock().is_busy() {
            self.work.notify_one();
        }
    }

    /// Processes the queued peer messages on the calling thread if the Raft member is idle and the
    /// messages are cheap. Otherwise leaves them to the replica thread.
    pub(crate) fn process_messages(&self) {
        let mut queue = self.queue.lock();
        // If another thread is running the Raft member, it will check the queue when it finishes.
        if queue.is_busy() || queue.messages.is_empty() || queue.closed.is_some() {
            return;
        }
        if !queue.messages_are_cheap() || !self.should_run_inline() {
            self.work.notify_one();
            return;
        }
        let mut batch = Some(self.begin_batch(&mut queue));
        drop(queue);
        while let Some(now) = batch {
            let carried_proposals = !now.group.is_empty();
            if self.run_batch(now, Runner::Inline) {
                self.wake();
            }
            // The messages may have advanced the commit index and unblocked queued proposals.
            batch = if carried_proposals { None } else { self.next_inline_batch() };
        }
        self.release();
    }

    /// Starts another batch on the calling thread, if proposals are ready and inline processing is
    /// allowed.
    fn next_inline_batch(&self) -> Option<DriverBatch> {
        let mut queue = self.queue.lock();
        let takes = !queue.waiting.is_empty() && self.batching_delay(&queue).is_none();
        (takes && queue.closed.is_none() && self.should_run_inline())
            .then(|| self.begin_batch(&mut queue))
    }

    /// Returns how much longer queued proposals should wait to form a batch.
    pub(crate) fn batching_delay(&self, queue: &ProposalQueue) -> Option<Duration> {
        match self.awaits_others.load(Ordering::Relaxed) {
            true => queue.replication_delay(Instant::now()),
            false => queue.commit_delay(Instant::now),
        }
    }

    /// Returns whether the calling thread should drive the Raft state machine itself instead of
    /// waking the replica thread. This blocks the caller for one disk sync, so it is worthwhile
    /// only while syncs are fast.
    pub(crate) fn should_run_inline(&self) -> bool {
        let usual = Duration::from_nanos(self.average_batch_nanos.load(Ordering::Relaxed));
        usual <= self.options.inline_sync_max
            && !self.has_backlog.load(Ordering::Relaxed)
            && self.has_capacity.load(Ordering::Relaxed)
            && !self.wants_retry.load(Ordering::Relaxed)
    }

    /// Commits a proposal on the proposer's thread. This work belongs to the member, so the memory
    /// limit must neither charge it to the proposer nor abort it.
    fn commit_inline(&self, proposal: Proposal) -> Ticket {
        unattributed(|| self.propose_and_process(proposal))
    }

    fn propose_and_process(&self, proposal: Proposal) -> Ticket {
        let (waiter, ticket) = Waiter::pair();
        let started = Instant::now();
        let mut member = self.member.lock();
        let mut ready = ReadyOutcome::default();
        member.propose(vec![QueuedProposal { proposal, waiter }], &mut ready);
        if self.process_ready(member, ready, Runner::Inline) {
            self.wake();
        }
        self.counters.inline_groups.fetch_add(1, Ordering::Relaxed);
        self.record_batch_duration(started);
        self.release();
        ticket.resolve_if_ready()
    }

    fn record_batch_duration(&self, started: Instant) {
        let taken = u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX);
        let usual = self.average_batch_nanos.load(Ordering::Relaxed);
        self.average_batch_nanos.store(usual / 8 * 7 + taken / 8, Ordering::Relaxed);
    }

    /// Executes the member's pending work, publishes its status and answers waiters. Returns
    /// whether more work is pending.
    fn process_ready(
        &self,
        mut member: parking_lot::MutexGuard<'_, Member>,
        mut before: ReadyOutcome,
        runner: Runner,
    ) -> bool {
        let mut failed = Vec::new();
        let mut ready = loop {
            let guard = AbortOnPanic;
            let mut ready = member.process_ready_on(runner, self.transport.as_ref());
            std::mem::forget(guard);
            ready.merge_earlier(&mut before);
            let Some(cause) = ready.lost.take() else { break ready };
            failed.extend(
                self.note(ProposalLost { cause }).into_iter().map(|queued| (queued, cause)),
            );
            before = ready;
        };
        let writable = member.is_writable();
        let rejection = member.rejection_cause();
        self.has_capacity.store(member.has_capacity(), Ordering::Relaxed);
        self.has_backlog.store(ready.more, Ordering::Relaxed);
        self.awaits_others.store(member.awaits_others(), Ordering::Relaxed);
        self.wants_retry.store(member.wants_retry(), Ordering::Relaxed);
        self.has_unsent_commit.store(member.has_unsent_commit(), Ordering::Relaxed);
        self.counters.note(&member);
        self.publish_apply_failure(member.apply_failure());
        self.meter.set_blocked_entry(member.blocked_entry());
        if ready.changed || ready.progressed {
            *self.view.lock() = member.view().clone();
            self.is_alone.store(member.view().is_alone(), Ordering::Relaxed);
        }
        drop(member);
        let prefetch = ready.prefetch.take();
        let more = self.deliver(ready, writable, rejection);
        for (queued, cause) in failed {
            queued.waiter.answer(Err(ProposalLost { cause }));
        }
        prefetch.is_some_and(|job| self.prefetch(job)) || more
    }

    fn publish_apply_failure(&self, failure: Option<FatalKind>) {
        let previous = std::mem::replace(&mut *self.apply_failure.lock(), failure);
        if previous.is_none() && failure.is_some() {
            self.machine.notify_proposals_lost();
        }
    }

    /// Passes a job to the prefetch thread, or runs it here if that thread is not running. Returns
    /// whether the job has finished.
    fn prefetch(&self, job: PrefetchJob) -> bool {
        let sent = match &*self.prefetches.lock() {
            Some(prefetches) => prefetches.send(job),
            None => Err(SendError(job)),
        };
        let Err(SendError(job)) = sent else { return false };
        job();
        self.with_member(Member::prefetched);
        true
    }

    /// Main loop of the prefetch thread. Runs until the replica is closed.
    pub(crate) fn run_prefetches(&self, jobs: Receiver<PrefetchJob>) {
        for job in jobs {
            job();
            self.call_and_wake(Member::prefetched);
        }
    }

    fn deliver(&self, ready: ReadyOutcome, writable: bool, rejection: LostCause) -> bool {
        {
            let mut queue = self.queue.lock();
            queue.reject_unless(writable, rejection);
        }
        let (changed, progressed, more) = (ready.changed, ready.progressed, ready.more);
        // Publish the status change before replying to pending writes. A caller whose write was
        // lost must already see the new leader and the updated count of lost proposals.
        if changed {
            self.observer.changed();
        }
        ready.answer();
        if progressed {
            self.observer.progressed();
        }
        more
    }

    pub(crate) fn refresh_rejection(&self) {
        let writable = self.member.lock().is_writable();
        self.queue.lock().reject_unless(writable, LostCause::NotLeader);
    }

    /// Releases the Raft member and wakes the replica thread if work remains.
    fn release(&self) {
        let mut queue = self.queue.lock();
        queue.busy_since = None;
        let unsent_commit = self.has_unsent_commit.load(Ordering::Relaxed)
            && !self.has_commit_timer.load(Ordering::Relaxed);
        let gathers = queue.has_batch_timer && self.batching_delay(&queue).is_some();
        let proposals = !queue.waiting.is_empty() && !gathers;
        let more =
            proposals || !queue.messages.is_empty() || queue.has_pending_work || unsent_commit;
        let closed = queue.closed.is_some();
        let idle = queue.is_idle();
        drop(queue);
        if more || closed || self.wants_retry.load(Ordering::Relaxed) {
            self.work.notify_one();
        }
        if idle {
            self.idle.notify_all();
        }
    }

    /// Permanently rejects new proposals and wakes the threads so that they exit.
    pub(crate) fn close(&self, cause: LostCause) {
        self.queue.lock().closed.get_or_insert(cause);
        *self.prefetches.lock() = None;
        self.work.notify_all();
        self.keepalive_wakeup.notify_all();
    }

    pub(crate) fn wait_until_idle(&self) {
        let mut queue = self.queue.lock();
        while !queue.is_idle() {
            self.idle.wait(&mut queue);
        }
    }

    pub(crate) fn drain_queue(&self) {
        self.wait_until_idle();
    }

    /// Applies the committed entries that a crash removed from the state machine. Until then the
    /// server must not serve clients: it would authenticate them against an old set of users.
    pub(crate) fn replay(&self) {
        while self.process_ready(self.member.lock(), ReadyOutcome::default(), Runner::Dedicated) {}
    }

    /// Main loop of the replica thread. Runs until the queue is closed.
    pub(crate) fn run(&self) {
        let mut timers = ReplicaTimers::default();
        let mut more = false;
        while let Some(batch) = self.next_batch(&mut timers, more) {
            more = self.run_batch(batch, Runner::Dedicated);
            self.release();
        }
        // Abort the proposals still in flight. Whether they commit is decided after a restart or by
        // the next leader.
        let mut ready = ReadyOutcome::default();
        self.member.lock().abort_in_flight(&mut ready);
        if ready.has_answers() {
            let lost = ProposalLost { cause: LostCause::ShuttingDown };
            for queued in self.note(lost) {
                queued.waiter.answer(Err(lost));
            }
        }
        ready.answer();
    }

    fn next_batch(&self, timers: &mut ReplicaTimers, more: bool) -> Option<DriverBatch> {
        let waiting_since = Instant::now();
        let mut queue = self.queue.lock();
        loop {
            let tick = self.tick();
            let ticks = timers.ticks_due(tick);
            let unsent_commit = self.has_unsent_commit.load(Ordering::Relaxed);
            let broadcasts_commit = timers.commit_is_due(unsent_commit);
            let retry = self.wants_retry.load(Ordering::Relaxed);
            let retry_due = retry && waiting_since.elapsed() >= RETRY_PAUSE;
            let has_capacity = self.has_capacity.load(Ordering::Relaxed);
            let gathers = self.batching_delay(&queue).filter(|_| !queue.waiting.is_empty());
            let proposals = has_capacity && !queue.waiting.is_empty() && gathers.is_none();
            let due = proposals
                || !queue.messages.is_empty()
                || queue.has_pending_work
                || ticks > 0
                || broadcasts_commit
                || retry_due
                || more;
            if !queue.is_busy() && due {
                timers.ticked(tick, ticks);
                let batch = self.begin_batch(&mut queue);
                return Some(DriverBatch { ticks, broadcasts_commit, ..batch });
            }
            if queue.closed.is_some()
                && !queue.is_busy()
                && (queue.waiting.is_empty() || !has_capacity)
            {
                self.fail_queued(&mut queue);
                return None;
            }
            self.has_commit_timer.store(unsent_commit, Ordering::Relaxed);
            let wait = timers.until_next(tick);
            let wait = if retry { wait.min(RETRY_PAUSE) } else { wait };
            let wait = gathers.map_or(wait, |left| wait.min(left));
            queue.has_batch_timer = gathers.is_some();
            self.work.wait_for(&mut queue, wait);
            queue.has_batch_timer = false;
        }
    }

    fn begin_batch(&self, queue: &mut ProposalQueue) -> DriverBatch {
        queue.begin();
        queue.has_pending_work = false;
        let messages = std::mem::take(&mut queue.messages);
        let takes =
            self.has_capacity.load(Ordering::Relaxed) && self.batching_delay(queue).is_none();
        let group = match takes && !queue.waiting.is_empty() {
            true => {
                queue.note_taken();
                queue.take_group(self.options.group_bytes_max)
            }
            false => Vec::new(),
        };
        let reads = std::mem::take(&mut queue.reads);
        DriverBatch { messages, group, reads, ..DriverBatch::default() }
    }

    fn fail_queued(&self, queue: &mut ProposalQueue) {
        for queued in queue.take_all() {
            queued.waiter.answer(Err(ProposalLost { cause: LostCause::ShuttingDown }));
        }
        self.idle.notify_all();
    }

    fn run_batch(&self, batch: DriverBatch, runner: Runner) -> bool {
        let DriverBatch { messages, group, reads, ticks, broadcasts_commit } = batch;
        let started = Instant::now();
        let mut member = self.member.lock();
        let groups = member.group_commits();
        let mut ready = ReadyOutcome::default();
        let guard = AbortOnPanic;

        member.set_stalled(self.stall().is_some());
        if ticks > 0 {
            member.set_candidacy(self.candidacy.lock().candidacy);
        }

        // Process messages before ticks, so that a queued heartbeat prevents an election timeout.
        for (from, message) in messages {
            member.receive(from, message);
        }
        for _ in 0..ticks {
            member.tick(self.observer.wall_seconds());
        }
        if !reads.is_empty() {
            member.shared_read_barrier(reads, &mut ready);
        }
        if !group.is_empty() {
            member.propose(group, &mut ready);
        }
        if broadcasts_commit {
            member.broadcast_commit();
        }
        std::mem::forget(guard);
        let more = self.process_ready(member, ready, runner);
        // Only batches that synced writes to the log count towards the average batch duration.
        if self.counters.groups.load(Ordering::Relaxed) != groups {
            self.record_batch_duration(started);
        }
        more
    }

    /// Records that uncommitted proposals were lost, by incrementing the epoch. Removes and returns
    /// the queued proposals, which must fail too because they may depend on the lost ones.
    fn note(&self, lost: ProposalLost) -> VecDeque<QueuedProposal> {
        let mut queue = self.queue.lock();
        self.epoch.fetch_add(1, Ordering::AcqRel);
        if lost.cause == LostCause::Failed {
            queue.closed.get_or_insert(LostCause::Failed);
        }
        let failed = queue.take_all();
        drop(queue);
        self.machine.notify_proposals_lost();
        failed
    }
}

/// Aborts the process if the member panics, because its state is then unknown and nothing may be
/// acknowledged.
pub(crate) struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        tracing::error!(
            target: "REPL",
            id = 7_200_003,
            "The Raft thread panicked; aborting the process because the replication state is \
             unknown"
        );
        std::process::abort();
    }
}
