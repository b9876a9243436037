//! Timers of the replica thread: Raft ticks and delayed commit index broadcasts.

use std::time::{Duration, Instant};

/// Maximum number of missed ticks replayed after a stall. More would make a paused node conclude
/// that its peers had gone silent.
const MAX_CATCH_UP_TICKS: u32 = 2;

/// How long the leader waits to piggyback a new commit index on an append before broadcasting it
/// separately. Long enough for a sequential client's next write to arrive.
const COMMIT_BROADCAST_DELAY: Duration = Duration::from_millis(1);

/// Sleep interval when ticks are disabled.
const IDLE_SLEEP: Duration = Duration::from_secs(3_600);

pub(crate) struct ReplicaTimers {
    last_tick: Instant,
    commit_broadcast_at: Option<Instant>,
}

impl Default for ReplicaTimers {
    fn default() -> ReplicaTimers {
        ReplicaTimers { last_tick: Instant::now(), commit_broadcast_at: None }
    }
}

impl ReplicaTimers {
    /// Returns the number of elapsed ticks to process.
    pub(crate) fn ticks_due(&self, tick: Duration) -> u32 {
        if tick.is_zero() {
            return 0;
        }
        let passed = self.last_tick.elapsed().as_micros() / tick.as_micros().max(1);
        u32::try_from(passed).unwrap_or(u32::MAX).min(MAX_CATCH_UP_TICKS)
    }

    /// Records that `ticks` Raft ticks were processed, and discards any other overdue ticks.
    pub(crate) fn ticked(&mut self, tick: Duration, ticks: u32) {
        self.last_tick += tick * ticks;
        if ticks > 0 && self.last_tick.elapsed() >= tick {
            self.last_tick = Instant::now();
        }
    }

    /// Returns whether a pending commit index broadcast is due, starting its timer if necessary.
    pub(crate) fn commit_is_due(&mut self, has_unsent_commit: bool) -> bool {
        if !has_unsent_commit {
            self.commit_broadcast_at = None;
            return false;
        }
        let now = Instant::now();
        *self.commit_broadcast_at.get_or_insert(now + COMMIT_BROADCAST_DELAY) <= now
    }

    /// Returns how long to sleep before the next timer.
    pub(crate) fn until_next(&self, tick: Duration) -> Duration {
        let tick = if tick.is_zero() { IDLE_SLEEP } else { tick };
        let Some(at) = self.commit_broadcast_at else { return tick };
        match at.saturating_duration_since(Instant::now()) {
            // The broadcast is overdue, but another thread is driving Raft and will probably send
            // it. Sleep briefly instead of spinning.
            Duration::ZERO => tick.min(COMMIT_BROADCAST_DELAY),
            left => tick.min(left),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commit_broadcast_is_delayed_then_cleared() {
        let mut timers = ReplicaTimers::default();
        assert!(!timers.commit_is_due(true));
        assert!(timers.until_next(Duration::ZERO) <= COMMIT_BROADCAST_DELAY);
        std::thread::sleep(2 * COMMIT_BROADCAST_DELAY);
        assert!(timers.commit_is_due(true));
        assert_eq!(
            timers.until_next(Duration::ZERO),
            COMMIT_BROADCAST_DELAY,
            "an overdue broadcast must not cause a busy loop"
        );
        assert!(!timers.commit_is_due(false));
        assert_eq!(timers.until_next(Duration::ZERO), IDLE_SLEEP);
    }

    #[test]
    fn missed_ticks_are_capped() {
        let tick = Duration::from_millis(1);
        let mut timers = ReplicaTimers::default();
        assert_eq!(timers.ticks_due(Duration::ZERO), 0);
        std::thread::sleep(20 * tick);
        assert_eq!(timers.ticks_due(tick), MAX_CATCH_UP_TICKS);
        timers.ticked(tick, MAX_CATCH_UP_TICKS);
        assert_eq!(timers.ticks_due(Duration::from_secs(9)), 0);
    }
}
