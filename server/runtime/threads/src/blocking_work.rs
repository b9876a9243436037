//! Chooses the thread for the blocking work of a command.
//!
//! Short work runs on Tokio's blocking pool, which limits the number of threads. Long work gets a
//! thread of its own, because enough of it would fill the pool and stop the background tasks that
//! share it, including the backup.

use crate::compute_threads::STACK_BYTES;
use quire_execution::wait::BoxedFuture;
use quire_request::host::BlockingWork;
use tokio::sync::oneshot;

/// Schedules `work`, even if the future is never polled. The future completes when the work has
/// returned or panicked, or if no thread could be started.
pub fn spawn(kind: BlockingWork, work: impl FnOnce() + Send + 'static) -> BoxedFuture<'static, ()> {
    // In each of these cases the sender is dropped, which wakes the receiver.
    let (running, ended) = oneshot::channel::<()>();
    let task = move || {
        work();
        drop(running);
    };

    match kind {
        BlockingWork::Short => drop(tokio::task::spawn_blocking(task)),
        BlockingWork::Long => start_thread(task),
    }

    Box::pin(async move {
        let _ = ended.await;
    })
}

fn start_thread(task: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().name("command".to_owned()).stack_size(STACK_BYTES);
    if let Err(error) = thread.spawn(task) {
        tracing::error!(target: "COMMAND", id = 7_100_311, %error, "Cannot start a thread");
    }
}

#[cfg(test)]
mod tests {
    use super::{BlockingWork, spawn};
    use std::collections::HashSet;
    use std::sync::mpsc;
    use std::time::Duration;
    use tokio::runtime::{Builder, Runtime};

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
            tokio::task::spawn_blocking(move || release.send(()));
            blocked.await;
        });

        assert_eq!(outcome.try_recv(), Ok(Ok(())));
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
