//! What `serverStatus.logicalSessionRecordCache` tells of the jobs around sessions.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// One kind of job: how often it ran, and how its last run went.
#[derive(Clone, Copy, Debug, Default)]
pub struct Job {
    pub count: usize,
    pub took: Duration,
    pub at_millis: i64,
    pub used: usize,
    pub ended: usize,
    /// Cursors whose sessions were over.
    pub cursors_closed: usize,
}

/// The jobs of a server since its start.
#[derive(Default)]
pub struct SessionStats {
    /// Writing the collection.
    refreshes: Mutex<Job>,
    /// Forgetting records of numbered writes.
    reaps: Mutex<Job>,
    /// Cursors that ended with their sessions since the collection was written last.
    cursors_closed: AtomicUsize,
}

impl SessionStats {
    pub fn closed_cursors(&self, count: usize) {
        self.cursors_closed.fetch_add(count, Ordering::Relaxed);
    }

    pub fn refreshed(&self, run: Job) {
        let cursors_closed = self.cursors_closed.swap(0, Ordering::Relaxed);
        note(&self.refreshes, Job { cursors_closed, ..run });
    }

    pub fn reaped(&self, run: Job) {
        note(&self.reaps, run);
    }

    pub fn refreshes(&self) -> Job {
        *self.refreshes.lock()
    }

    pub fn reaps(&self) -> Job {
        *self.reaps.lock()
    }
}

fn note(job: &Mutex<Job>, run: Job) {
    let mut job = job.lock();
    *job = Job { count: job.count.saturating_add(1), ..run };
}
