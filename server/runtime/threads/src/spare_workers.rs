//! Spare Tokio workers, which replace those that are stalled.
//!
//! Tokio can neither add a worker nor take one from a thread that does not cooperate. The runtime therefore starts with
//! more workers than it needs, and a task blocks each spare one. Tokio considers such a worker busy, so it never wakes it.

use crate::compute_threads::{cpu_count, has_worker};
use parking_lot::Mutex;
use std::convert::Infallible;
use std::env;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::time::Duration;
use tokio::runtime::{Builder, Handle};
use tokio::task::block_in_place;
use tokio::time::sleep;

const SPARES_MIN: usize = 8;

/// How long a worker's tasks wait for another worker, before the attempt to put it on standby is abandoned.
const STEAL_TIMEOUT: Duration = Duration::from_millis(5);
const RETRY_AFTER: Duration = Duration::from_millis(20);

static ON_STANDBY: AtomicUsize = AtomicUsize::new(0);

/// Returns the number of workers that serve clients while none is stalled. Tokio's own variable overrides it.
fn active_count() -> usize {
    let configured = env::var("TOKIO_WORKER_THREADS").ok().and_then(|count| count.parse().ok());
    configured.filter(|count| *count > 0).unwrap_or_else(cpu_count)
}

/// One tenant can stall almost twice the active workers before it is suspended.
pub(crate) fn spare_count() -> usize {
    (2 * cpu_count()).max(SPARES_MIN)
}

/// Returns a builder for a runtime that has spare workers.
pub fn runtime_builder() -> Builder {
    builder_with(active_count() + spare_count())
}

fn builder_with(workers: usize) -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(workers);

    // No other worker can steal the task in a worker's LIFO slot, so it would wait for the end of a stall.
    builder.disable_lifo_slot(); // If you set RUSTFLAGS, add `--cfg tokio_unstable`.
    builder
}

/// Returns the number of spare workers that are blocked.
pub(crate) fn standby_count() -> usize {
    ON_STANDBY.load(Ordering::Relaxed)
}

/// Must be dropped before the runtime, which cannot shut down while a worker is on standby.
pub struct SpareWorkers {
    runtime: Handle,
    /// Each sender keeps one worker on standby until it is dropped.
    standby: Mutex<Vec<Sender<Infallible>>>,
}

impl SpareWorkers {
    /// Puts the spare workers of a runtime from [`runtime_builder`] on standby.
    pub fn start(runtime: Handle) -> SpareWorkers {
        let spares = SpareWorkers { runtime, standby: Mutex::default() };
        spares.set_in_service(0);
        spares
    }

    /// Lets `count` spare workers run tasks, and returns the others to standby.
    pub(crate) fn set_in_service(&self, count: usize) {
        self.standby.lock().resize_with(spare_count().saturating_sub(count), || {
            let (release, released) = channel();
            self.runtime.spawn(stand_by(released));
            release
        });
    }
}

/// Blocks a worker that has no other tasks, until the sender is dropped.
async fn stand_by(released: Receiver<Infallible>) {
    while !drain_worker() {
        sleep(RETRY_AFTER).await;
        if released.try_recv() == Err(TryRecvError::Disconnected) {
            return;
        }
    }

    ON_STANDBY.fetch_add(1, Ordering::Relaxed);
    let _ = released.recv();
    ON_STANDBY.fetch_sub(1, Ordering::Relaxed);
}

/// Lets the other workers steal all tasks of this thread's worker. Returns whether they did, and this thread still
/// has the worker. Workers steal only when they are idle.
fn drain_worker() -> bool {
    // Tasks that have yielded cannot be stolen. `block_in_place` moves them to the run queue, and then takes the
    // worker back unless another thread was faster.
    block_in_place(|| {});
    if !has_worker() {
        return false;
    }

    // This task joins the end of the run queue, which also wakes another worker.
    let (notify_stolen, stolen) = channel();
    tokio::spawn(async move { notify_stolen.send(()) });
    stolen.recv_timeout(STEAL_TIMEOUT).is_ok()
}

#[cfg(test)]
mod tests {
    use super::{SpareWorkers, builder_with, spare_count, standby_count};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc::channel;
    use std::thread;
    use std::time::{Duration, Instant};
    use tokio::runtime::Runtime;

    const TIMEOUT: Duration = Duration::from_secs(120);

    fn wait_until(holds: impl Fn() -> bool) {
        let began = Instant::now();
        while !holds() {
            assert!(began.elapsed() < TIMEOUT);
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Spawns tasks that yield until the runtime ends, and returns the numbers of their steps.
    fn spawn_counters<F: Future + Send + 'static>(
        runtime: &Runtime,
        pause: fn() -> F,
    ) -> Vec<Arc<AtomicUsize>> {
        let counters = Vec::from_iter((0..20).map(|_| Arc::new(AtomicUsize::new(0))));
        for counter in &counters {
            let counter = Arc::clone(counter);
            runtime.spawn(async move {
                loop {
                    counter.fetch_add(1, Ordering::Relaxed);
                    pause().await;
                }
            });
        }
        counters
    }

    fn wait_until_all_advance(counters: &[Arc<AtomicUsize>]) {
        for counter in counters {
            let before = counter.load(Ordering::Relaxed);
            wait_until(|| counter.load(Ordering::Relaxed) > before);
        }
    }

    #[test]
    fn task_that_a_stalled_step_has_woken_runs_on_another_worker() {
        let runtime = builder_with(2).build().unwrap();
        let stalled = runtime.spawn(async {
            let (notify, notified) = channel();
            tokio::spawn(async move { notify.send(()) });
            notified.recv_timeout(TIMEOUT)
        });
        assert_eq!(runtime.block_on(stalled).unwrap(), Ok(()));
    }

    /// One test, because the number of workers on standby is global.
    #[test]
    fn spare_worker_serves_only_while_in_service_and_strands_no_task() {
        let runtime = builder_with(1 + spare_count()).enable_time().build().unwrap();
        let spares = SpareWorkers::start(runtime.handle().clone());
        wait_until(|| standby_count() == spare_count());

        // Block the only active worker.
        let (unblock, unblocked) = channel::<()>();
        let (notify_blocked, blocked) = channel();
        runtime.spawn(async move { notify_blocked.send(()).map(|()| unblocked.recv()) });
        blocked.recv().unwrap();
        let queued = runtime.spawn(async {});
        thread::sleep(Duration::from_millis(50));
        assert!(!queued.is_finished());

        spares.set_in_service(1);
        wait_until(|| queued.is_finished());
        drop(unblock);

        // Tokio keeps these tasks outside the run queue while they yield.
        let deferred = spawn_counters(&runtime, tokio::task::yield_now);
        for in_service in [2, 0].repeat(5) {
            spares.set_in_service(in_service);
            wait_until(|| standby_count() == spare_count() - in_service);
            wait_until_all_advance(&deferred);
        }

        // A worker with one of these tasks is never idle, so it does not steal.
        spares.set_in_service(2);
        wait_until(|| standby_count() == spare_count() - 2);
        let requeued = spawn_counters(&runtime, quire_execution::wait::yield_now);
        wait_until_all_advance(&requeued);
        spares.set_in_service(0);
        thread::sleep(Duration::from_millis(200));
        wait_until_all_advance(&requeued);

        drop(spares);
        wait_until(|| standby_count() == 0);
    }
}
