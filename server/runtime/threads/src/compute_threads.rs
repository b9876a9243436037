//! The thread pool for CPU-intensive requests.
//!
//! It keeps long computations from starving other connections on the same Tokio worker, and runs at
//! most one computation per CPU. A running computation cannot change threads, so the Tokio worker
//! moves to a new thread instead. The old thread joins this pool until the computation blocks or
//! ends. CPUs and threads are shared fairly between tenants.
//!
//! Load control: round-robin scheduling lets all of a tenant's computations grow at once, until most are cancelled
//! for memory. When memory is short, the large ones therefore finish first, and a further read is deferred instead of
//! paused. That also happens when the tenant holds many threads, so that reads of one time slice need none.
//!
//! A computation in the pool may borrow the CPUs that neither the pool nor a Tokio worker is using.
//!
//! While computations are running, a timer thread increments a tick counter every few milliseconds.
//! Computations read that counter as a cheap clock.

use crate::large_reads::release_retained_read;
use crate::spare_workers::standby_count;
use crate::worker_admission::{exclude_from_step, hand_off_worker, note_cpu_permit};
use quire_errors::Result;
use quire_execution::thread_cpu_time;
use quire_execution::wait::BoxedFuture;
use quire_memory::{
    FairPermit, FairSemaphore, MemoryAccount, MemoryBudget, PendingPermit, PermitDuration, Tenant,
};
use quire_query::interruption::{CpuLease, advance_epoch, current_budget, expects_long_step};
use quire_request::compute_pool::{ComputePermit, ComputePool};
use quire_tasks::cpu_stalls::{self, Activity};
use quire_tasks::{block_until, run_essential_blocking};
use std::cell::RefCell;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::mpsc::sync_channel;
use std::task::{Context, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};
use tokio::runtime::{Handle, RuntimeFlavor, RuntimeMetrics};
use tokio::task::yield_now;

/// The stack size of threads that run requests. Nested sub-pipelines, expressions and documents
/// recurse, each to a bounded depth. Only stack pages that are touched use memory.
pub const STACK_BYTES: usize = 32 << 20;

/// Interval at which computations check for interruption.
const TICK: Duration = Duration::from_millis(2);

/// Number of timer ticks for which a computation may occupy a Tokio worker before moving to the
/// compute pool. The move takes tens of microseconds.
const TICKS_SERVING: u32 = 4;

/// Number of ticks after which a computation yields the CPU to a waiting one. It is a little
/// longer than the time slice of a computation that can suspend, which therefore needs no thread.
const TICKS_PER_PERMIT: u32 = 13;

/// A computation that uses this much CPU time between two interruption checks has overrun its permit.
const OVERRUN: Duration = Duration::from_millis(50);

/// If the queue for CPU permits stands still for this long, their holders are presumed to be overrunning.
const STANDSTILL: Duration = Duration::from_millis(100);

const INTERRUPT_CHECK_EVERY: Duration = Duration::from_millis(20);

/// The timer thread goes to sleep after this many ticks in which no computation ran.
const TICKS_IDLE: u32 = 100;

/// Maximum number of threads held by unfinished computations, including those waiting for a CPU.
/// The Tokio runtime allows more blocking threads than this.
const HELD_MAX: usize = 256;

/// A tenant that holds this many threads is overcommitted. It may hold three quarters of `HELD_MAX`.
const OVERCOMMITTED_THREADS: usize = HELD_MAX / 2;

/// When memory is short, a large computation runs before its tenant's others for this much CPU time. The time is
/// limited because the computation may never end.
const PRIORITY_CPU_TIME: Duration = Duration::from_millis(500);

pub struct ComputeThreads {
    cpus: usize,
    cpu_permits: FairSemaphore,
    thread_slots: FairSemaphore,
    ticker: Ticker,
}

