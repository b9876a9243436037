//! Moves CPU-intensive requests off the threads that serve connections.
//!
//! Every request starts on a connection thread, where short ones finish. There are two ways to move
//! to the [`ComputePool`]:
//!
//! | the request | continues |
//! |---|---|
//! | used up `SHORT_SLICES` time slices (scans, bulk writes, index builds) | in long slices on the pool, waiting for a permit asynchronously |
//! | cannot yield (one large document or expression) | on its thread, whose connections move to a new thread |
//!
//! Permits are held only while computing: a request releases its permit to wait for a commit or a
//! cursor.
//!
//! A computation of the second kind keeps its memory and its thread while it waits for a CPU. If a tenant has too
//! many of them, a further read is *deferred* instead: it fails, and starts again once it has a permit.

use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{BoxedFuture, in_shared_queue};
use quire_execution::{PauseReason, SliceLength, run_in_slices};
use quire_memory::{FairPermit, MemoryBudget, Tenant};
use quire_query::abort::catch_abort;
use quire_query::interruption::{CpuLease, Supervisor, supervised};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// Time slices a request may use before it moves to the compute pool. Most finish sooner, and
/// switching threads costs tens of microseconds.
const SHORT_SLICES: u32 = 3;

/// A permit to use one compute pool thread, released on drop. It is `None` in a pool without a limit.
pub type ComputePermit = Option<FairPermit>;

/// The thread pool for long-running computations. It charges them to [`Tenant::current`].
pub trait ComputePool: Send + Sync {
    /// Marks the start of a computation on this thread.
    fn on_start(&self);

    /// Called periodically during a computation. During a long one, moves this thread's connections
    /// to another thread and may wait for a permit. Returns false if no thread is available, and
    /// propagates errors from `check`.
    fn on_tick(&self, check: &dyn Fn() -> Result<()>) -> Result<bool>;

    /// Marks that the computation has finished or is about to wait.
    fn on_end(&self);

    /// Called before waiting for another process. Releases the compute permit and moves this
    /// thread's connections to another thread.
    fn blocked(&self) {}

    /// Lends a CPU that no other request is using to the computation on this thread, provided that
    /// the computation has moved to the pool.
    fn idle_cpu(&self) -> Option<Box<dyn CpuLease>> {
        None
    }

    /// Returns whether [`ComputePool::on_tick`] would now pause this thread's computation for the first time,
    /// although its tenant's paused computations already hold too much memory or too many threads.
    fn should_defer(&self) -> bool {
        false
    }

    /// Lets `count` more computations run than there are CPUs, in place of stalled ones.
    fn set_spare_cpus(&self, _count: usize) {}

    /// Waits asynchronously in the given tenant's queue for a permit to run on the compute pool.
    fn permit(&self, queue: Tenant) -> BoxedFuture<'static, ComputePermit>;

    /// Runs `compute` while holding a compute pool permit. Other threads serve this thread's
    /// connections in the meantime. If `compute` pauses, it rejoins the permit's queue.
    fn run(&self, permit: ComputePermit, compute: &mut dyn FnMut());
}

impl fmt::Debug for dyn ComputePool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ComputePool")
    }
}

/// A compute pool that runs everything on the caller's thread without waiting.
pub struct InlineComputePool;

impl ComputePool for InlineComputePool {
    fn on_start(&self) {}

    fn on_tick(&self, _: &dyn Fn() -> Result<()>) -> Result<bool> {
        Ok(true)
    }

    fn on_end(&self) {}

    fn permit(&self, _: Tenant) -> BoxedFuture<'static, ComputePermit> {
        Box::pin(std::future::ready(None))
    }

    fn run(&self, _: ComputePermit, compute: &mut dyn FnMut()) {
        compute();
    }
}

/// Schedules background work, which has no client. Only a shutdown interrupts it, except in its jobs; see
/// [`quire_query::background_job`].
pub struct BackgroundSupervisor {
    pool: Arc<dyn ComputePool>,
    tenant: Tenant,
    memory: Option<Arc<MemoryBudget>>,
    is_shutting_down: Box<dyn Fn() -> bool + Send + Sync>,
}

