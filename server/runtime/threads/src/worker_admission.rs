//! Admission control for Tokio's workers.
//!
//! Tokio runs tasks in order of arrival, so a request waits for one step of every task before it. A tenant
//! with many connections and steps of milliseconds could delay it for seconds. Each step is therefore
//! measured. While long steps take much time, the workers are *busy*, and a tenant that has used more than its
//! share of [`VirtualTime`] is *congested*: its requests wait here, and only one for each worker enters Tokio's
//! queue. Other tenants then wait for about one step, whatever code it runs. Congested tenants get equal parts
//! of the CPU time that the others leave.
//!
//! A step is one poll of a connection's task, so [`WorkerAdmission::run`] covers whatever wakes it. A connection
//! may also continue without waiting for anything, as with pipelined requests or an exhaust cursor. It therefore
//! calls [`WorkerAdmission::continue_for`] before each piece of work, which ends the step if necessary.
//!
//! A step is charged before its worker starts the next one: when it ends, or when it hands the worker to another
//! thread. Otherwise a burst of long computations would all start before the first of them was charged.
//!
//! Cancelling an operation is work too: its destructors free its memory and write its audit events. A task with a running
//! operation is therefore dropped only in a step, whether its client has left or the server closes the connection.
//!
//! Waiting for one step is too long if code that lacks a checkpoint makes it last most of a second, because a write
//! is woken several times. Such a step marks its tenant as *blocking*, and blocking tenants leave one worker free.
//!
//! An operation that the memory limit has cancelled frees its memory in its next step, so it gets the next turn. It
//! cannot overtake the tasks in Tokio's queue, so all tenants are congested while *memory is critical*.

use crate::compute_threads::{cpu_count, has_worker};
use crate::large_reads::release_retained_read;
use quire_execution::{PauseReason, SliceLength, run_in_slices, thread_cpu_time};
use quire_memory::unchecked_growth::set_has_worker;
use quire_memory::{FairPermit, FairSemaphore, PermitDuration, Tenant, VirtualTime};
use quire_request::client::{Client, HANG_UP_POLL};
use quire_request::step_priority::run_step;
use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::{Poll, ready};
use std::time::{Duration, Instant};
use tokio::task::{block_in_place, yield_now};
use tokio::time::timeout;

/// Shorter steps, such as point reads, do not make the workers busy, because admission would be much of their cost. Each
/// connection that repeats them can then delay other tenants by this long.
const LONG_STEP: Duration = Duration::from_micros(100);

/// No step of an ordinary login takes this long.
const EXPENSIVE_ANONYMOUS_STEP: Duration = Duration::from_millis(2);

/// Leaky bucket: a long step adds this multiple of its duration to a debt that drains in real time. The workers
/// therefore become busy if such steps together last for over a quarter of the time.
const DEBT_FACTOR: u32 = 4;
const BUSY_DEBT: Duration = Duration::from_millis(50);
const DEBT_MAX: Duration = Duration::from_secs(1);

/// How far a tenant can get ahead in virtual time.
const LEAD_MAX: Duration = Duration::from_millis(200);

/// A lead that makes a tenant congested, but leaves it first in line. Work that another queue schedules must not cause a
/// longer one, or the tenant's other requests would get no turn for as long as that work continues.
const FIRST_IN_LINE: Duration = Duration::from_micros(1);

/// A step that keeps its worker for this much CPU time makes its tenant blocking, for [`BLOCKING_PERIOD`].
const BLOCKING_STEP: Duration = Duration::from_millis(100);
const BLOCKING_PERIOD: Duration = Duration::from_secs(5);

/// Tenants that share a slot are blocking together.
const SLOTS: usize = 4096;

/// Admission to the workers that serve clients.
pub static WORKERS: LazyLock<WorkerAdmission> = LazyLock::new(|| WorkerAdmission::new(cpu_count()));

