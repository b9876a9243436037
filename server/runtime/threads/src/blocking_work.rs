//! Chooses the thread for the blocking work of a command.
//!
//! Short work runs on Tokio's blocking pool, which limits the number of threads. Long work gets a
//! thread of its own, because enough of it would fill the pool and stop the background tasks that
//! share it, including the backup.

use crate::compute_threads::STACK_BYTES;
use quire_execution::wait::BoxedFuture;
use quire_memory::{FairSemaphore, MemoryAccount, PermitDuration, Tenant};
use quire_request::host::BlockingWork;
use std::sync::LazyLock;
use tokio::sync::oneshot;

/// The number of threads for long work. Further work waits without a thread.
const LONG_THREADS_MAX: usize = 8;

static LONG_THREADS: LazyLock<FairSemaphore> =
    LazyLock::new(|| FairSemaphore::new(LONG_THREADS_MAX, PermitDuration::Unbounded));

/// Runs `work` under the caller's memory account. Short work is scheduled at once, and long work
/// while the future is polled. The future completes when the work has returned or panicked, or if no
/// thread could be started.
pub fn spawn(kind: BlockingWork, work: impl FnOnce() + Send + 'static) -> BoxedFuture<'static, ()> {
    // In each of these cases the sender is dropped, which wakes the receiver.
    let (running, ended) = oneshot::channel::<()>();
    let ended = async move {
        let _ = ended.await;
    };
    let account = MemoryAccount::current().unwrap_or_default();
    let task = move || {
        account.enter(work);
        drop(running);
    };

    match kind {
        BlockingWork::Short => {
            tokio::task::spawn_blocking(task);
            Box::pin(ended)
        }
        BlockingWork::Long => Box::pin(async move {
            let permit = LONG_THREADS.acquire(Tenant::current()).await;
            start_thread(move || {
                task();
                drop(permit);
            });
            ended.await;
        }),
    }
}

fn start_thread(task: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().name("command".to_owned()).stack_size(STACK_BYTES);
    if let Err(error) = thread.spawn(task) {
        tracing::error!(target: "COMMAND", id = 7_100_311, %error, "Cannot start a thread");
    }
}

#[cfg(test)]
mod tests {
    use super::{BlockingWork, LONG_THREADS_MAX, spawn};
    use quire_memory::Tenant;
    use std::collections::HashSet;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc;
    use std::task::{Context, Waker};
    use std::time::Duration;
    use tokio::runtime::{Builder, Runtime};
    use tokio::sync::RwLock;

    fn runtime_with_one_blocking_thread() -> Runtime {
        let mut builder = Builder::new_current_thread();
        builder.max_blocking_threads(1).thread_keep_alive(Duration::from_secs(600));
        builder.build().unwrap()
    }

    #[test]
    fn long_work_leaves_the_blocking_pool_free() {
        let (release, released) = mpsc::channel();
        let (report, outcome) = mpsc::channel();

        // The work waits for a task that needs the pool's only thread.
        runtime_with_one_blocking_thread().block_on(async {
            let wait = move || report.send(released.recv_timeout(Duration::from_secs(60))).unwrap();
            let blocked = spawn(BlockingWork::Long, wait);
            let releasing = async { tokio::task::spawn_blocking(move || release.send(())).await };
            let _ = tokio::join!(biased; blocked, releasing);
        });

        assert_eq!(outcome.try_recv(), Ok(Ok(())));
    }

    #[tokio::test]
    async fn long_work_beyond_the_tenants_share_waits_without_a_thread() {
        let gate = Arc::new(RwLock::new(()));
        let started = Arc::new(AtomicUsize::new(0));
        let closed = gate.write().await;
        for _ in 0..100 {
            let gate = gate.clone();
            let started = started.clone();
            let mut work = spawn(BlockingWork::Long, move || {
                started.fetch_add(1, Ordering::Relaxed);
                drop(gate.blocking_read());
            });
            let mut context = Context::from_waker(Waker::noop());
            assert!(
                Tenant::of_database("busy").enter(|| work.as_mut().poll(&mut context)).is_pending()
            );
        }

        spawn(BlockingWork::Long, || {}).await;
        assert!(started.load(Ordering::Relaxed) < LONG_THREADS_MAX);
        drop(closed);
    }

    #[test]
    fn short_work_shares_the_blocking_pool() {
        let (report, reports) = mpsc::channel();

        runtime_with_one_blocking_thread().block_on(async {
            for report in vec![report; 10] {
                let identify = move || report.send(std::thread::current().id()).unwrap();
                spawn(BlockingWork::Short, identify).await;
            }
        });

        let threads: HashSet<_> = reports.try_iter().collect();
        assert_eq!(threads.len(), 1);
    }

    #[tokio::test]
    async fn panic_wakes_the_caller() {
        for kind in [BlockingWork::Short, BlockingWork::Long] {
            spawn(kind, || panic!("injected")).await;
        }
    }
}
