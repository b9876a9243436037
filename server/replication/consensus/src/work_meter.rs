//! Publishes the progress of a member, so that the watchdog can read it without the member's lock.

use crate::watchdog::Sample;
use quire_log::LogIndex;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Default)]
pub(crate) struct WorkMeter {
    steps: AtomicU64,
    bytes: AtomicU64,
    /// Zero if no entry is blocked.
    blocked_entry: AtomicU64,
}

impl WorkMeter {
    /// Records the start of a log append or an apply step.
    pub(crate) fn begin_step(&self, bytes: usize) {
        self.bytes.store(bytes as u64, Ordering::Relaxed);
        self.steps.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn set_blocked_entry(&self, entry: Option<LogIndex>) {
        self.blocked_entry.store(entry.map_or(0, |index| index.0), Ordering::Relaxed);
    }

    /// Returns a sample with the markers that this meter records.
    pub(crate) fn sample(&self) -> Sample {
        let blocked_entry = self.blocked_entry.load(Ordering::Relaxed);
        Sample {
            steps: self.steps.load(Ordering::Relaxed),
            step_bytes: self.bytes.load(Ordering::Relaxed),
            blocked_entry: (blocked_entry != 0).then_some(blocked_entry),
            ..Sample::default()
        }
    }
}
