//! Admission control for Tokio's workers.
//!
//! Tokio runs tasks in order of arrival, so a request waits for one step of every task before it. A tenant
//! with many connections and steps of milliseconds could delay it for seconds. Each step is therefore
//! measured, and a tenant whose long steps use much CPU time is *congested*: its requests wait here, and
//! only one for each worker enters Tokio's queue. Other tenants then wait for about one step, whatever
//! code it runs. A congested tenant still gets all the CPU time that the others leave.

use quire_execution::thread_cpu_time;
use quire_execution::wait::BoxedFuture;
use quire_memory::{FairSemaphore, PermitDuration, Tenant};
use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Shorter steps, such as point reads, are ignored, because admission would be much of their cost. Each
/// connection that repeats them can delay other tenants by this long.
const LONG_STEP: Duration = Duration::from_micros(100);

/// Leaky bucket: a long step adds this multiple of its CPU time to a debt that drains in real time. The debt
/// therefore grows if such steps use more than a quarter of a CPU.
const DEBT_FACTOR: u32 = 4;
const CONGESTED_DEBT: Duration = Duration::from_millis(50);
const DEBT_MAX: Duration = Duration::from_secs(1);

/// Tenants that share a slot are congested together, and then take turns.
const SLOTS: usize = 256;

pub(crate) struct WorkerAdmission {
    turns: FairSemaphore,
    created: Instant,
    /// When each debt will have drained, in microseconds since `created`.
    drained_at: [AtomicU64; SLOTS],
}

/// A simultaneous reading of the monotonic clock and the thread's CPU clock.
#[derive(Clone, Copy)]
struct ClockReading {
    wall: Instant,
    cpu: Duration,
}

thread_local! {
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

/// Runs `work`, which has a CPU of the compute pool, without counting it for the current step.
pub(crate) fn exclude_from_step(work: impl FnOnce()) {
    let before = thread_cpu_time();
    work();
    let excluded = thread_cpu_time().saturating_sub(before);
    LAST_READING
        .set(LAST_READING.get().map(|last| ClockReading { cpu: last.cpu + excluded, ..last }));
}

impl WorkerAdmission {
    pub(crate) fn new(workers: usize) -> WorkerAdmission {
        WorkerAdmission {
            turns: FairSemaphore::new(workers, PermitDuration::TimeSlice),
            created: Instant::now(),
            drained_at: [const { AtomicU64::new(0) }; SLOTS],
        }
    }

    /// Returns a future to await before the tenant's next step, if it is congested.
    pub(crate) fn turn(&self, tenant: Tenant) -> Option<BoxedFuture<'static, ()>> {
        if self.debt(tenant) < CONGESTED_DEBT {
            return None;
        }

        // The permit ends before the step, which may wait for the disk or leave the worker.
        let permit = self.turns.acquire(tenant);
        Some(Box::pin(async move {
            let _permit = permit.await;
            // The worker polls its sockets and runs its other tasks first.
            tokio::task::yield_now().await;
        }))
    }

    /// Runs `step`, and adds to the tenant's debt if it is long.
    pub(crate) fn measure(&self, tenant: impl FnOnce() -> Tenant, step: impl FnOnce()) {
        let started = Instant::now();
        refresh_reading(started);
        step();
        if started.elapsed() < LONG_STEP {
            return;
        }

        let cpu_time = cpu_time_since(started);
        if cpu_time >= LONG_STEP {
            let tenant = tenant();
            // Concurrent updates may lose a step, which does no harm.
            let debt = (self.debt(tenant) + cpu_time * DEBT_FACTOR).min(DEBT_MAX);
            let drained_at = self.created.elapsed() + debt;
            self.slot(tenant).store(drained_at.as_micros() as u64, Ordering::Relaxed);
        }
    }

    fn debt(&self, tenant: Tenant) -> Duration {
        Duration::from_micros(self.slot(tenant).load(Ordering::Relaxed))
            .saturating_sub(self.created.elapsed())
    }

    fn slot(&self, tenant: Tenant) -> &AtomicU64 {
        &self.drained_at[tenant.slot(SLOTS)]
    }
}

#[cfg(test)]
mod tests {
    use super::{CONGESTED_DEBT, DEBT_MAX, WorkerAdmission, exclude_from_step};
    use quire_execution::thread_cpu_time;
    use quire_memory::Tenant;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    const HOSTILE: Tenant = Tenant::ANONYMOUS;

    fn compute() {
        let end = thread_cpu_time() + DEBT_MAX / 4;
        while thread_cpu_time() < end {}
    }

    #[test]
    fn only_computing_congests_a_tenant() {
        let admission = WorkerAdmission::new(1);
        admission.measure(|| HOSTILE, || std::thread::sleep(2 * CONGESTED_DEBT));
        admission.measure(|| HOSTILE, || exclude_from_step(compute));
        assert!(admission.turn(HOSTILE).is_none());

        admission.measure(|| HOSTILE, compute);
        assert!(admission.turn(HOSTILE).is_some());
        assert!(admission.turn(Tenant::WITHOUT_DATABASE).is_none());
    }

    #[test]
    fn many_steps_of_a_fraction_of_a_millisecond_add_debt() {
        let admission = WorkerAdmission::new(1);
        let mut charged = 0;
        for _ in 0..100 {
            let tenant = || {
                charged += 1;
                HOSTILE
            };
            admission.measure(tenant, || {
                let end = thread_cpu_time() + Duration::from_micros(300);
                while thread_cpu_time() < end {}
            });
        }
        assert_eq!(charged, 100);
    }

    #[tokio::test]
    async fn request_overtakes_a_congested_tenant() {
        let admission = WorkerAdmission::new(1);
        admission.slot(HOSTILE).store(u64::MAX, Ordering::Relaxed);
        let steps = Arc::new(AtomicUsize::new(0));

        let mut hostile = tokio::task::JoinSet::new();
        for _ in 0..100 {
            let turn = admission.turn(HOSTILE).unwrap();
            let steps = steps.clone();
            hostile.spawn(async move {
                turn.await;
                steps.fetch_add(1, Ordering::Relaxed);
            });
        }

        let steps_before = tokio::spawn(async move { steps.load(Ordering::Relaxed) });
        assert!(steps_before.await.unwrap() <= 2);
        hostile.join_all().await;
    }
}
