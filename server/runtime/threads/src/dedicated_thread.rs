//! Runs the blocking work of a command, such as `validate`, on a thread of its own.
//!
//! Such work can take minutes. On Tokio's blocking pool, which is bounded, enough of it would stop
//! the background tasks that share the pool, including the backup.

use crate::compute_threads::STACK_BYTES;
use quire_execution::wait::BoxedFuture;
use tokio::sync::oneshot;

/// Starts `work` immediately. The future completes when the work has returned or panicked, or if
/// no thread could be started.
pub fn spawn(work: impl FnOnce() + Send + 'static) -> BoxedFuture<'static, ()> {
    // In each of these cases the sender is dropped, which wakes the receiver.
    let (running, ended) = oneshot::channel::<()>();
    let thread = std::thread::Builder::new().name("command".to_owned()).stack_size(STACK_BYTES);
    let started = thread.spawn(move || {
        work();
        drop(running);
    });
    if let Err(error) = started {
        tracing::error!(target: "COMMAND", id = 7_100_311, %error, "Cannot start a thread");
    }

    Box::pin(async move {
        let _ = ended.await;
    })
}

#[cfg(test)]
mod tests {
    use super::spawn;
    use std::sync::mpsc;
    use std::time::Duration;
    use tokio::runtime::Builder;

    #[test]
    fn blocked_work_leaves_the_blocking_pool_free() {
        let runtime = Builder::new_current_thread().max_blocking_threads(1).build().unwrap();
        let (release, released) = mpsc::channel();
        let (report, outcome) = mpsc::channel();

        // The work waits for a task that needs the pool's only thread.
        runtime.block_on(async {
            let wait = move || report.send(released.recv_timeout(Duration::from_secs(60))).unwrap();
            let blocked = spawn(wait);
            tokio::task::spawn_blocking(move || release.send(()));
            blocked.await;
        });

        assert_eq!(outcome.try_recv(), Ok(Ok(())));
    }

    #[tokio::test]
    async fn panic_wakes_the_caller() {
        spawn(|| panic!("injected")).await;
    }
}