impl BackgroundSupervisor {
    /// The work shares CPUs with the requests to `database`.
    pub fn new(pool: Arc<dyn ComputePool>, database: &str) -> BackgroundSupervisor {
        let tenant = Tenant::of_database(database);
        BackgroundSupervisor { pool, tenant, memory: None, is_shutting_down: Box::new(|| false) }
    }

    /// Subjects the work's writes and jobs to the same limits as a request.
    #[must_use]
    pub fn with_memory(self, budget: Arc<MemoryBudget>) -> BackgroundSupervisor {
        BackgroundSupervisor { memory: Some(budget), ..self }
    }

    /// Interrupts a long computation once `is_shutting_down` returns true.
    #[must_use]
    pub fn until_shutdown(
        self,
        is_shutting_down: impl Fn() -> bool + Send + Sync + 'static,
    ) -> BackgroundSupervisor {
        BackgroundSupervisor { is_shutting_down: Box::new(is_shutting_down), ..self }
    }
}

impl Supervisor for BackgroundSupervisor {
    fn on_start(&self) -> Result<()> {
        self.pool.on_start();
        Ok(())
    }

    fn on_tick(&self) -> Result<()> {
        if (self.is_shutting_down)() {
            return Err(CommandError::new(Code::InterruptedAtShutdown, "interrupted at shutdown"));
        }

        // Background work has no client that could retry it later, so it continues even if no
        // compute thread is available.
        self.pool.on_tick(&|| Ok(())).map(|_| ())
    }

    fn on_end(&self) {
        self.pool.on_end();
    }

    fn blocked(&self) {
        self.pool.blocked();
    }

    fn tenant(&self) -> Tenant {
        self.tenant
    }

    fn memory(&self) -> Option<&Arc<MemoryBudget>> {
        self.memory.as_ref()
    }
}

/// A future that runs a request in time slices and moves it to the compute pool if it runs long.
pub struct ComputeFuture<'a, T> {
    work: BoxedFuture<'a, T>,
    pool: &'a dyn ComputePool,
    /// The request's interruption and scheduling hooks; `None` while the work is being polled.
    supervisor: Option<Arc<dyn Supervisor>>,
    tenant: Tenant,
    /// The queue in which the request waits for permits.
    queue: Tenant,
    used_up: u32,
    /// Set while the request waits for a compute pool permit.
    permit: Option<BoxedFuture<'a, ComputePermit>>,
}

impl<'a, T> ComputeFuture<'a, T> {
    pub fn new(
        work: BoxedFuture<'a, T>,
        supervisor: Arc<dyn Supervisor>,
        pool: &'a dyn ComputePool,
    ) -> ComputeFuture<'a, T> {
        let tenant = supervisor.tenant();
        ComputeFuture {
            work,
            pool,
            supervisor: Some(supervisor),
            tenant,
            queue: tenant,
            used_up: 0,
            permit: None,
        }
    }

    /// Makes the work start in long slices. Deferred requests have a separate queue, so that the tenant's other
    /// requests do not wait for all of them.
    pub fn defer(&mut self) {
        self.queue = self.tenant.part("deferred");
        self.used_up = SHORT_SLICES;
        self.queue_for_permit();
    }

    /// Joins the queue in the next step, so that no CPU is held while this one waits for admission.
    fn queue_for_permit(&mut self) {
        let pool = self.pool;
        let queue = self.queue;
        self.permit = Some(Box::pin(async move { in_shared_queue(pool.permit(queue)).await }));
    }

    fn poll_slice(&mut self, cx: &mut Context<'_>) -> Poll<T> {
        let ComputeFuture { work, pool, supervisor, used_up, permit, .. } = self;
        let acquired = match permit {
            Some(permit) => Some(ready!(permit.as_mut().poll(cx))),
            None => None,
        };
        *permit = None;
        let mut outcome = Poll::Pending;
        let mut compute = || outcome = supervised(supervisor, || work.as_mut().poll(cx));
        let pause = match acquired {
            None => run_in_slices(SliceLength::Short, compute),
            Some(own) => run_in_slices(SliceLength::Long, || pool.run(own, &mut compute)),
        };
        if pause == PauseReason::SliceUsedUp && outcome.is_pending() {
            *used_up = used_up.saturating_add(1);
            if *used_up >= SHORT_SLICES {
                self.queue_for_permit();
            }
        }
        outcome
    }
}

