//! In-memory ring buffers of recent log lines, for `getLog`.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The number of recent log lines kept in memory, the same as in mongod.
pub(crate) const LINES_MAX: usize = 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecentLog {
    Global,
    /// Lines tagged `startupWarnings`, about the host and configuration.
    StartupWarnings,
}

#[derive(Debug, Clone, Default)]
pub struct Recent {
    /// The total number of lines written to this log.
    pub total: u64,
    /// The most recent lines, oldest first, without newlines.
    pub lines: Vec<Arc<str>>,
}

#[derive(Default)]
pub(crate) struct RecentLines {
    global: Mutex<Ring>,
    startup_warnings: Mutex<Ring>,
}

#[derive(Default)]
struct Ring {
    total: u64,
    lines: VecDeque<Arc<str>>,
}

impl RecentLines {
    pub(crate) fn push(&self, log: RecentLog, line: &Arc<str>) {
        let mut ring = self.ring(log);
        ring.total = ring.total.saturating_add(1);
        if ring.lines.len() == LINES_MAX {
            ring.lines.pop_front();
        }
        ring.lines.push_back(Arc::clone(line));
    }

    pub(crate) fn of(&self, log: RecentLog) -> Recent {
        let ring = self.ring(log);
        Recent { total: ring.total, lines: ring.lines.iter().cloned().collect() }
    }

    pub(crate) fn clear(&self, log: RecentLog) {
        *self.ring(log) = Ring::default();
    }

    fn ring(&self, log: RecentLog) -> MutexGuard<'_, Ring> {
        let ring = match log {
            RecentLog::Global => &self.global,
            RecentLog::StartupWarnings => &self.startup_warnings,
        };
        // Ignore lock poisoning: a panic cannot leave the ring buffer inconsistent.
        ring.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
