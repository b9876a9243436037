//! Rate limiting for recurring link warnings, so that a client that keeps retrying cannot flood the
//! log.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Minimum interval between two warnings with the same reason about the same node.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of (reason, node) pairs whose last warning time is tracked. Above it, a warning
/// may be repeated early.
const SUBJECTS_MAX: usize = 256;

type Subject = (&'static str, u64);

#[derive(Debug, Default)]
pub(crate) struct PeerLogLimiter {
    last: Mutex<HashMap<Subject, Instant>>,
}

impl PeerLogLimiter {
    /// Returns whether a warning with this reason about this node may be logged now, and if so
    /// records the time.
    pub(crate) fn is_due(&self, reason: &'static str, node: u64) -> bool {
        self.is_due_at(reason, node, Instant::now())
    }

    fn is_due_at(&self, reason: &'static str, node: u64, now: Instant) -> bool {
        let mut last = self.last.lock();
        let recent = |then: &Instant| now.saturating_duration_since(*then) < LOG_INTERVAL;
        if last.get(&(reason, node)).is_some_and(recent) {
            return false;
        }
        if last.len() >= SUBJECTS_MAX {
            last.retain(|_, then| recent(then));
        }
        if last.len() >= SUBJECTS_MAX {
            last.clear();
        }
        last.insert((reason, node), now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_once_per_subject_per_minute() {
        let notices = PeerLogLimiter::default();
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        let cases = [
            ("key", 0, 0, true),
            ("key", 0, 59, false),
            ("key", 1, 59, true),
            ("name", 0, 59, true),
            ("key", 0, 60, true),
            ("key", 0, 61, false),
        ];
        for (reason, node, seconds, due) in cases {
            let is_due = notices.is_due_at(reason, node, after(seconds));
            assert_eq!(is_due, due, "{reason} {node} after {seconds} s");
        }
    }

    #[test]
    fn subjects_are_bounded() {
        let notices = PeerLogLimiter::default();
        for node in 0..10 * SUBJECTS_MAX as u64 {
            notices.is_due("key", node);
        }
        assert!(notices.last.lock().len() <= SUBJECTS_MAX);
    }
}