#[derive(Default)]
struct Computation {
    /// The timer tick at which the computation started or was last granted a CPU.
    since: u32,
    /// The timer ticks spent waiting for the disk since `since`.
    waited: u32,
    /// The semaphore permit to use a CPU. It is held only while the computation runs on a thread of
    /// the compute pool.
    cpu_permit: Option<FairPermit>,
    /// The thread's CPU time when it got the permit, or at its last interruption check since then.
    checked_at: Duration,
    /// The queue of the permit with which the computation started. `None` for the current tenant's queue, so that the
    /// computation follows a change of tenant, as when a login resolves its user's roles.
    queue: Option<Tenant>,
    thread_slot: Option<FairPermit>,
    /// Whether the computation may block its thread without a `thread_slot`.
    is_exempt: bool,
    /// The thread's CPU time at which the computation loses its priority. Set when it first has priority.
    priority_end: Option<Duration>,
    /// The thread's CPU time at which a computation that gets no thread is refused.
    grace_end: Option<Duration>,
}

thread_local! {
    static COMPUTATION: RefCell<Computation> =
        const {
            RefCell::new(Computation {
                since: 0,
                waited: 0,
                cpu_permit: None,
                checked_at: Duration::ZERO,
                queue: None,
                thread_slot: None,
                is_exempt: false,
                priority_end: None,
                grace_end: None,
            })
        };
}

impl ComputeThreads {
    pub fn start() -> io::Result<ComputeThreads> {
        quire_execution::set_blocking_hook(run_blocking);

        let cpus = cpu_count();
        let cpu_permits = FairSemaphore::new(cpus, PermitDuration::TimeSlice);
        Ok(ComputeThreads {
            cpus,
            ticker: Ticker::start(cpu_permits.clone())?,
            cpu_permits,
            thread_slots: FairSemaphore::new(HELD_MAX, PermitDuration::Unbounded),
        })
    }

    /// Tries to reserve a blocking thread for the current computation. Returns whether it has one.
    fn holds_thread(&self) -> bool {
        COMPUTATION.with_borrow_mut(|own| {
            if own.is_exempt {
                return true;
            }
            if own.thread_slot.is_none() {
                own.thread_slot = self.thread_slots.try_acquire(Tenant::current());
            }
            own.thread_slot.is_some()
        })
    }

    /// Returns whether a computation without a CPU permit has become too long to continue without one.
    fn needs_permit(&self) -> bool {
        let (since, waited) = COMPUTATION.with_borrow(|own| (own.since, own.waited));
        let computed = self.ticker.now().wrapping_sub(since).saturating_sub(waited);
        computed >= TICKS_SERVING || expects_long_step()
    }

    /// Returns whether the tenant's paused computations hold too much of `memory`, or too many threads.
    fn is_overcommitted(&self, tenant: Tenant, memory: Option<&MemoryBudget>) -> bool {
        let threads = self.thread_slots.held_by(tenant);
        let is_short = memory.is_some_and(|budget| budget.consumers.is_filled_by(tenant));
        threads >= OVERCOMMITTED_THREADS || (threads > self.cpus && is_short)
    }

    /// Reports an overrun if the computation holds a CPU permit, and has long not offered to return it.
    fn check_overrun(&self) {
        COMPUTATION.with_borrow_mut(|own| {
            let Some(permit) = &own.cpu_permit else { return };
            let now = thread_cpu_time();
            if now.saturating_sub(own.checked_at) >= OVERRUN {
                self.cpu_permits.report_overrun(permit.tenant());
            }
            own.checked_at = now;
        });
    }

    /// Returns the computation's CPU, and blocks until it is granted one again.
    fn yield_cpu(&self, check: &dyn Fn() -> Result<()>) -> Result<()> {
        let queue = current_queue();

        // Overtake before the CPU is free, or it would go to the first waiting request.
        let overtaking = has_priority().then(|| self.cpu_permits.acquire_first(queue));
        drop(COMPUTATION.with_borrow_mut(|own| own.cpu_permit.take()));

        let next_permit = overtaking.unwrap_or_else(|| self.cpu_permits.acquire(queue));
        self.wait_for_permit(next_permit, check)
    }

    /// Blocks the current thread, which is no longer a Tokio worker, until the computation is
    /// granted a CPU.
    fn wait_for_permit(&self, permit: PendingPermit, check: &dyn Fn() -> Result<()>) -> Result<()> {
        let cpu_permit = hand_off_worker(|| wait(permit, check))?;
        note_cpu_permit();
        COMPUTATION.with_borrow_mut(|own| {
            own.cpu_permit = Some(cpu_permit);
            own.checked_at = thread_cpu_time();
            (own.since, own.waited) = (self.ticker.now(), 0);
        });
        Ok(())
    }
}

