//! Decides which thread drives the Raft member, and runs the replica thread.
//!
//! On an idle node the proposer commits inline, which saves a thread handoff of about 30 µs. Under
//! load, the replica thread takes everything queued and commits it with one sync (group commit).
//! Small peer messages are likewise processed on the receiving thread. Ticks and retries always run
//! on the replica thread.

use crate::alarms::Alarms;
use crate::member::{Member, MemberView, SettledWork};
use crate::message::{Message, Transport};
use crate::options::ReplicaOptions;
use crate::proposal::{Lost, LostCause, Proposal, Queued, Ticket, Waiter};
use crate::queue::ProposalQueue;
use crate::replica::{Observer, Surroundings};
use crate::work_meter::{SeenStep, WorkMeter};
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
struct Turn {
    messages: VecDeque<(u64, Message)>,
    group: Vec<Queued>,
    ticks: u32,
    tells_commit: bool,
}

/// Metrics that can be read without locking the member.
#[derive(Debug, Default)]
pub(crate) struct TurnCounters {
    pub(crate) entries: AtomicU64,
    pub(crate) groups: AtomicU64,
    pub(crate) inline_groups: AtomicU64,
    pub(crate) truncations: AtomicU64,
    /// The last log index; `committed` is the commit index.
    last: AtomicU64,
    committed: AtomicU64,
}

impl TurnCounters {
    fn of(member: &Member) -> TurnCounters {
        let counters = TurnCounters::default();
        counters.note(member);
        counters
    }

