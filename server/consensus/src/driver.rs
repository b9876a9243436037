//! Decides which thread drives the Raft member, and runs the replica thread.
//!
//! On an idle node the proposer commits inline, which saves a thread handoff of about 30 µs. Under
//! load, the replica thread takes everything queued and commits it with one sync (group commit).
//! Small peer messages are likewise processed on the receiving thread. Ticks and retries always run
//! on the replica thread.

use crate::member::{Member, MemberView, ReadyOutcome};
use crate::message::{Message, Transport};
use crate::options::ReplicaOptions;
use crate::proposal::{LostCause, Proposal, ProposalLost, QueuedProposal, Ticket, Waiter};
use crate::queue::ProposalQueue;
use crate::replica::{Observer, ReplicaContext};
use crate::timers::ReplicaTimers;
use crate::work_meter::{ObservedStep, WorkMeter};
use parking_lot::{Condvar, Mutex};
use quire_log::{LogIndex, StateMachine};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Delay before retrying after a failed apply or a full disk.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The input processed in one pass over the member.
#[derive(Default)]
struct DriverBatch {
    messages: VecDeque<(u64, Message)>,
    group: Vec<QueuedProposal>,
    ticks: u32,
    broadcasts_commit: bool,
}

/// Metrics that can be read without locking the member.
#[derive(Debug, Default)]
pub(crate) struct DriverCounters {
    pub(crate) entries: AtomicU64,
    pub(crate) groups: AtomicU64,
    pub(crate) inline_groups: AtomicU64,
    pub(crate) truncations: AtomicU64,
    /// The last log index; `committed` is the commit index.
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
    /// Wakes the replica thread, its only waiter.
    pub(crate) work: Condvar,
    idle: Condvar,
    /// Wakes the keepalive thread.
    pub(crate) keepalive_wakeup: Condvar,
    member: Mutex<Member>,
    pub(crate) meter: Arc<WorkMeter>,
    pub(crate) seen_step: Mutex<ObservedStep>,
    view: Mutex<MemberView>,
    /// Cached from the view, because it is read on every write.
    pub(crate) is_alone: AtomicBool,
    machine: Arc<dyn StateMachine>,
    pub(crate) transport: Arc<dyn Transport>,
    observer: Arc<dyn Observer>,
    pub(crate) counters: DriverCounters,
    /// Modified only while the queue is locked.
    epoch: AtomicU64,
    pub(crate) options: ReplicaOptions,
    tick_micros: AtomicU64,
    /// Moving average of the duration of batches that log effects, on any thread. Measuring only
    /// inline commits would freeze the average once they stop.
    average_batch_nanos: AtomicU64,
    has_capacity: AtomicBool,
    /// Whether the apply backlog is small enough for inline processing.
    has_small_backlog: AtomicBool,
    awaits_others: AtomicBool,
    wants_retry: AtomicBool,
    has_unsent_commit: AtomicBool,
    /// Whether the replica thread has a timer set for the commit broadcast. Modified only while the
    /// queue is locked.
    has_commit_timer: AtomicBool,
}

/// A proposal whose order in the log is fixed. [`Submitted::commit`] may commit inline, so it must
/// be called without holding any lock that other proposers need.
pub struct Submitted {
    state: Pending,
}

enum Pending {
    Inline(Arc<ReplicaShared>, Proposal),
    Queued(Ticket),
    Taken,
}

impl Submitted {
    /// Creates an inline submission. The proposer has exclusive use of the member and must commit.
    pub(crate) fn inline(shared: Arc<ReplicaShared>, proposal: Proposal) -> Submitted {
        Submitted { state: Pending::Inline(shared, proposal) }
    }

    pub(crate) fn queued(ticket: Ticket) -> Submitted {
        Submitted { state: Pending::Queued(ticket) }
    }

    /// Commits inline if the node was idle, and returns the ticket to wait on.
    pub fn commit(mut self) -> Ticket {
        match std::mem::replace(&mut self.state, Pending::Taken) {
            Pending::Inline(shared, proposal) => shared.commit_inline(proposal),
            Pending::Queued(ticket) => ticket,
            Pending::Taken => Ticket::done(Err(ProposalLost { cause: LostCause::Failed })),
        }
    }
}