pub struct WorkerAdmission {
    workers: usize,
    virtual_time: Arc<VirtualTime>,
    turns: FairSemaphore,
    /// The workers that blocking tenants may occupy.
    blocking_turns: FairSemaphore,
    created: Instant,
    /// When the workers' debt will have drained, in microseconds since `created`.
    drained_at: AtomicU64,
    /// When each tenant stops being blocking, in the same unit.
    blocking_until: [AtomicU64; SLOTS],
    is_memory_critical: AtomicBool,
}

/// A simultaneous reading of the monotonic clock and the thread's CPU clock.
#[derive(Clone, Copy)]
struct ClockReading {
    wall: Instant,
    cpu: Duration,
}

/// The client left while its connection waited for a turn between operations; see [`Client::try_continue`].
#[derive(Debug)]
pub struct Abandoned;

/// The step that a worker is running.
#[derive(Clone, Copy)]
struct Step {
    started: Instant,
    /// The tenant whose congestion decided whether the current piece of work could start.
    tenant: Tenant,
    admission: Admission,
    /// The CPU time that has already been charged.
    charged: Duration,
    has_left_worker: bool,
}

/// Why a step was allowed to start, or to continue.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Admission {
    Uncongested,
    /// This congested tenant was given a turn.
    Turn(Tenant),
    /// The task was woken in a queue that tenants share, such as that for a CPU of the compute pool.
    SharedQueue,
}

thread_local! {
    static STEP: Cell<Option<Step>> = const { Cell::new(None) };

    /// The turn of a blocking tenant, which lasts until its step ends or leaves the worker.
    static BLOCKING_TURN: Cell<Option<FairPermit>> = const { Cell::new(None) };

    /// A reading from shortly before this thread's current step. Reusing it saves a system call for most steps.
    static LAST_READING: Cell<Option<ClockReading>> = const { Cell::new(None) };
}

fn refresh_reading(now: Instant) {
    if LAST_READING.get().is_none_or(|last| now - last.wall >= LONG_STEP) {
        LAST_READING.set(Some(ClockReading { wall: now, cpu: thread_cpu_time() }));
    }
}

/// Returns a lower bound on this thread's CPU time since the start of its current step.
fn cpu_time_since(started: Instant) -> Duration {
    let Some(reading) = LAST_READING.get() else { return Duration::ZERO };
    thread_cpu_time().saturating_sub(reading.cpu + (started - reading.wall))
}

/// Runs `work` while another thread takes over this thread's worker.
pub(crate) fn hand_off_worker<T>(work: impl FnOnce() -> T) -> T {
    WORKERS.charge_step();
    STEP.set(STEP.get().map(|step| Step { has_left_worker: true, ..step }));
    BLOCKING_TURN.set(None);
    release_retained_read();

    set_has_worker(false);
    let result = block_in_place(work);
    // Tokio gives the worker back if no other thread has taken it yet.
    set_has_worker(has_worker());
    result
}

/// Runs `work`, which has left the worker and is scheduled fairly, without counting it for the current step.
pub(crate) fn exclude_from_step<T>(work: impl FnOnce() -> T) -> T {
    let _suspended = SuspendedStep { step: STEP.take(), cpu_time: thread_cpu_time() };
    work()
}

/// Records that the compute pool schedules the rest of the current step.
pub(crate) fn note_cpu_permit() {
    STEP.set(STEP.get().map(|step| Step { admission: Admission::SharedQueue, ..step }));
}

/// Resumes the measurement of a step on drop, also if the excluded work is aborted.
struct SuspendedStep {
    step: Option<Step>,
    /// The thread's CPU time when the step was suspended.
    cpu_time: Duration,
}

impl Drop for SuspendedStep {
    fn drop(&mut self) {
        let excluded = thread_cpu_time().saturating_sub(self.cpu_time);
        LAST_READING
            .set(LAST_READING.get().map(|last| ClockReading { cpu: last.cpu + excluded, ..last }));
        STEP.set(self.step);
    }
}

/// Charges the uncharged part of the current step, and the rest of it, to `tenant`.
fn attribute_step(tenant: Tenant) {
    STEP.set(STEP.get().map(|step| Step { tenant, ..step }));
}

