//! Paced wake-ups for change streams that watch the same namespace.
//!
//! Waking thousands of streams at once would starve writers of CPU. Each wake-up round therefore
//! wakes a few streams immediately and spreads the rest over time. Events that arrive during a
//! round wait for the next one, so more writes cause larger batches rather than more wake-ups.

use std::collections::btree_map::IntoValues;
use std::task::Waker;
use std::time::{Duration, Instant};

/// The number of waiting change streams that are woken without delay. The rest are woken later, in
/// batches of limited size, to keep the async runtime's queues short.
const AT_ONCE: usize = 16;
const AT_ONCE_MAX: usize = 128;

/// The delay between wake-ups, before dividing by the number of CPUs. About three times the CPU
/// cost of a wake-up.
const DELAY_PER_STREAM: Duration = Duration::from_micros(140);

/// Maximum time to wake all change streams on one namespace.
const ROUND_MAX: Duration = Duration::from_millis(250);

pub(crate) struct WakeRound {
    started: Instant,
    length: Duration,
    /// Streams not yet woken, longest waiting first.
    left: IntoValues<u64, Waker>,
    /// The number of change streams that are woken gradually instead of immediately.
    delayed: usize,
}

impl WakeRound {
    pub(crate) fn begin(
        waiting: IntoValues<u64, Waker>,
        processors: u32,
        now: Instant,
    ) -> WakeRound {
        let delayed = waiting.len().saturating_sub(AT_ONCE);
        let each = DELAY_PER_STREAM / processors.max(1);
        let length = each.saturating_mul(u32::try_from(delayed).unwrap_or(u32::MAX));
        WakeRound { started: now, length: length.min(ROUND_MAX), left: waiting, delayed }
    }

    /// Returns the wakers that are due at `now`.
    pub(crate) fn due(&mut self, now: Instant) -> impl Iterator<Item = Waker> {
        let time_remaining = self.time_remaining(now);
        let later = match time_remaining.is_zero() {
            true => 0,
            false => (self.delayed as f64 * time_remaining.div_duration_f64(self.length)) as usize,
        };
        let due = self.left.len().saturating_sub(later);
        self.left.by_ref().take(due.min(AT_ONCE_MAX))
    }

    /// Returns whether all waiting change streams have been woken, so that the next round of
    /// wake-ups may start.
    pub(crate) fn is_over(&self, now: Instant) -> bool {
        self.left.len() == 0 && self.time_remaining(now).is_zero()
    }

    fn time_remaining(&self, now: Instant) -> Duration {
        self.length.saturating_sub(now.saturating_duration_since(self.started))
    }
}

#[cfg(test)]
mod tests {
    use super::{AT_ONCE, AT_ONCE_MAX, DELAY_PER_STREAM, ROUND_MAX, WakeRound};
    use std::collections::BTreeMap;
    use std::task::Waker;
    use std::time::Instant;

    fn round(streams: usize, processors: u32, now: Instant) -> WakeRound {
        let waiting: BTreeMap<u64, Waker> =
            (0..streams as u64).map(|number| (number, Waker::noop().clone())).collect();
        WakeRound::begin(waiting.into_values(), processors, now)
    }

    #[test]
    fn few_streams_wake_immediately() {
        let now = Instant::now();
        for streams in [0, 1, AT_ONCE] {
            let mut round = round(streams, 2, now);
            assert_eq!(round.due(now).count(), streams);
            assert!(round.is_over(now), "the next event must not be delayed either");
        }
    }

    #[test]
    fn many_streams_wake_gradually() {
        let now = Instant::now();
        let mut round = round(AT_ONCE + 100, 1, now);
        assert_eq!(round.due(now).count(), AT_ONCE);
        assert_eq!(round.due(now).count(), 0);
        assert_eq!(round.due(now + DELAY_PER_STREAM * 50).count(), 50);
        assert!(!round.is_over(now + DELAY_PER_STREAM * 50));
        assert_eq!(round.due(now + DELAY_PER_STREAM * 200).count(), 50, "a late poll catches up");
        assert!(!round.is_over(now + DELAY_PER_STREAM * 99), "pacing applies across rounds");
        assert!(round.is_over(now + DELAY_PER_STREAM * 100));
    }

    #[test]
    fn round_duration_and_batch_size_are_bounded() {
        let now = Instant::now();
        let length = |streams, processors| round(streams, processors, now).length;
        assert_eq!(length(AT_ONCE + 100, 4), DELAY_PER_STREAM / 4 * 100);
        assert_eq!(length(100_000, 1), ROUND_MAX);
        let mut round = round(100_000, 1, now);
        let late = now + ROUND_MAX * 2;
        assert_eq!(round.due(late).count(), AT_ONCE_MAX);
        assert!(!round.is_over(late), "every stream must still be woken");
        while round.due(late).count() > 0 {}
        assert!(round.is_over(late));
    }
}