/// Returns the queue in which this thread's computation waits for a CPU.
fn current_queue() -> Tenant {
    COMPUTATION.with_borrow(|own| own.queue).unwrap_or_else(Tenant::current)
}

/// Returns whether a computation that gets no thread may continue on its worker. Ticks also pass while the
/// kernel has preempted a short request, so only another tick of CPU time shows that it is long.
fn is_within_grace() -> bool {
    let now = thread_cpu_time();
    now < COMPUTATION.with_borrow_mut(|own| *own.grace_end.get_or_insert(now + TICK))
}

/// Returns whether this thread's computation should finish before the others of its tenant continue to grow.
fn has_priority() -> bool {
    // A computation that is paused in the middle of a document cannot spill, but it can finish.
    let bytes = MemoryAccount::current().map_or(0, |account| account.bytes());
    if !current_budget().is_some_and(|budget| budget.should_spill(bytes)) {
        return false;
    }

    let now = thread_cpu_time();
    now < COMPUTATION
        .with_borrow_mut(|own| *own.priority_end.get_or_insert(now + PRIORITY_CPU_TIME))
}

/// A CPU permit that a helper thread holds until other work needs it.
struct LentCpu {
    _permit: FairPermit,
    cpu_permits: FairSemaphore,
    runtime: RuntimeMetrics,
    /// The owner of the computation that borrowed the CPU.
    activity: Option<Activity>,
}

impl CpuLease for LentCpu {
    fn is_recalled(&self) -> bool {
        // Short requests run on Tokio workers without a permit. An even count means that the
        // worker is awake, or on standby.
        let is_awake = |at: &usize| self.runtime.worker_park_unpark_count(*at).is_multiple_of(2);
        let awake = (0..self.runtime.num_workers()).filter(is_awake).count();
        let busy = awake.saturating_sub(standby_count());
        self.cpu_permits.has_waiters() || busy > self.cpu_permits.available()
    }

    fn on_tick(&self) {
        cpu_stalls::note_progress();
    }

    fn run(&self, work: &mut dyn FnMut()) {
        match self.activity {
            Some(activity) => cpu_stalls::watch(activity, work),
            None => work(),
        }
    }

    fn thread(&self) -> thread::Builder {
        thread::Builder::new().name("helper".to_owned()).stack_size(STACK_BYTES)
    }
}

/// Blocks until the computation is granted a CPU, or until the interruption check fails.
fn wait(mut cpu_permit: PendingPermit, check: &dyn Fn() -> Result<()>) -> Result<FairPermit> {
    loop {
        let granted = block_until(&mut cpu_permit, Some(INTERRUPT_CHECK_EVERY));
        check()?;
        if let Some(granted) = granted {
            return Ok(granted);
        }
    }
}

impl ComputePool for ComputeThreads {
    fn on_start(&self) {
        self.ticker.keep_running();
        COMPUTATION.with_borrow_mut(|own| (own.since, own.waited) = (self.ticker.now(), 0));
    }

    fn on_tick(&self, check: &dyn Fn() -> Result<()>) -> Result<bool> {
        cpu_stalls::note_progress();
        self.ticker.keep_running();
        self.check_overrun();
        let (since, has_permit) =
            COMPUTATION.with_borrow(|own| (own.since, own.cpu_permit.is_some()));
        // Read the elapsed time from the timer's tick counter, because many ticks may have passed
        // since the computation last checked for interruption.
        let ticks = self.ticker.now().wrapping_sub(since);
        if has_permit {
            let others_wait = self.cpu_permits.has_waiters();
            if ticks >= TICKS_PER_PERMIT && others_wait {
                if !self.holds_thread() {
                    return Ok(false);
                }
                self.yield_cpu(check)?;
            }
            return Ok(true);
        }

        if !self.needs_permit() {
            return Ok(true);
        }
        if !self.holds_thread() {
            return Ok(!expects_long_step() && is_within_grace());
        }
        leave_runtime();
        self.wait_for_permit(self.cpu_permits.acquire(current_queue()), check)?;
        Ok(true)
    }