/// Returns the queue in which a client waits. Before authentication, only the address distinguishes a member or an
/// application from an attacker.
fn queue_of(client: &Client) -> Tenant {
    let tenant = client.last_tenant();
    match client.remote {
        Some(remote) if tenant.is_anonymous() => tenant.at_address(remote.ip()),
        _ => tenant,
    }
}

fn all_but_one(workers: usize) -> usize {
    workers.saturating_sub(1).max(1)
}

/// Waits for a permit, unless the client leaves and has no operation to cancel.
async fn wait_in(queue: &FairSemaphore, client: &Client) -> Result<FairPermit, Abandoned> {
    let mut queued = queue.acquire_for(client.last_tenant(), queue_of(client));
    let mut is_expedited = false;
    let mut granted = poll_fn(|cx| {
        if !is_expedited && client.has_cancelled_operation() {
            queued = queue.acquire(Tenant::CANCELLED);
            is_expedited = true;
        }
        Pin::new(&mut queued).poll(cx)
    });

    let permit = loop {
        match timeout(HANG_UP_POLL, &mut granted).await {
            Ok(permit) => break permit,
            Err(_) if client.try_continue() || client.has_running_operation() => {}
            Err(_) => return Err(Abandoned),
        }
    };

    // The worker polls its sockets and runs its other tasks first.
    yield_now().await;
    Ok(permit)
}

/// Ends the turn of a blocking tenant on drop, also if its step panics.
struct BlockingTurn;

impl BlockingTurn {
    fn begin(permit: FairPermit) -> BlockingTurn {
        BLOCKING_TURN.set(Some(permit));
        BlockingTurn
    }
}

impl Drop for BlockingTurn {
    fn drop(&mut self) {
        BLOCKING_TURN.set(None);
    }
}

impl WorkerAdmission {
    fn new(workers: usize) -> WorkerAdmission {
        let virtual_time = Arc::new(VirtualTime::default());
        WorkerAdmission {
            workers,
            turns: FairSemaphore::ordered_by(virtual_time.clone(), workers),
            virtual_time,
            blocking_turns: FairSemaphore::new(all_but_one(workers), PermitDuration::TimeSlice),
            created: Instant::now(),
            drained_at: AtomicU64::new(0),
            blocking_until: [const { AtomicU64::new(0) }; SLOTS],
            is_memory_critical: AtomicBool::new(false),
        }
    }

    /// Adds `count` turns, in place of those that have been granted to tasks on stalled workers.
    pub(crate) fn set_spare_turns(&self, count: usize) {
        self.turns.resize(self.workers + count);
        self.blocking_turns.resize(all_but_one(self.workers) + count);
    }

    /// Records whether the process is so near its memory limit that operations are cancelled.
    pub(crate) fn set_memory_critical(&self, is_critical: bool) {
        self.is_memory_critical.store(is_critical, Ordering::Relaxed);
    }

    /// Runs a connection's task. Each step is admitted for the client's tenant, which is charged its CPU time and memory.
    pub async fn run<F: Future>(
        &self,
        client: &Client,
        mut task: Pin<&mut F>,
    ) -> Result<F::Output, Abandoned> {
        let mut pause = PauseReason::Other;
        let mut turn = None;

        poll_fn(|cx| {
            let tenant = client.last_tenant();

            // Without admission control, any number of short steps can come between two turns. A waiting
            // task is polled regularly, and then leaves the queue.
            if turn.is_some() && !self.are_workers_busy() && !self.always_needs_turn(tenant) {
                turn = None;
            }
            if turn.is_none() && pause != PauseReason::SharedQueue && self.is_congested(tenant) {
                turn = Some(Box::pin(self.wait_for_turn(client)));
            }
            let _blocking_turn = match &mut turn {
                Some(waiting) => ready!(waiting.as_mut().poll(cx))?.map(BlockingTurn::begin),
                None => None,
            };
            let admission = match turn.take() {
                Some(_) => Admission::Turn(tenant),
                None if pause == PauseReason::SharedQueue => Admission::SharedQueue,
                None => Admission::Uncongested,
            };
            let has_priority =
                admission == Admission::SharedQueue || client.has_cancelled_operation();

            let mut outcome = Poll::Pending;
            self.measure(client, admission, || {
                let step = || outcome = run_step(has_priority, || task.as_mut().poll(cx));
                pause = client.memory.enter(|| run_in_slices(SliceLength::Short, step));
            });
            outcome.map(Ok)
        })
        .await
    }

