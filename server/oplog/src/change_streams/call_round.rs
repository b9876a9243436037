//! Calling the many who watch the same, one after the other.
//!
//! Owns the pace. Whoever is called looks, answers, and has his client ask again: thousands at once keep everybody
//! waiting who wants the processors for something else, writers above all. So the first are called at once and
//! the others in turns. Who comes late in a round is told more at once, and what happens during a round is
//! told in the next: that writers bring more does not make the calls more.

use std::collections::btree_map::IntoValues;
use std::task::Waker;
use std::time::{Duration, Instant};

/// So many are called at once, and never more than so many: they would fill the queues of the runtime, however
/// late it is.
const AT_ONCE: usize = 16;
const AT_ONCE_MAX: usize = 128;

/// The time that passes for each of the others, divided by the processors. A call takes about a third of it, with
/// what its client does if that is on the same machine.
const EACH: Duration = Duration::from_micros(140);

/// The longest that a round should take, however many there are.
const ROUND_MAX: Duration = Duration::from_millis(250);

pub(super) struct CallRound {
    began: Instant,
    length: Duration,
    /// Who has not been called yet. Who has waited longest is first.
    left: IntoValues<u64, Waker>,
    /// How many are not called at once.
    others: usize,
}

impl CallRound {
    pub(super) fn begin(
        waiting: IntoValues<u64, Waker>,
        processors: u32,
        now: Instant,
    ) -> CallRound {
        let others = waiting.len().saturating_sub(AT_ONCE);
        let each = EACH / processors.max(1);
        let length = each.saturating_mul(u32::try_from(others).unwrap_or(u32::MAX));
        CallRound { began: now, length: length.min(ROUND_MAX), left: waiting, others }
    }

    /// Those whose turn has come.
    pub(super) fn due(&mut self, now: Instant) -> impl Iterator<Item = Waker> {
        let to_come = self.to_come(now);
        let later = match to_come.is_zero() {
            true => 0,
            false => (self.others as f64 * to_come.div_duration_f64(self.length)) as usize,
        };
        let due = self.left.len().saturating_sub(later);
        self.left.by_ref().take(due.min(AT_ONCE_MAX))
    }

    /// Everybody was called, and the next round may begin.
    pub(super) fn is_over(&self, now: Instant) -> bool {
        self.left.len() == 0 && self.to_come(now).is_zero()
    }

    fn to_come(&self, now: Instant) -> Duration {
        self.length.saturating_sub(now.saturating_duration_since(self.began))
    }
}

#[cfg(test)]
mod tests {
    use super::{AT_ONCE, AT_ONCE_MAX, CallRound, EACH, ROUND_MAX};
    use std::collections::BTreeMap;
    use std::task::Waker;
    use std::time::Instant;

    fn round(streams: usize, processors: u32, now: Instant) -> CallRound {
        let waiting: BTreeMap<u64, Waker> =
            (0..streams as u64).map(|number| (number, Waker::noop().clone())).collect();
        CallRound::begin(waiting.into_values(), processors, now)
    }

    #[test]
    fn a_few_are_called_at_once() {
        let now = Instant::now();
        for streams in [0, 1, AT_ONCE] {
            let mut round = round(streams, 2, now);
            assert_eq!(round.due(now).count(), streams);
            assert!(round.is_over(now), "the next event is told at once too");
        }
    }

    #[test]
    fn many_are_called_in_turns() {
        let now = Instant::now();
        let mut round = round(AT_ONCE + 100, 1, now);
        assert_eq!(round.due(now).count(), AT_ONCE);
        assert_eq!(round.due(now).count(), 0);
        assert_eq!(round.due(now + EACH * 50).count(), 50);
        assert!(!round.is_over(now + EACH * 50));
        assert_eq!(round.due(now + EACH * 200).count(), 50, "who comes late makes up for it");
        assert!(!round.is_over(now + EACH * 99), "the pace holds from round to round");
        assert!(round.is_over(now + EACH * 100));
    }

    #[test]
    fn a_round_has_a_bound_and_so_has_each_call() {
        let now = Instant::now();
        let length = |streams, processors| round(streams, processors, now).length;
        assert_eq!(length(AT_ONCE + 100, 4), EACH / 4 * 100);
        assert_eq!(length(100_000, 1), ROUND_MAX);
        let mut round = round(100_000, 1, now);
        let late = now + ROUND_MAX * 2;
        assert_eq!(round.due(late).count(), AT_ONCE_MAX);
        assert!(!round.is_over(late), "everybody has his turn all the same");
        while round.due(late).count() > 0 {}
        assert!(round.is_over(late));
    }
}
