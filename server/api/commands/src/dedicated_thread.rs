//! Runs long blocking work on a dedicated thread.

use parking_lot::Mutex;
use quire_errors::{CommandError, Result};
use quire_execution::wait::Signal;
use std::sync::Arc;

struct Outcome<T> {
    value: Mutex<Option<T>>,
    ended: Signal,
}

/// Notifies the waiter on drop, even if the work panics.
struct NotifyOnDrop<T>(Arc<Outcome<T>>);

impl<T> Drop for NotifyOnDrop<T> {
    fn drop(&mut self) {
        self.0.ended.notify();
    }
}

/// Runs `work` on a new thread and awaits its result. If the future is dropped, the work still runs
/// to completion.
pub async fn run_on_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T> {
    let outcome = Arc::new(Outcome { value: Mutex::new(None), ended: Signal::default() });
    let guard = NotifyOnDrop(outcome.clone());
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || *guard.0.value.lock() = Some(work()))
        .map_err(|error| {
            CommandError::internal(format!("failed to spawn thread {name}: {error}"))
        })?;
    outcome.ended.changed_since(0).await;
    let value = outcome.value.lock().take();
    value.ok_or_else(|| CommandError::internal(format!("thread {name} exited without a result")))
}