    /// Makes `tenant` the client's tenant, and waits until a task in [`WorkerAdmission::run`] may do more work for it.
    pub async fn continue_for(&self, client: &Client, tenant: impl FnOnce() -> Tenant) {
        // End the step before choosing the tenant, because that charges the client and can classify it as expensive.
        if STEP.get().is_some_and(|step| step.started.elapsed() >= LONG_STEP) {
            yield_now().await;
        }

        let next_tenant = tenant();
        client.note_tenant(next_tenant);
        attribute_step(next_tenant);
        while self.needs_turn(client.last_tenant()) {
            yield_now().await;
        }
    }

    fn needs_turn(&self, tenant: Tenant) -> bool {
        STEP.get().is_some_and(|step| step.admission != Admission::Turn(tenant))
            && self.is_congested(tenant)
    }

    /// An ordinary turn ends before the step, which may wait for the disk or leave the worker. Returns the further
    /// permit that a blocking tenant holds during its step.
    async fn wait_for_turn(&self, client: &Client) -> Result<Option<FairPermit>, Abandoned> {
        drop(wait_in(&self.turns, client).await?);
        if !self.is_blocking(client.last_tenant()) {
            return Ok(None);
        }
        wait_in(&self.blocking_turns, client).await.map(Some)
    }

    /// Runs `step`, and charges the client's tenant.
    fn measure(&self, client: &Client, admission: Admission, step: impl FnOnce()) {
        let started = Instant::now();
        refresh_reading(started);
        set_has_worker(true);
        let tenant = client.last_tenant();
        STEP.set(Some(Step {
            started,
            tenant,
            admission,
            charged: Duration::ZERO,
            has_left_worker: false,
        }));
        step();
        release_retained_read();

        attribute_step(client.last_tenant());
        self.charge_step();

        let is_expensive = STEP.take().is_some_and(|step| step.charged >= EXPENSIVE_ANONYMOUS_STEP);
        if is_expensive && client.last_tenant().is_anonymous() {
            client.note_tenant(Tenant::ANONYMOUS_EXPENSIVE);
        }
    }

    /// Charges the rest of this thread's step to its tenant, if the workers are busy.
    fn charge_step(&self) {
        let Some(step) = STEP.get() else { return };

        // The CPU clock needs a system call. A short step has not been preempted, so its duration suffices.
        let elapsed = step.started.elapsed();
        let cpu_time = if elapsed < LONG_STEP { elapsed } else { cpu_time_since(step.started) };
        let uncharged = cpu_time.saturating_sub(step.charged);
        STEP.set(Some(Step { charged: step.charged + uncharged, ..step }));

        if cpu_time >= LONG_STEP {
            // A step delays its worker's other tasks also while it is preempted.
            self.add_debt(if step.has_left_worker { uncharged } else { elapsed });
        }

        if self.are_workers_busy() {
            let lead_max = match step.admission {
                Admission::Uncongested | Admission::Turn(_) => LEAD_MAX,
                Admission::SharedQueue => FIRST_IN_LINE,
            };
            self.virtual_time.charge(step.tenant, uncharged, lead_max);
        }

        if cpu_time >= BLOCKING_STEP && !step.has_left_worker {
            let until = self.created.elapsed() + BLOCKING_PERIOD;
            self.blocking_until[step.tenant.slot(SLOTS)]
                .store(until.as_micros() as u64, Ordering::Relaxed);
        }
    }

