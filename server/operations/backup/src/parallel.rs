//! An order-preserving parallel map, which overlaps transfers and compression in bounded memory.

use crate::{BackupError, BackupResult};
use std::collections::VecDeque;
use std::thread;

/// Runs `work` on up to `threads` items at a time, and passes the results to `consume` in the order
/// of the items. Stops at the first error, after waiting for the work in progress.
///
/// If `threads` is 1, everything runs on the caller's thread, which keeps simulations
/// deterministic.
pub(crate) fn for_each_ordered<T: Send, R: Send>(
    threads: usize,
    items: impl Iterator<Item = T>,
    work: impl Fn(T) -> BackupResult<R> + Sync,
    mut consume: impl FnMut(R) -> BackupResult<()>,
) -> BackupResult<()> {
    let mut items = items.fuse();
    if threads <= 1 {
        return items.try_for_each(|item| consume(work(item)?));
    }

    let work = &work;
    thread::scope(|scope| {
        let mut running = VecDeque::new();
        loop {
            // Start one thread per item, up to the concurrency limit.
            for item in items.by_ref().take(threads - running.len()) {
                let builder = thread::Builder::new().name("backup".to_owned());
                let handle = builder.spawn_scoped(scope, move || work(item));
                running.push_back(handle.map_err(BackupError::local)?);
            }

            // Wait for the oldest thread, so that the results stay in order.
            let Some(oldest) = running.pop_front() else { return Ok(()) };
            let outcome =
                oldest.join().map_err(|_| BackupError::local("a backup thread panicked"))?;
            consume(outcome?)?;
        }
    })
}
