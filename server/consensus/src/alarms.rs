//! Timers of the replica thread: Raft ticks and delayed commit index broadcasts.

use std::time::{Duration, Instant};

/// Maximum number of missed ticks replayed after a stall. More would make a paused node conclude
/// that its peers had gone silent.
const TICKS_MADE_UP_MAX: u32 = 2;

/// How long the leader waits for another append to carry the new commit index before broadcasting
/// it separately. A client writing sequentially sends its next write within this time.
const COMMIT_UNTOLD_MAX: Duration = Duration::from_millis(1);

/// Sleep interval when ticks are disabled.
const LONG: Duration = Duration::from_secs(3_600);

pub(crate) struct Alarms {
    last_tick: Instant,
    /// Deadline for broadcasting the commit index.
    tell_commit: Option<Instant>,
}

impl Default for Alarms {
    fn default() -> Alarms {
        Alarms { last_tick: Instant::now(), tell_commit: None }
    }
}

impl Alarms {
    /// Returns the number of elapsed ticks to process.
    pub(crate) fn ticks_due(&self, tick: Duration) -> u32 {
        if tick.is_zero() {
            return 0;
        }
        let passed = self.last_tick.elapsed().as_micros() / tick.as_micros().max(1);
        u32::try_from(passed).unwrap_or(u32::MAX).min(TICKS_MADE_UP_MAX)
    }

    /// Records `ticks` as processed and drops any further backlog.
    pub(crate) fn ticked(&mut self, tick: Duration, ticks: u32) {
        self.last_tick += tick * ticks;
        if ticks > 0 && self.last_tick.elapsed() >= tick {
            self.last_tick = Instant::now();
        }
    }

    /// Returns whether a pending commit index broadcast is due, starting its timer if necessary.
    pub(crate) fn commit_is_due(&mut self, has_commit_to_tell: bool) -> bool {
        if !has_commit_to_tell {
            self.tell_commit = None;
            return false;
        }
        let now = Instant::now();
        *self.tell_commit.get_or_insert(now + COMMIT_UNTOLD_MAX) <= now
    }

    /// Returns how long to sleep before the next timer.
    pub(crate) fn until_next(&self, tick: Duration) -> Duration {
        let tick = if tick.is_zero() { LONG } else { tick };
        let Some(at) = self.tell_commit else { return tick };
        match at.saturating_duration_since(Instant::now()) {
            // Already due, but another thread is driving the member and will probably broadcast it.
            // Avoid spinning.
            Duration::ZERO => tick.min(COMMIT_UNTOLD_MAX),
            left => tick.min(left),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commit_broadcast_is_delayed_then_cleared() {
        let mut alarms = Alarms::default();
        assert!(!alarms.commit_is_due(true));
        assert!(alarms.until_next(Duration::ZERO) <= COMMIT_UNTOLD_MAX);
        std::thread::sleep(2 * COMMIT_UNTOLD_MAX);
        assert!(alarms.commit_is_due(true));
        assert_eq!(alarms.until_next(Duration::ZERO), COMMIT_UNTOLD_MAX, "an overdue broadcast must not cause a busy loop");
        assert!(!alarms.commit_is_due(false));
        assert_eq!(alarms.until_next(Duration::ZERO), LONG);
    }

    #[test]
    fn missed_ticks_are_capped() {
        let tick = Duration::from_millis(1);
        let mut alarms = Alarms::default();
        assert_eq!(alarms.ticks_due(Duration::ZERO), 0);
        std::thread::sleep(20 * tick);
        assert_eq!(alarms.ticks_due(tick), TICKS_MADE_UP_MAX);
        alarms.ticked(tick, TICKS_MADE_UP_MAX);
        assert_eq!(alarms.ticks_due(Duration::from_secs(9)), 0);
    }
}