    /// Concurrent updates may lose a step, which does no harm.
    fn add_debt(&self, step: Duration) {
        let debt = (self.time_until(&self.drained_at) + step * DEBT_FACTOR).min(DEBT_MAX);
        let drained_at = self.created.elapsed() + debt;
        self.drained_at.store(drained_at.as_micros() as u64, Ordering::Relaxed);
    }

    fn are_workers_busy(&self) -> bool {
        self.time_until(&self.drained_at) >= BUSY_DEBT
    }

    fn is_congested(&self, tenant: Tenant) -> bool {
        (self.virtual_time.is_ahead(tenant) && self.are_workers_busy())
            || self.always_needs_turn(tenant)
    }

    /// Returns whether the tenant is congested whatever its share of the CPU time.
    fn always_needs_turn(&self, tenant: Tenant) -> bool {
        self.is_blocking(tenant) || self.is_memory_critical.load(Ordering::Relaxed)
    }

    fn is_blocking(&self, tenant: Tenant) -> bool {
        !self.time_until(&self.blocking_until[tenant.slot(SLOTS)]).is_zero()
    }

    fn time_until(&self, deadline: &AtomicU64) -> Duration {
        match deadline.load(Ordering::Relaxed) {
            // Avoid reading the clock for most tenants.
            0 => Duration::ZERO,
            micros => Duration::from_micros(micros).saturating_sub(self.created.elapsed()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Admission::{self, SharedQueue, Uncongested};
    use super::{
        BLOCKING_STEP, BUSY_DEBT, DEBT_MAX, EXPENSIVE_ANONYMOUS_STEP, LEAD_MAX, LONG_STEP, WORKERS,
        WorkerAdmission, exclude_from_step, hand_off_worker, note_cpu_permit, queue_of,
    };
    use quire_bson::DocBuf;
    use quire_execution::thread_cpu_time;
    use quire_execution::wait::in_shared_queue;
    use quire_memory::{FairQuota, Tenant};
    use quire_request::client::{Client, HANG_UP_POLL, RemoteEnd};
    use quire_request::command::{Audit, Authorization, CommandProperties, DataUse};
    use quire_request::compute_pool::InlineComputePool;
    use quire_request::operations::{Operation, Operations, Running};
    use quire_request::step_priority::ordinary_step;
    use std::collections::HashSet;
    use std::panic::{catch_unwind, resume_unwind};
    use std::pin::pin;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::{Context, Waker};
    use std::time::Duration;
    use tokio::task::yield_now;
    use tokio::time::timeout;

    /// The tenant of a new client.
    const HOSTILE: Tenant = Tenant::ANONYMOUS;
    const OTHER: Tenant = Tenant::WITHOUT_DATABASE;

    fn compute(duration: Duration) {
        let end = thread_cpu_time() + duration;
        while thread_cpu_time() < end {}
    }

    /// Keeps the workers busy until the next long step has been charged, and for a second afterwards.
    fn make_busy(admission: &WorkerAdmission) {
        admission.drained_at.store(u64::MAX, Ordering::Relaxed);
    }

    fn congest(admission: &WorkerAdmission, tenant: Tenant) {
        make_busy(admission);
        admission.virtual_time.charge(tenant, LEAD_MAX, LEAD_MAX);
    }

    /// Returns whether the step's tenant gets a turn before one that is a millisecond ahead.
    fn is_first_in_line_after(admitted: Admission, step: fn()) -> bool {
        let tenant = OTHER;
        let admission = WorkerAdmission::new(0);
        let client = Client::new(1, None);
        client.note_tenant(tenant);
        make_busy(&admission);
        admission.measure(&client, admitted, step);
        assert!(admission.virtual_time.is_ahead(tenant));

        let rival = Tenant::of_database("rival");
        admission.virtual_time.charge(rival, LEAD_MAX, Duration::from_millis(1));
        let _waiting = [rival, tenant].map(|waiting| admission.turns.acquire(waiting));
        admission.set_spare_turns(1);
        admission.turns.held_by(tenant) == 1
    }

    /// Returns whether a connection's task finishes although no turn is ever granted.
    fn finishes_without_turn(task: impl AsyncFnOnce(&WorkerAdmission, &Client)) -> bool {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let _timers = runtime.enter();

        let admission = WorkerAdmission::new(0);
        let client = Client::new(1, None);
        let task = pin!(task(&admission, &client));
        let mut admitted = pin!(admission.run(&client, task));
        (0..10).any(|_| admitted.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready())
    }

    #[test]
    fn cancelled_operation_gets_the_next_turn() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let _timers = runtime.enter();
        let admission = WorkerAdmission::new(0);
        congest(&admission, HOSTILE);
        admission.virtual_time.charge(OTHER, LONG_STEP, LEAD_MAX);
        let _earlier = [HOSTILE, OTHER].map(|tenant| admission.turns.acquire(tenant));

        let client = Client::new(1, None);
        let task = pin!(async {});
        let mut admitted = pin!(admission.run(&client, task));
        let mut finishes = || {
            let mut context = Context::from_waker(Waker::noop());
            (0..10).any(|_| admitted.as_mut().poll(&mut context).is_ready())
        };
        assert!(!finishes());

        client.note_cancelled_operation(true);
        assert!(!finishes(), "the operation must still wait for a turn");
        admission.set_spare_turns(1);
        assert!(finishes());
    }

    #[derive(Debug)]
    struct ClosedSocket;

    impl RemoteEnd for ClosedSocket {
        fn has_hung_up(&self) -> bool {
            true
        }
    }

    /// Returns a client that has left and may not linger, and its operation if `is_running`.
    fn departed_client(is_running: bool) -> (Arc<Client>, Option<Running>) {
        static ANY: CommandProperties =
            CommandProperties::new("any", "", Authorization::Anyone, Audit::None, DataUse::None);

        let mut client = Client::new(1, None);
        client.lingering_quota = Some(FairQuota::new(0));
        client.watch_remote_end(Arc::new(ClosedSocket));
        let client = Arc::new(client);

        let operation =
            Operation::new(Arc::new(InlineComputePool), client.clone(), &ANY, DocBuf::new());
        (client, is_running.then(|| Arc::new(Operations::default()).begin(operation)))
    }

    #[tokio::test]
    async fn task_with_a_running_operation_is_not_abandoned() {
        for is_running in [false, true] {
            let admission = WorkerAdmission::new(0);
            admission.set_memory_critical(true);
            let (client, _running) = departed_client(is_running);

            let task = pin!(async {});
            let mut admitted = pin!(admission.run(&client, task));
            if is_running {
                assert!(timeout(2 * HANG_UP_POLL, &mut admitted).await.is_err());
                admission.set_spare_turns(1);
            }
            assert_eq!(admitted.await.is_ok(), is_running);
        }
    }

    #[test]
    fn every_step_needs_a_turn_while_memory_is_critical() {
        for is_critical in [false, true] {
            let finishes = finishes_without_turn(async |admission, _| {
                admission.set_memory_critical(is_critical);
                yield_now().await;
            });
            assert_eq!(finishes, !is_critical);
        }
    }

    #[test]
    fn only_computing_congests_a_tenant() {
        let admission = WorkerAdmission::new(1);
        let client = Client::new(1, None);
        admission.measure(&client, Uncongested, || std::thread::sleep(2 * BUSY_DEBT));
        admission.measure(&client, Uncongested, || exclude_from_step(|| compute(BUSY_DEBT)));
        assert!(!admission.virtual_time.is_ahead(HOSTILE));

        admission.measure(&client, Uncongested, || compute(DEBT_MAX / 4));
        assert!(admission.virtual_time.is_ahead(HOSTILE) && admission.is_congested(HOSTILE));
        assert!(!admission.is_congested(OTHER));
    }

    #[test]
    fn tenant_is_congested_only_while_the_workers_are_busy() {
        let admission = WorkerAdmission::new(1);
        congest(&admission, HOSTILE);
        admission.drained_at.store(0, Ordering::Relaxed);
        assert!(!admission.is_congested(HOSTILE));
    }

    #[test]
    fn only_work_that_another_queue_schedules_leaves_its_tenant_first_in_line() {
        let long_step: fn() = || compute(BUSY_DEBT);
        assert!(!is_first_in_line_after(Uncongested, long_step));
        assert!(is_first_in_line_after(SharedQueue, long_step));

        let after_disk_wait: fn() = || {
            hand_off_worker(|| ());
            compute(BUSY_DEBT);
        };
        assert!(!is_first_in_line_after(Uncongested, after_disk_wait));

        let in_compute_pool: fn() = || {
            hand_off_worker(note_cpu_permit);
            compute(BUSY_DEBT);
        };
        assert!(is_first_in_line_after(Uncongested, in_compute_pool));
    }

    #[test]
    fn short_steps_count_while_the_workers_are_busy() {
        let admission = WorkerAdmission::new(1);
        let client = Client::new(1, None);
        for _ in 0..1000 {
            make_busy(&admission);
            admission.measure(&client, Uncongested, || compute(LONG_STEP / 4));
        }
        assert!(admission.virtual_time.is_ahead(HOSTILE));
    }

    #[test]
    fn only_computing_on_a_worker_makes_a_tenant_blocking() {
        let admission = WorkerAdmission::new(2);
        let run_step = |step: fn()| admission.measure(&Client::new(1, None), Uncongested, step);
        run_step(|| compute(BLOCKING_STEP / 10));
        run_step(|| hand_off_worker(|| compute(2 * BLOCKING_STEP)));
        assert!(!admission.is_blocking(HOSTILE));

        run_step(|| compute(2 * BLOCKING_STEP));
        assert!(admission.is_blocking(HOSTILE));
        assert!(!admission.is_blocking(OTHER));
    }

    #[test]
    fn blocking_tenant_holds_one_of_two_workers_until_it_leaves() {
        let admission = WorkerAdmission::new(2);
        admission.blocking_until[HOSTILE.slot(super::SLOTS)].store(u64::MAX, Ordering::Relaxed);
        let free_turns = || admission.blocking_turns.available();
        let task = pin!(async {
            assert_eq!(free_turns(), 0);
            hand_off_worker(|| assert_eq!(free_turns(), 1));
            yield_now().await;
            assert_eq!(free_turns(), 0);
        });

        let runtime = tokio::runtime::Builder::new_multi_thread().enable_time().build().unwrap();
        runtime.block_on(admission.run(&Client::new(1, None), task)).unwrap();
        assert_eq!(free_turns(), 1);
    }

    #[test]
    fn step_is_charged_before_it_hands_off_the_worker() {
        WORKERS.measure(&Client::new(1, None), Uncongested, || {
            compute(DEBT_MAX / 4);
            hand_off_worker(|| assert!(WORKERS.virtual_time.is_ahead(HOSTILE)));
        });
    }

    #[test]
    fn expensive_step_separates_only_an_anonymous_client() {
        let admission = WorkerAdmission::new(1);
        for (before, after) in [(Tenant::CONNECTING, Tenant::ANONYMOUS_EXPENSIVE), (OTHER, OTHER)] {
            let client = Client::new(1, None);
            client.note_tenant(before);
            admission.measure(&client, Uncongested, || compute(2 * EXPENSIVE_ANONYMOUS_STEP));
            assert_eq!(client.last_tenant(), after);
        }
    }

    #[test]
    fn client_stays_expensive_for_its_next_request() {
        assert!(finishes_without_turn(async |admission, client| {
            compute(2 * EXPENSIVE_ANONYMOUS_STEP);
            admission.continue_for(client, || client.anonymous_tenant()).await;
            assert_eq!(client.last_tenant(), Tenant::ANONYMOUS_EXPENSIVE);
        }));
    }

    #[test]
    fn only_anonymous_clients_queue_by_address() {
        let count_queues = |tenant: Tenant| {
            let queues = (0..5000).map(|host: u32| {
                let client = Client::new(1, Some((host.to_be_bytes(), 1).into()));
                client.note_tenant(tenant);
                queue_of(&client)
            });
            queues.collect::<HashSet<_>>().len()
        };

        assert_eq!(count_queues(Tenant::ANONYMOUS), 64);
        assert_eq!(count_queues(OTHER), 1);
    }

    #[test]
    fn work_is_charged_before_the_tenant_changes() {
        assert!(finishes_without_turn(async |admission, client| {
            compute(DEBT_MAX / 4);
            admission.continue_for(client, || OTHER).await;
            assert!(admission.virtual_time.is_ahead(HOSTILE));
            assert!(!admission.virtual_time.is_ahead(OTHER));
        }));
    }

    #[test]
    fn change_to_a_congested_tenant_needs_a_turn() {
        assert!(!finishes_without_turn(async |admission, client| {
            congest(admission, OTHER);
            admission.continue_for(client, || OTHER).await;
        }));
    }

    #[test]
    fn request_after_an_aborted_computation_needs_a_turn() {
        assert!(!finishes_without_turn(async |admission, client| {
            let abort: fn() = || resume_unwind(Box::new(()));
            assert!(catch_unwind(|| exclude_from_step(abort)).is_err());

            congest(admission, HOSTILE);
            admission.continue_for(client, || HOSTILE).await;
        }));
    }

    #[test]
    fn any_wake_up_needs_a_turn() {
        assert!(!finishes_without_turn(async |admission, _| {
            congest(admission, HOSTILE);
            yield_now().await;
        }));
    }

    #[test]
    fn request_leaves_the_queue_when_the_workers_are_no_longer_busy() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let _timers = runtime.enter();

        let admission = WorkerAdmission::new(0);
        congest(&admission, HOSTILE);
        let client = Client::new(1, None);
        let task = pin!(async {});
        let mut admitted = pin!(admission.run(&client, task));
        let mut poll = || admitted.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(poll().is_pending());

        admission.drained_at.store(0, Ordering::Relaxed);
        assert!(poll().is_ready());
    }

    #[test]
    fn wake_up_in_a_shared_queue_needs_no_turn() {
        assert!(finishes_without_turn(async |admission, _| {
            congest(admission, HOSTILE);
            in_shared_queue(yield_now()).await;
        }));
    }

    #[test]
    fn only_a_step_with_priority_waits_for_an_ordinary_one() {
        assert!(finishes_without_turn(async |admission, client| {
            congest(admission, HOSTILE);
            ordinary_step(client).await;
        }));
        assert!(!finishes_without_turn(async |admission, client| {
            congest(admission, HOSTILE);
            in_shared_queue(yield_now()).await;
            ordinary_step(client).await;
        }));
    }

    #[test]
    fn ordinary_step_follows_a_late_cancellation() {
        assert!(finishes_without_turn(async |_, client| {
            client.note_cancelled_operation(true);
            yield_now().await;
            ordinary_step(client).await;
        }));
    }

    #[test]
    fn shared_queue_does_not_admit_the_next_request() {
        assert!(!finishes_without_turn(async |admission, client| {
            congest(admission, HOSTILE);
            in_shared_queue(yield_now()).await;
            admission.continue_for(client, || HOSTILE).await;
        }));
    }

    #[tokio::test]
    async fn request_overtakes_a_congested_tenant() {
        let admission = Arc::new(WorkerAdmission::new(1));
        congest(&admission, HOSTILE);
        let steps = Arc::new(AtomicUsize::new(0));

        let mut hostile = tokio::task::JoinSet::new();
        for id in 0..100 {
            let admission = admission.clone();
            let steps = steps.clone();
            hostile.spawn(async move {
                let client = Client::new(id, None);
                let task = pin!(async {
                    admission.continue_for(&client, || HOSTILE).await;
                    steps.fetch_add(1, Ordering::Relaxed);
                });
                admission.run(&client, task).await.unwrap();
            });
        }

        let steps_before = tokio::spawn(async move { steps.load(Ordering::Relaxed) });
        assert!(steps_before.await.unwrap() <= 2);
        hostile.join_all().await;
    }
}
