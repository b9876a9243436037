//! Session job statistics for `serverStatus.logicalSessionRecordCache`.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Statistics of a periodic session job: its run count and the results of its last run.
#[derive(Clone, Copy, Debug, Default)]
pub struct SessionJobStats {
    pub count: usize,
    pub took: Duration,
    pub at_millis: i64,
    pub used: usize,
    pub ended: usize,
    /// Cursors closed because their session ended.
    pub cursors_closed: usize,
}

#[derive(Default)]
pub struct SessionStats {
    /// The job that writes `config.system.sessions`.
    refreshes: Mutex<SessionJobStats>,
    /// The job that deletes expired retryable write records.
    reaps: Mutex<SessionJobStats>,
    /// Cursors closed with their sessions since the last refresh.
    cursors_closed: AtomicUsize,
}

impl SessionStats {
    pub fn closed_cursors(&self, count: usize) {
        self.cursors_closed.fetch_add(count, Ordering::Relaxed);
    }

    pub fn refreshed(&self, run: SessionJobStats) {
        let cursors_closed = self.cursors_closed.swap(0, Ordering::Relaxed);
        note(&self.refreshes, SessionJobStats { cursors_closed, ..run });
    }

    pub fn reaped(&self, run: SessionJobStats) {
        note(&self.reaps, run);
    }

    pub fn refreshes(&self) -> SessionJobStats {
        *self.refreshes.lock()
    }

    pub fn reaps(&self) -> SessionJobStats {
        *self.reaps.lock()
    }
}

fn note(job: &Mutex<SessionJobStats>, run: SessionJobStats) {
    let mut job = job.lock();
    *job = SessionJobStats { count: job.count.saturating_add(1), ..run };
}
