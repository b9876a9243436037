//! Overlaps transfers and compression, with bounded memory.

use crate::{BackupError, BackupResult};
use std::collections::VecDeque;

/// Runs `work` on up to `threads` items at a time, and passes the results to `consume` in order.
/// Stops at the first error. With one thread, everything runs on the caller's thread.
pub(crate) fn for_each_ordered<T: Send, R: Send>(
    threads: usize,
    items: impl Iterator<Item = T>,
    work: impl Fn(T) -> BackupResult<R> + Sync,
    mut consume: impl FnMut(R) -> BackupResult<()>,
) -> BackupResult<()> {
    let (mut items, work) = (items.fuse(), &work);
    if threads <= 1 {
        return items.try_for_each(|item| consume(work(item)?));
    }
    std::thread::scope(|scope| {
        let mut running = VecDeque::new();
        loop {
            for item in items.by_ref().take(threads - running.len()) {
                let thread = std::thread::Builder::new().name("backup".to_owned());
                let started = thread.spawn_scoped(scope, move || work(item));
                running.push_back(started.map_err(BackupError::local)?);
            }
            let Some(oldest) = running.pop_front() else { return Ok(()) };
            consume(oldest.join().map_err(|_| BackupError::local("a backup thread panicked"))??)?;
        }
    })
}