    fn note(&self, member: &Member) {
        let figures = [
            (&self.entries, member.committed_entries()),
            (&self.groups, member.group_commits()),
            (&self.truncations, member.truncations()),
            (&self.last, member.last().0),
            (&self.committed, member.committed().0),
        ];
        for (figure, now) in figures {
            figure.store(now, Ordering::Relaxed);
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
    pub(crate) pulse: Condvar,
    member: Mutex<Member>,
    pub(crate) meter: Arc<WorkMeter>,
    pub(crate) seen_step: Mutex<SeenStep>,
    view: Mutex<MemberView>,
    /// Cached from the view, because it is read on every write.
    pub(crate) is_alone: AtomicBool,
    machine: Arc<dyn StateMachine>,
    pub(crate) transport: Arc<dyn Transport>,
    observer: Arc<dyn Observer>,
    pub(crate) counters: TurnCounters,
    /// Modified only while the queue is locked.
    epoch: AtomicU64,
    pub(crate) options: ReplicaOptions,
    tick_micros: AtomicU64,
    /// Moving average of the duration of batches that log effects, on any thread. Measuring only
    /// inline commits would freeze the average once they stop.
    turn_nanos: AtomicU64,
    has_room: AtomicBool,
    /// Whether the apply backlog is small enough for inline processing.
    is_light: AtomicBool,
    awaits_others: AtomicBool,
    wants_retry: AtomicBool,
    has_commit_to_tell: AtomicBool,
    /// Whether the replica thread has a timer set for the commit broadcast. Modified only while the
    /// queue is locked.
    will_tell_commit: AtomicBool,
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
            Pending::Taken => Ticket::done(Err(Lost { cause: LostCause::Failed })),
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
        surroundings: Surroundings,
    ) -> ReplicaShared {
        let Surroundings { transport, observer } = surroundings;
        let refusing = (!member.is_writable()).then_some(LostCause::NotLeader);
        ReplicaShared {
            queue: Mutex::new(ProposalQueue::new(refusing)),
            work: Condvar::new(),
            idle: Condvar::new(),
            pulse: Condvar::new(),
            view: Mutex::new(member.view().clone()),
            is_alone: AtomicBool::new(member.view().is_alone()),
            meter: member.meter().clone(),
            seen_step: Mutex::new(SeenStep::none()),
            counters: TurnCounters::of(&member),
            member: Mutex::new(member),
            machine,
            transport,
            observer,
            epoch: AtomicU64::new(0),
            options,
            tick_micros: AtomicU64::new(0),
            turn_nanos: AtomicU64::new(0),
            has_room: AtomicBool::new(true),
            is_light: AtomicBool::new(true),
            awaits_others: AtomicBool::new(false),
            wants_retry: AtomicBool::new(false),
            has_commit_to_tell: AtomicBool::new(false),
            will_tell_commit: AtomicBool::new(false),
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
        self.pulse.notify_one();
    }

    pub(crate) fn tick(&self) -> Duration {
        Duration::from_micros(self.tick_micros.load(Ordering::Relaxed))
    }

    /// Calls the member directly and wakes the replica thread to execute the resulting work.
    pub(crate) fn direct<T>(&self, order: impl FnOnce(&mut Member) -> T) -> T {
        let answer = order(&mut self.member.lock());
        self.poke();
        answer
    }

    /// Calls the member directly, for operations that create no immediate work.
    pub(crate) fn ask<T>(&self, order: impl FnOnce(&mut Member) -> T) -> T {
        order(&mut self.member.lock())
    }

    fn poke(&self) {
        self.queue.lock().poked = true;
        self.work.notify_one();
    }

    pub(crate) fn receive(&self, from: u64, message: Message) {
        if let Message::Gossip(bytes) = &message {
            return self.observer.gossip(from, bytes);
        }
        let mut queue = self.queue.lock();
        let is_long = self.is_long_at_work(&queue);
        let answer = is_long.then(|| self.view().answer_at_work(from, &message)).flatten();
        if !(is_long && queue.has_heard(from, &message)) {
            queue.hear(from, message);
        }
        drop(queue);
        if let Some(answer) = answer {
            self.transport.send(from, answer);
        }
    }

    /// Wakes the replica thread to process the queued messages.
    pub(crate) fn attend_soon(&self) {
        if !self.queue.lock().is_busy() {
            self.work.notify_one();
        }
    }

    /// Processes the queued messages inline if the member is idle and they are cheap; otherwise
    /// leaves them to the replica thread.
    pub(crate) fn attend(&self) {
        let mut queue = self.queue.lock();
        // A thread that is driving the member checks the queue when it finishes.
        if queue.is_busy() || queue.messages.is_empty() || queue.closed.is_some() {
            return;
        }
        if !queue.messages_are_brief() || !self.inline_pays() {
            self.work.notify_one();
            return;
        }
        let mut turn = Some(self.begin_turn(&mut queue));
        drop(queue);
        while let Some(now) = turn {
            let carried_proposals = !now.group.is_empty();
            if self.take_turn(now) {
                self.poke();
            }
            // A commit may have ended the batching delay of queued proposals.
            turn = if carried_proposals { None } else { self.turn_for_gathered() };
        }
        self.release();
    }

    /// Starts another batch if queued proposals are ready to be committed inline.
    fn turn_for_gathered(&self) -> Option<Turn> {
        let mut queue = self.queue.lock();
        let takes = !queue.waiting.is_empty() && self.gathers_for(&queue).is_none();
        (takes && queue.closed.is_none() && self.inline_pays()).then(|| self.begin_turn(&mut queue))
    }

    /// How much longer what is proposed waits for what was proposed before it.
    pub(crate) fn gathers_for(&self, queue: &ProposalQueue) -> Option<Duration> {
        let waits = self.awaits_others.load(Ordering::Relaxed);
        waits.then(|| queue.gathers_for(Instant::now())).flatten()
    }

    /// Returns whether to process inline. That blocks the calling thread for one sync, so it pays
    /// only while syncs are fast.
    pub(crate) fn inline_pays(&self) -> bool {
        let usual = Duration::from_nanos(self.turn_nanos.load(Ordering::Relaxed));
        usual <= self.options.inline_sync_max
            && self.is_light.load(Ordering::Relaxed)
            && self.has_room.load(Ordering::Relaxed)
            && !self.wants_retry.load(Ordering::Relaxed)
    }

    /// Commits a proposal on the proposer's thread.
    fn commit_inline(&self, proposal: Proposal) -> Ticket {
        let (waiter, ticket) = Waiter::pair();
        let started = Instant::now();
        let mut member = self.member.lock();
        let mut settled = SettledWork::default();
        member.propose(vec![Queued { proposal, waiter }], &mut settled);
        if self.settle(member, settled) {
            self.poke();
        }
        self.counters.inline_groups.fetch_add(1, Ordering::Relaxed);
        self.note_turn(started);
        self.release();
        ticket.at_once()
    }

    fn note_turn(&self, started: Instant) {
        let taken = u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX);
        let usual = self.turn_nanos.load(Ordering::Relaxed);
        self.turn_nanos.store(usual / 8 * 7 + taken / 8, Ordering::Relaxed);
    }

    /// Executes the member's pending work, publishes its status and answers waiters. Returns
    /// whether more work is pending.
    fn settle(
        &self,
        mut member: parking_lot::MutexGuard<'_, Member>,
        mut before: SettledWork,
    ) -> bool {
        let mut behind = Vec::new();
        let settled = loop {
            let guard = EndsTheProcess;
            let mut settled = member.settle(self.transport.as_ref());
            std::mem::forget(guard);
            settled.follow(&mut before);
            let Some(cause) = settled.lost.take() else { break settled };
            behind.extend(self.note(Lost { cause }).into_iter().map(|queued| (queued, cause)));
            before = settled;
        };
        let writable = member.is_writable();
        let refusal = member.refusal();
        self.has_room.store(member.has_room(), Ordering::Relaxed);
        self.is_light.store(member.is_light(), Ordering::Relaxed);
        self.awaits_others.store(member.awaits_others(), Ordering::Relaxed);
        self.wants_retry.store(member.wants_retry(), Ordering::Relaxed);
        self.has_commit_to_tell.store(member.has_commit_to_tell(), Ordering::Relaxed);
        self.counters.note(&member);
        if settled.changed || settled.progressed {
            *self.view.lock() = member.view().clone();
            self.is_alone.store(member.view().is_alone(), Ordering::Relaxed);
        }
        drop(member);
        let more = self.deliver(settled, writable, refusal);
        for (queued, cause) in behind {
            queued.waiter.answer(Err(Lost { cause }));
        }
        more
    }

    fn deliver(&self, settled: SettledWork, writable: bool, refusal: LostCause) -> bool {
        {
            let mut queue = self.queue.lock();
            queue.refuse_unless(writable, refusal);
        }
        let (changed, progressed, more) = (settled.changed, settled.progressed, settled.more);
        // Notify the observer first, so that a waiter whose proposal was lost sees the new epoch
        // and the current leader.
        if changed {
            self.observer.changed();
        }
        settled.answer();
        if progressed {
            self.observer.progressed();
        }
        more
    }

    pub(crate) fn refresh_refusal(&self) {
        let writable = self.member.lock().is_writable();
        self.queue.lock().refuse_unless(writable, LostCause::NotLeader);
    }

    /// Ends exclusive use of the member and wakes the replica thread if work remains.
    fn release(&self) {
        let mut queue = self.queue.lock();
        queue.busy_since = None;
        let untold = self.has_commit_to_tell.load(Ordering::Relaxed)
            && !self.will_tell_commit.load(Ordering::Relaxed);
        let gathers = queue.will_be_taken && self.gathers_for(&queue).is_some();
        let proposals = !queue.waiting.is_empty() && !gathers;
        let more = proposals || !queue.messages.is_empty() || queue.poked || untold;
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
        self.pulse.notify_all();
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
        let mut alarms = Alarms::default();
        let mut more = false;
        while let Some(turn) = self.next_turn(&mut alarms, more) {
            more = self.take_turn(turn);
            self.release();
        }
        // In-flight entries are resolved after the next start or by the next leader.
        let mut settled = SettledWork::default();
        self.member.lock().give_up(&mut settled);
        if settled.has_answers() {
            let lost = Lost { cause: LostCause::ShuttingDown };
            for queued in self.note(lost) {
                queued.waiter.answer(Err(lost));
            }
        }
        settled.answer();
    }

    /// Waits for the next batch. Returns `None` at shutdown.
    fn next_turn(&self, alarms: &mut Alarms, more: bool) -> Option<Turn> {
        let waiting_since = Instant::now();
        let mut queue = self.queue.lock();
        loop {
            let tick = self.tick();
            let ticks = alarms.ticks_due(tick);
            let untold = self.has_commit_to_tell.load(Ordering::Relaxed);
            let tells_commit = alarms.commit_is_due(untold);
            let retry = self.wants_retry.load(Ordering::Relaxed);
            let retry_due = retry && waiting_since.elapsed() >= RETRY_PAUSE;
            let has_room = self.has_room.load(Ordering::Relaxed);
            let gathers = self.gathers_for(&queue).filter(|_| !queue.waiting.is_empty());
            let proposals = has_room && !queue.waiting.is_empty() && gathers.is_none();
            let due = proposals
                || !queue.messages.is_empty()
                || queue.poked
                || ticks > 0
                || tells_commit
                || retry_due
                || more;
            if !queue.is_busy() && due {
                alarms.ticked(tick, ticks);
                let turn = self.begin_turn(&mut queue);
                return Some(Turn { ticks, tells_commit, ..turn });
            }
            if queue.closed.is_some() && !queue.is_busy() && (queue.waiting.is_empty() || !has_room)
            {
                self.give_up_waiting(&mut queue);
                return None;
            }
            self.will_tell_commit.store(untold, Ordering::Relaxed);
            let wait = alarms.until_next(tick);
            let wait = if retry { wait.min(RETRY_PAUSE) } else { wait };
            let wait = gathers.map_or(wait, |left| wait.min(left));
            queue.will_be_taken = gathers.is_some();
            self.work.wait_for(&mut queue, wait);
            queue.will_be_taken = false;
        }
    }

    fn begin_turn(&self, queue: &mut ProposalQueue) -> Turn {
        queue.begin();
        queue.poked = false;
        let messages = std::mem::take(&mut queue.messages);
        let takes = self.has_room.load(Ordering::Relaxed) && self.gathers_for(queue).is_none();
        let group = match takes && !queue.waiting.is_empty() {
            true => {
                queue.note_taken();
                queue.take_group(self.options.group_bytes_max)
            }
            false => Vec::new(),
        };
        Turn { messages, group, ..Turn::default() }
    }

    /// Fails all queued proposals at shutdown.
    fn give_up_waiting(&self, queue: &mut ProposalQueue) {
        for queued in queue.take_all() {
            queued.waiter.answer(Err(Lost { cause: LostCause::ShuttingDown }));
        }
        self.idle.notify_all();
    }

    fn take_turn(&self, turn: Turn) -> bool {
        let Turn { messages, group, ticks, tells_commit } = turn;
        let started = Instant::now();
        let mut member = self.member.lock();
        let groups = member.group_commits();
        let mut settled = SettledWork::default();
        let guard = EndsTheProcess;
        // Process messages before ticks, so that a queued heartbeat prevents an election timeout.
        for (from, message) in messages {
            member.receive(from, message);
        }
        for _ in 0..ticks {
            member.tick(self.observer.wall_seconds());
        }
        if !group.is_empty() {
            member.propose(group, &mut settled);
        }
        if tells_commit {
            member.tell_commit();
        }
        std::mem::forget(guard);
        let more = self.settle(member, settled);
        // Only batches that synced effects count towards the average.
        if self.counters.groups.load(Ordering::Relaxed) != groups {
            self.note_turn(started);
        }
        more
    }

    /// Starts a new epoch after proposals were lost. Returns the queued proposals, which may depend
    /// on the lost ones and must fail too.
    fn note(&self, lost: Lost) -> VecDeque<Queued> {
        let mut queue = self.queue.lock();
        self.epoch.fetch_add(1, Ordering::AcqRel);
        if lost.cause == LostCause::Failed {
            queue.closed.get_or_insert(LostCause::Failed);
        }
        let behind = queue.take_all();
        drop(queue);
        self.machine.lost();
        behind
    }
}

/// Aborts the process if the member panics, because its state is then unknown and nothing may be
/// acknowledged.
struct EndsTheProcess;

impl Drop for EndsTheProcess {
    fn drop(&mut self) {
        tracing::error!(
            target: "REPL",
            id = 7_200_003,
            "The replication core panicked; aborting because its state is unknown"
        );
        std::process::abort();
    }
}