    fn blocked(&self) {
        drop(COMPUTATION.with_borrow_mut(|own| own.cpu_permit.take()));
        // If the limit on blocked threads is reached, the request fails at its next interruption
        // check. It uses no CPU time, so its grace would never end.
        if !self.holds_thread() {
            COMPUTATION.with_borrow_mut(|own| own.grace_end = Some(Duration::ZERO));
            return;
        }
        leave_runtime();
        COMPUTATION.with_borrow_mut(|own| own.since = self.ticker.now());
    }

    fn on_end(&self) {
        self.check_overrun();
        release_retained_read();
        let _ = COMPUTATION.with_borrow_mut(std::mem::take);
    }

    fn idle_cpu(&self) -> Option<Box<dyn CpuLease>> {
        if COMPUTATION.with_borrow(|own| own.cpu_permit.is_none()) {
            return None;
        }
        let cpu = LentCpu {
            _permit: self.cpu_permits.try_acquire(Tenant::current())?,
            cpu_permits: self.cpu_permits.clone(),
            runtime: Handle::try_current().ok()?.metrics(),
            activity: cpu_stalls::current_activity(),
        };
        if cpu.is_recalled() { None } else { Some(Box::new(cpu)) }
    }

    fn should_defer(&self) -> bool {
        let is_on_worker =
            COMPUTATION.with_borrow(|own| own.cpu_permit.is_none() && own.thread_slot.is_none());
        is_on_worker
            && self.needs_permit()
            && self.is_overcommitted(Tenant::current(), current_budget().as_deref())
    }

    fn set_spare_cpus(&self, count: usize) {
        self.cpu_permits.resize(self.cpus + count);
    }

    fn permit(&self, queue: Tenant) -> BoxedFuture<'static, ComputePermit> {
        let cpu_permit = self.cpu_permits.acquire(queue);
        self.ticker.keep_running();
        Box::pin(async move { Some(cpu_permit.await) })
    }

    fn run(&self, cpu_permit: ComputePermit, compute: &mut dyn FnMut()) {
        let queue = cpu_permit.as_ref().map(FairPermit::tenant);
        COMPUTATION.with_borrow_mut(|own| {
            own.queue = queue.filter(|queue| *queue != Tenant::current());
            own.cpu_permit = cpu_permit;
            own.checked_at = thread_cpu_time();
            own.since = self.ticker.now();
        });
        let _end = EndOnDrop(self);
        hand_off_worker(|| exclude_from_step(compute));
    }
}

/// Returns the thread's permits, also if its computation is aborted or panics.
struct EndOnDrop<'a>(&'a ComputeThreads);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.0.on_end();
    }
}

/// Lets the current computation yield its CPU even if its tenant holds all the threads that it may.
/// The caller must limit the number of such computations.
pub(crate) fn exempt_from_thread_limit() {
    COMPUTATION.with_borrow_mut(|own| own.is_exempt = true);
}

pub(crate) fn cpu_count() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Moves this thread's Tokio worker to another thread, so that the computation does not delay other
/// connections.
fn leave_runtime() {
    // When `block_in_place` ends, it takes the worker back if no thread has it at that moment. A queued task
    // that has run makes this unlikely, but another worker may have run it, or the next thread may be leaving too.
    while has_worker() {
        let (is_served, served) = sync_channel(1);
        tokio::spawn(async move { is_served.send(()) });
        hand_off_worker(|| {
            let _ = served.recv();
        });
    }
}