impl Drop for Submitted {
    /// A submitted proposal is committed even if the proposer drops it.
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
            seen_step: Mutex::new(ObservedStep::none()),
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
            has_small_backlog: AtomicBool::new(true),
            awaits_others: AtomicBool::new(false),
            wants_retry: AtomicBool::new(false),
            has_unsent_commit: AtomicBool::new(false),
            has_commit_timer: AtomicBool::new(false),
        }
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Acquire)
    }

    pub(crate) fn view(&self) -> MemberView {
        self.view.lock().clone()
    }

    pub(crate) fn set_tick(&self, tick: Duration) {
        let micros = u64::try_from(tick.as_micros()).unwrap_or(u64::MAX);
        self.tick_micros.store(micros, Ordering::Relaxed);
        self.work.notify_one();
        self.keepalive_wakeup.notify_one();
    }

    pub(crate) fn tick(&self) -> Duration {
        Duration::from_micros(self.tick_micros.load(Ordering::Relaxed))
    }

    /// Calls the member directly and wakes the replica thread to execute the resulting work.
    pub(crate) fn call_and_wake<T>(&self, order: impl FnOnce(&mut Member) -> T) -> T {
        let answer = order(&mut self.member.lock());
        self.wake();
        answer
    }

    /// Calls the member directly, for operations that create no immediate work.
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

    /// Wakes the replica thread to process the queued messages.
    pub(crate) fn process_messages_async(&self) {
        if !self.queue.lock().is_busy() {
            self.work.notify_one();
        }
    }

    /// Processes the queued messages inline if the member is idle and they are cheap; otherwise
    /// leaves them to the replica thread.
    pub(crate) fn process_messages(&self) {
        let mut queue = self.queue.lock();
        // A thread that is driving the member checks the queue when it finishes.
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
            if self.run_batch(now) {
                self.wake();
            }
            // A commit may have ended the batching delay of queued proposals.
            batch = if carried_proposals { None } else { self.next_inline_batch() };
        }
        self.release();
    }

    /// Starts another batch if queued proposals are ready to be committed inline.
    fn next_inline_batch(&self) -> Option<DriverBatch> {
        let mut queue = self.queue.lock();
        let takes = !queue.waiting.is_empty() && self.batching_delay(&queue).is_none();
        (takes && queue.closed.is_none() && self.should_run_inline())
            .then(|| self.begin_batch(&mut queue))
    }

    /// How much longer what is proposed waits for what was proposed before it.
    pub(crate) fn batching_delay(&self, queue: &ProposalQueue) -> Option<Duration> {
        let waits = self.awaits_others.load(Ordering::Relaxed);
        waits.then(|| queue.replication_delay(Instant::now())).flatten()
    }

    /// Returns whether to process inline. That blocks the calling thread for one sync, so it pays
    /// only while syncs are fast.
    pub(crate) fn should_run_inline(&self) -> bool {
        let usual = Duration::from_nanos(self.average_batch_nanos.load(Ordering::Relaxed));
        usual <= self.options.inline_sync_max
            && self.has_small_backlog.load(Ordering::Relaxed)
            && self.has_capacity.load(Ordering::Relaxed)
            && !self.wants_retry.load(Ordering::Relaxed)
    }

    /// Commits a proposal on the proposer's thread.
    fn commit_inline(&self, proposal: Proposal) -> Ticket {
        let (waiter, ticket) = Waiter::pair();
        let started = Instant::now();
        let mut member = self.member.lock();
        let mut ready = ReadyOutcome::default();
        member.propose(vec![QueuedProposal { proposal, waiter }], &mut ready);
        if self.process_ready(member, ready) {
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
    ) -> bool {
        let mut failed = Vec::new();
        let ready = loop {
            let guard = AbortOnPanic;
            let mut ready = member.process_ready(self.transport.as_ref());
            std::mem::forget(guard);
            ready.merge_earlier(&mut before);
            let Some(cause) = ready.lost.take() else { break ready };
            failed.extend(
                self.note(ProposalLost { cause }).into_iter().map(|queued| (queued, cause)),
            );
            before = ready;
        };
        let writable = member.is_writable();
        let rejection = member.refusal();
        self.has_capacity.store(member.has_room(), Ordering::Relaxed);
        self.has_small_backlog.store(member.has_small_backlog(), Ordering::Relaxed);
        self.awaits_others.store(member.awaits_others(), Ordering::Relaxed);
        self.wants_retry.store(member.wants_retry(), Ordering::Relaxed);
        self.has_unsent_commit.store(member.has_unsent_commit(), Ordering::Relaxed);
        self.counters.note(&member);
        if ready.changed || ready.progressed {
            *self.view.lock() = member.view().clone();
            self.is_alone.store(member.view().is_alone(), Ordering::Relaxed);
        }
        drop(member);
        let more = self.deliver(ready, writable, rejection);
        for (queued, cause) in failed {
            queued.waiter.answer(Err(ProposalLost { cause }));
        }
        more
    }

    fn deliver(&self, ready: ReadyOutcome, writable: bool, rejection: LostCause) -> bool {
        {
            let mut queue = self.queue.lock();
            queue.reject_unless(writable, rejection);
        }
        let (changed, progressed, more) = (ready.changed, ready.progressed, ready.more);
        // Notify the observer first, so that a waiter whose proposal was lost sees the new epoch
        // and the current leader.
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

    /// Ends exclusive use of the member and wakes the replica thread if work remains.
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
        self.work.notify_all();
        self.keepalive_wakeup.notify_all();
    }

    pub(crate) fn wait_until_idle(&self) {
        let mut queue = self.queue.lock();
        while !queue.is_idle() {
            self.idle.wait(&mut queue);
        }
    }

    /// Waits until all queued proposals have been passed to the member.
    pub(crate) fn drain_queue(&self) {
        self.wait_until_idle();
    }

    /// Main loop of the replica thread. Runs until the queue is closed.
    pub(crate) fn run(&self) {
        let mut timers = ReplicaTimers::default();
        let mut more = false;
        while let Some(batch) = self.next_batch(&mut timers, more) {
            more = self.run_batch(batch);
            self.release();
        }
        // In-flight entries are resolved after the next start or by the next leader.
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

    /// Waits for the next batch. Returns `None` at shutdown.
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
        DriverBatch { messages, group, ..DriverBatch::default() }
    }

    /// Fails all queued proposals at shutdown.
    fn fail_queued(&self, queue: &mut ProposalQueue) {
        for queued in queue.take_all() {
            queued.waiter.answer(Err(ProposalLost { cause: LostCause::ShuttingDown }));
        }
        self.idle.notify_all();
    }

    fn run_batch(&self, batch: DriverBatch) -> bool {
        let DriverBatch { messages, group, ticks, broadcasts_commit } = batch;
        let started = Instant::now();
        let mut member = self.member.lock();
        let groups = member.group_commits();
        let mut ready = ReadyOutcome::default();
        let guard = AbortOnPanic;
        // Process messages before ticks, so that a queued heartbeat prevents an election timeout.
        for (from, message) in messages {
            member.receive(from, message);
        }
        for _ in 0..ticks {
            member.tick(self.observer.wall_seconds());
        }
        if !group.is_empty() {
            member.propose(group, &mut ready);
        }
        if broadcasts_commit {
            member.broadcast_commit();
        }
        std::mem::forget(guard);
        let more = self.process_ready(member, ready);
        // Only batches that synced effects count towards the average.
        if self.counters.groups.load(Ordering::Relaxed) != groups {
            self.record_batch_duration(started);
        }
        more
    }

    /// Starts a new epoch after proposals were lost. Returns the queued proposals, which may depend
    /// on the lost ones and must fail too.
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
struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        tracing::error!(
            target: "REPL",
            id = 7_200_003,
            "The replication core panicked; aborting because its state is unknown"
        );
        std::process::abort();
    }
}