impl<T> Future for ComputeFuture<'_, T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        self.tenant.enter(|| self.poll_slice(cx))
    }
}

/// Runs a command's synchronous work with `supervisor` installed, so that the work can be
/// interrupted or aborted.
pub fn compute<T>(supervisor: Arc<dyn Supervisor>, work: impl FnOnce() -> Result<T>) -> Result<T> {
    supervised(&mut Some(supervisor), || catch_abort(work)?)
}

#[cfg(test)]
mod tests {
    use super::{BackgroundSupervisor, ComputeFuture, ComputePermit, ComputePool, SHORT_SLICES};
    use quire_errors::Result;
    use quire_execution::TimeSlice;
    use quire_execution::wait::{BoxedFuture, yield_now};
    use quire_memory::Tenant;
    use std::pin::pin;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::task::{Context, Poll, Waker};

    #[derive(Default)]
    struct Counting {
        granted: AtomicU32,
        used: AtomicU32,
    }

    impl ComputePool for Counting {
        fn on_start(&self) {}

        fn on_tick(&self, _: &dyn Fn() -> Result<()>) -> Result<bool> {
            Ok(true)
        }

        fn on_end(&self) {}

        fn permit(&self, _: Tenant) -> BoxedFuture<'static, ComputePermit> {
            self.granted.fetch_add(1, Ordering::Relaxed);
            Box::pin(std::future::ready(None))
        }

        fn run(&self, _: ComputePermit, compute: &mut dyn FnMut()) {
            self.used.fetch_add(1, Ordering::Relaxed);
            compute();
        }
    }

    async fn use_up(slices: u32) -> u32 {
        for _ in 0..slices {
            let mut slice = TimeSlice::begin();
            while !slice.is_over() {}
            yield_now().await;
        }
        slices
    }

    fn permits_for(slices: u32) -> (u32, u32) {
        let pool = Arc::new(Counting::default());
        let supervisor = Arc::new(BackgroundSupervisor::new(pool.clone(), "db"));
        let mut computing =
            pin!(ComputeFuture::new(Box::pin(use_up(slices)), supervisor, pool.as_ref()));
        let done = loop {
            if let Poll::Ready(done) =
                computing.as_mut().poll(&mut Context::from_waker(Waker::noop()))
            {
                break done;
            }
        };
        assert_eq!(done, slices);
        (pool.granted.load(Ordering::Relaxed), pool.used.load(Ordering::Relaxed))
    }

    #[test]
    fn short_request_stays_on_its_thread() {
        assert_eq!(permits_for(SHORT_SLICES - 1), (0, 0));
    }

    #[test]
    fn waiting_request_asks_for_no_cpu() {
        let pool = Arc::new(Counting::default());
        let supervisor = Arc::new(BackgroundSupervisor::new(pool.clone(), "db"));
        let compute_and_wait = std::future::poll_fn(|_| {
            let mut slice = TimeSlice::begin();
            while !slice.is_over() {}
            Poll::<()>::Pending
        });

        let mut request =
            pin!(ComputeFuture::new(Box::pin(compute_and_wait), supervisor, pool.as_ref()));
        for _ in 0..=SHORT_SLICES {
            assert!(request.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        }
        assert_eq!(pool.granted.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn long_request_moves_to_pool() {
        assert_eq!(permits_for(SHORT_SLICES + 2), (3, 3));
    }
}
