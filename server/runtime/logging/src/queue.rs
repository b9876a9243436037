//! The bounded queue between logging callers and the writer thread.
//!
//! Callers never wait for the disk, and a stalled disk costs at most [`BYTES_MAX`] of memory. Lines
//! that do not fit are dropped, and the count is logged before the next accepted line.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Maximum total size of queued lines.
pub(crate) const BYTES_MAX: usize = 16 << 20;

pub(crate) enum QueuedLine {
    Line(Arc<str>),
    /// The number of log lines dropped at this position because the queue was full.
    Dropped(u64),
    Rotate(SyncSender<io::Result<()>>),
}

#[derive(Default)]
struct State {
    entries: Vec<QueuedLine>,
    bytes: usize,
    /// The total numbers of log lines queued and written so far. A flush uses them to wait only for
    /// the lines queued before it.
    accepted: u64,
    finished: u64,
    dropped: u64,
    unreported_drops: u64,
}

#[derive(Default)]
pub(crate) struct LineQueue {
    state: Mutex<State>,
    filled: Condvar,
    emptied: Condvar,
}

impl LineQueue {
    /// Queues a line, or counts it as dropped if the queue is full.
    pub(crate) fn push(&self, line: Arc<str>) {
        let mut state = self.state();
        if state.bytes.saturating_add(line.len()) > BYTES_MAX {
            state.dropped = state.dropped.saturating_add(1);
            state.unreported_drops = state.unreported_drops.saturating_add(1);
            return;
        }
        let dropped = std::mem::take(&mut state.unreported_drops);
        if dropped > 0 {
            state.accept(QueuedLine::Dropped(dropped));
        }
        state.bytes = state.bytes.saturating_add(line.len());
        state.accept(QueuedLine::Line(line));
        self.filled.notify_one();
    }

    /// Asks the writer to rotate the file and waits for the result.
    pub(crate) fn rotate(&self, timeout: Duration) -> io::Result<()> {
        let (answer, answered) = mpsc::sync_channel(1);
        self.state().accept(QueuedLine::Rotate(answer));
        self.filled.notify_one();
        match answered.recv_timeout(timeout) {
            Ok(result) => result,
            Err(RecvTimeoutError::Timeout) => Err(io::Error::from(io::ErrorKind::TimedOut)),
            Err(RecvTimeoutError::Disconnected) => {
                Err(io::Error::other("the log writer thread has stopped"))
            }
        }
    }

    /// Waits until all earlier entries are written. Returns false on timeout.
    pub(crate) fn flush(&self, timeout: Duration) -> bool {
        let deadline = Instant::now().checked_add(timeout);
        let mut state = self.state();
        let target = state.accepted;
        while state.finished < target {
            let left = deadline
                .map_or(timeout, |deadline| deadline.saturating_duration_since(Instant::now()));
            if left.is_zero() {
                return false;
            }
            state =
                self.emptied.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        true
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.state().dropped
    }

    /// Waits until the queue is not empty, then removes and returns all its entries.
    pub(crate) fn take(&self) -> Vec<QueuedLine> {
        let mut state = self.state();
        while state.entries.is_empty() {
            state = self.filled.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        std::mem::take(&mut state.entries)
    }

    /// Marks dequeued log lines as written. Their bytes are released only now, so that lines held
    /// by a slow writer still count against the queue's size limit.
    pub(crate) fn finish(&self, entries: usize, bytes: usize) {
        let mut state = self.state();
        state.finished = state.finished.saturating_add(entries as u64);
        state.bytes = state.bytes.saturating_sub(bytes);
        self.emptied.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Ignore poisoning: no update under this lock can panic halfway.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn accept(&mut self, entry: QueuedLine) {
        self.entries.push(entry);
        self.accepted = self.accepted.saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalled_writer_drops_lines_without_blocking() {
        let queue = LineQueue::default();
        let line: Arc<str> = "x".repeat(1 << 20).into();
        for _ in 0..20 {
            queue.push(Arc::clone(&line));
        }
        assert_eq!(queue.dropped(), 4);
        assert!(!queue.flush(Duration::from_millis(1)));

        let taken = queue.take();
        assert_eq!(taken.len(), 16);
        queue.push(Arc::clone(&line));
        assert_eq!(queue.dropped(), 5, "lines held by the writer still count");

        queue.finish(taken.len(), BYTES_MAX);
        queue.push(line);
        let entries = queue.take();
        assert!(matches!(entries.as_slice(), [QueuedLine::Dropped(5), QueuedLine::Line(_)]));
        queue.finish(entries.len(), 1 << 20);
        assert!(queue.flush(Duration::ZERO));
    }

    #[test]
    fn rotation_without_writer_times_out() {
        let error = LineQueue::default().rotate(Duration::from_millis(1)).expect_err("no writer");
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