/// Returns whether this thread holds a Tokio worker. Tokio has no stable API for that, but only a worker
/// defers the wake-up of [`yield_now`].
pub(crate) fn has_worker() -> bool {
    struct WakeFlag(AtomicBool);

    impl Wake for WakeFlag {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let was_woken = Arc::new(WakeFlag(AtomicBool::new(false)));
    let waker = Waker::from(was_woken.clone());
    let _ = pin!(yield_now()).poll(&mut Context::from_waker(&waker));
    !was_woken.0.load(Ordering::Relaxed)
}

/// Runs `work` while another thread takes over this Tokio worker or this computation's CPU.
fn run_blocking(work: &mut dyn FnMut()) {
    let has_workers = Handle::try_current()
        .is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    without_cpu(|| if has_workers { hand_off_worker(work) } else { work() });
}

/// Releases the CPU permit of this thread's computation, if it has one, and runs `wait`. The
/// computation acquires a new permit at a later interruption check.
pub(crate) fn without_cpu(wait: impl FnOnce()) {
    drop(COMPUTATION.with_borrow_mut(|own| own.cpu_permit.take()));
    let started = Instant::now();
    wait();
    // The wait does not count as computing, so a short request needs no permit after it.
    let ticks = started.elapsed().div_duration_f32(TICK).round() as u32;
    COMPUTATION.with_borrow_mut(|own| own.waited = own.waited.saturating_add(ticks));
}

/// A thread that periodically increments a tick counter, which long computations use as a cheap
/// clock. It also notices if the queue for CPU permits stands still.
struct Ticker {
    state: Arc<TickerState>,
    thread: Thread,
}

#[derive(Default)]
struct TickerState {
    /// Whether any computation has run since the last timer tick.
    wanted: AtomicBool,
    stopped: AtomicBool,
    ticks: AtomicU32,
}

impl Ticker {
    fn start(cpu_permits: FairSemaphore) -> io::Result<Ticker> {
        let state = Arc::new(TickerState::default());
        let counted = state.clone();
        let builder = thread::Builder::new().name("ticker".to_owned());
        let count = move || run_essential_blocking(|| counted.run(&cpu_permits));
        let thread = builder.spawn(count)?.thread().clone();
        Ok(Ticker { state, thread })
    }

    fn now(&self) -> u32 {
        self.state.ticks.load(Ordering::Relaxed)
    }

    fn keep_running(&self) {
        if !self.state.wanted.load(Ordering::SeqCst) {
            self.state.wanted.store(true, Ordering::SeqCst);
            if self.state.stopped.load(Ordering::SeqCst) {
                self.thread.unpark();
            }
        }
    }
}

impl TickerState {
    fn run(&self, cpu_permits: &FairSemaphore) {
        let mut idle = 0;
        loop {
            thread::sleep(TICK);
            self.ticks.fetch_add(1, Ordering::Relaxed);
            advance_epoch();
            cpu_permits.presume_overruns(STANDSTILL);

            let is_wanted = self.wanted.swap(false, Ordering::SeqCst) || cpu_permits.has_waiters();
            idle = if is_wanted { 0 } else { idle + 1 };
            if idle >= TICKS_IDLE {
                self.stopped.store(true, Ordering::SeqCst);
                while !self.wanted.load(Ordering::SeqCst) {
                    thread::park();
                }
                self.stopped.store(false, Ordering::SeqCst);
                idle = 0;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{
        ComputeThreads, HELD_MAX, OVERCOMMITTED_THREADS, PRIORITY_CPU_TIME, TICK, TICKS_SERVING,
        has_priority, has_worker, leave_runtime, run_blocking,
    };
    use quire_allocator::ExternalMemory;
    use quire_errors::Result;
    use quire_execution::{spin, thread_cpu_time};
    use quire_memory::{
        FairSemaphore, MemoryAccount, MemoryBudget, MemoryConsumer, PermitDuration, Tenant,
    };
    use quire_query::interruption::{Supervisor, checkpoint, supervised};
    use quire_request::compute_pool::{BackgroundSupervisor, ComputePool, InlineComputePool};
    use std::cell::OnceCell;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
    use std::time::{Duration, Instant};

    const TIMEOUT: Duration = Duration::from_secs(120);

    /// A `Supervisor` that never interrupts the computation.
    struct Endless {
        threads: Arc<ComputeThreads>,
        ticks: AtomicUsize,
        /// Number of computations that ran long enough to move to the compute pool.
        had_turns: Arc<AtomicUsize>,
    }

    const TICKS: usize = 2 * TICKS_SERVING as usize;

    impl Supervisor for Endless {
        fn on_start(&self) -> Result<()> {
            self.threads.on_start();
            Ok(())
        }

        fn on_tick(&self) -> Result<()> {
            assert!(self.threads.on_tick(&|| Ok(()))?);
            if self.ticks.fetch_add(1, Ordering::Relaxed) == TICKS {
                self.had_turns.fetch_add(1, Ordering::Relaxed);
            }
            Ok(())
        }

        fn on_end(&self) {
            self.threads.on_end();
        }
    }

    fn compute(
        threads: &Arc<ComputeThreads>,
        had_turns: &Arc<AtomicUsize>,
        is_over: impl Fn() -> bool,
    ) {
        let (threads, had_turns) = (threads.clone(), had_turns.clone());
        let endless = Endless { threads, ticks: AtomicUsize::new(0), had_turns };
        let began = Instant::now();
        supervised(&mut Some(Arc::new(endless) as Arc<dyn Supervisor>), || {
            while !is_over() {
                assert!(began.elapsed() < TIMEOUT, "other tasks were starved");
                checkpoint().unwrap();
            }
        });
    }

    /// Uses all of the memory in [`full_budget`], in the database "heavy".
    struct LargeOperation;

    impl MemoryConsumer for LargeOperation {
        fn tenant(&self) -> Tenant {
            Tenant::of_database("heavy")
        }

        fn memory_bytes(&self) -> Option<usize> {
            Some(100 << 20)
        }

        fn is_ending(&self) -> bool {
            false
        }

        fn cancel(&self) {}
    }

    fn full_budget() -> Arc<MemoryBudget> {
        let budget = Arc::new(MemoryBudget::new(100 << 20));
        let operation: Arc<dyn MemoryConsumer> = Arc::new(LargeOperation);
        budget.consumers.register(Arc::downgrade(&operation));
        budget.enforce(None);
        budget
    }

    #[test]
    fn only_the_tenant_that_causes_a_shortage_is_overcommitted() {
        let threads = ComputeThreads { cpus: 2, ..ComputeThreads::start().unwrap() };
        let budget = full_budget();
        let is_overcommitted = |database: &str, paused: usize| {
            let tenant = Tenant::of_database(database);
            let _held = Vec::from_iter((0..paused).map(|_| threads.thread_slots.acquire(tenant)));
            threads.is_overcommitted(tenant, Some(&budget))
        };

        assert!(!is_overcommitted("heavy", 2));
        assert!(is_overcommitted("heavy", 3));
        assert!(!is_overcommitted("other", OVERCOMMITTED_THREADS - 1));
        assert!(is_overcommitted("other", OVERCOMMITTED_THREADS));
    }

    #[test]
    fn preempted_request_is_not_refused_for_lack_of_threads() {
        let threads = ComputeThreads::start().unwrap();
        let slots = std::iter::from_fn(|| threads.thread_slots.try_acquire(Tenant::current()));
        let _held = Vec::from_iter(slots);

        let start_and_pause = || {
            threads.on_end();
            threads.on_start();
            while !threads.needs_permit() {
                threads.ticker.keep_running();
                std::thread::sleep(TICK);
            }
        };
        let may_continue = || threads.on_tick(&|| Ok(())).unwrap();

        start_and_pause();
        assert!(may_continue());
        spin(TICK);
        assert!(!may_continue(), "a long computation");

        start_and_pause();
        threads.blocked();
        assert!(!may_continue(), "a blocked computation");
    }

    #[test]
    fn large_computation_has_priority_for_a_limited_time() {
        let supervisor = BackgroundSupervisor::new(Arc::new(InlineComputePool), "heavy");
        let supervisor: Arc<dyn Supervisor> = Arc::new(supervisor.with_memory(full_budget()));
        let compute = || {
            let _small = ExternalMemory::borrowed(1 << 20);
            assert!(!has_priority());
            let _large = ExternalMemory::borrowed(8 << 20);
            assert!(has_priority());

            let end = thread_cpu_time() + PRIORITY_CPU_TIME;
            while thread_cpu_time() < end {}
            assert!(!has_priority());
        };

        supervisor.tenant().enter(|| {
            MemoryAccount::default().enter(|| supervised(&mut Some(supervisor.clone()), compute));
        });
    }

    #[tokio::test]
    async fn other_tenant_gets_a_cpu_before_the_first_overrun_ends() {
        let threads = ComputeThreads::start().unwrap();
        let [stuck, other] = ["stuck", "other"].map(Tenant::of_database);
        let _held = Vec::from_iter((0..threads.cpus).map(|_| threads.permit(stuck)));
        while !threads.ticker.state.stopped.load(Ordering::SeqCst) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }

        let _waiting = threads.permit(stuck);
        tokio::time::timeout(TIMEOUT, threads.permit(other)).await.unwrap();
        assert_eq!(threads.cpu_permits.held_by(stuck), threads.cpus);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn wait_for_a_lock_holds_no_cpu() {
        let threads = ComputeThreads::start().unwrap();
        threads.run(threads.permit(Tenant::current()).await, &mut || {
            assert_eq!(threads.cpu_permits.available(), threads.cpus - 1);
            run_blocking(&mut || assert_eq!(threads.cpu_permits.available(), threads.cpus));
        });
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn computation_rejoins_its_queue_after_a_wait() {
        let threads = ComputeThreads::start().unwrap();
        let queue = Tenant::current().part("deferred");

        threads.run(threads.permit(queue).await, &mut || {
            run_blocking(&mut || {});
            while threads.cpu_permits.available() == threads.cpus {
                threads.on_tick(&|| Ok(())).unwrap();
            }
            assert_eq!(threads.cpu_permits.held_by(queue), 1);
        });
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn long_computation_does_not_starve_runtime() {
        let threads = Arc::new(ComputeThreads::start().unwrap());
        let served = Arc::new(AtomicBool::new(false));
        let is_served = served.clone();
        let computing = tokio::spawn(async move {
            compute(&threads, &Arc::default(), || is_served.load(Ordering::Relaxed));
        });
        let other = tokio::spawn(async move { served.store(true, Ordering::Relaxed) });
        other.await.unwrap();
        computing.await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn threads_that_leave_together_keep_no_worker() {
        assert!(!has_worker());

        for _ in 0..50 {
            let mut leaving = tokio::task::JoinSet::new();
            for _ in 0..20 {
                leaving.spawn(async {
                    assert!(has_worker());
                    leave_runtime();
                    assert!(!has_worker());
                });
            }
            leaving.join_all().await;
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn idle_cpu_is_lent_until_needed() {
        let cpu_permits = FairSemaphore::new(2, PermitDuration::TimeSlice);
        let threads = ComputeThreads { cpu_permits, ..ComputeThreads::start().unwrap() };
        assert!(threads.idle_cpu().is_none(), "a short request gets no helper");
        threads.run(threads.permit(Tenant::current()).await, &mut || {
            let began = Instant::now();
            let wait_until = |holds: &dyn Fn() -> bool| {
                while !holds() {
                    assert!(began.elapsed() < TIMEOUT);
                    std::thread::yield_now();
                }
            };
            let lent = OnceCell::new();
            wait_until(&|| threads.idle_cpu().is_some_and(|cpu| lent.set(cpu).is_ok()));
            let cpu = lent.get().unwrap();
            assert!(threads.idle_cpu().is_none(), "both CPUs are in use");
            let long_request = threads.permit(Tenant::current());
            assert!(cpu.is_recalled());
            drop(long_request);
            wait_until(&|| !cpu.is_recalled());
            let (finish, finished) = std::sync::mpsc::channel::<()>();
            let _short_request = tokio::spawn(async move { finished.recv() });
            wait_until(&|| cpu.is_recalled());
            drop(finish);
        });
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn computations_share_cpu_permits() {
        let threads = Arc::new(ComputeThreads::start().unwrap());
        let count = threads.cpu_permits.available() * 3;
        let had_turns = Arc::new(AtomicUsize::new(0));
        let computing = (0..count).map(|_| {
            let (threads, had_turns) = (threads.clone(), had_turns.clone());
            tokio::spawn(async move {
                compute(&threads, &had_turns, || had_turns.load(Ordering::Relaxed) == count);
            })
        });
        for computing in computing.collect::<Vec<_>>() {
            computing.await.unwrap();
        }
        assert_eq!(threads.thread_slots.available(), HELD_MAX);
    }
}
