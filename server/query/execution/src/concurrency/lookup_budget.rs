//! Limits the CPU time of the unique key lookups under the sequencer's lock.
//!
//! A writer looks up its keys before it takes the lock, and repeats the lookups that another write may
//! have outdated. These normally hit the cache. Among very long keys or many tombstones, each takes
//! milliseconds, and a write can have thousands. In an index that is being built, all are repeated.

use super::UNIQUE_KEYS_TARGET;
use quire_errors::{CommandError, Result};
use std::cell::Cell;
use std::time::Duration;

/// The time for each lookup: several times that of a cached one.
const ALLOWANCE: Duration = Duration::from_micros(20);
const EXCESS_MAX: Duration = Duration::from_millis(100);

/// The number of lookups that have an allowance. It covers any batch of documents with few keys.
const ALLOWED_LOOKUPS: usize = 2 * UNIQUE_KEYS_TARGET;

/// Each change raises that number, because a transaction can have far more changes than a batch.
const ALLOWED_LOOKUPS_PER_CHANGE: usize = 16;

#[derive(Debug)]
pub(super) struct LookupBudget {
    cpu_clock: fn() -> Duration,
    allowed_lookups: Cell<usize>,
    /// The time by which the lookups of this validation have exceeded their allowance.
    excess: Cell<Duration>,
}

impl LookupBudget {
    pub(super) fn new(cpu_clock: fn() -> Duration) -> LookupBudget {
        let allowed_lookups = Cell::new(ALLOWED_LOOKUPS);
        LookupBudget { cpu_clock, allowed_lookups, excess: Cell::default() }
    }

    pub(super) fn reset(&mut self) {
        *self = LookupBudget::new(self.cpu_clock);
    }

    pub(super) fn add_change(&mut self) {
        *self.allowed_lookups.get_mut() += ALLOWED_LOOKUPS_PER_CHANGE;
    }

    /// Runs `lookup`, unless the earlier ones have exhausted the budget.
    pub(super) fn spend<T>(&self, lookup: impl FnOnce() -> Result<T>) -> Result<T> {
        if self.excess.get() > EXCESS_MAX {
            return Err(CommandError::overloaded(
                "checking the write's unique keys would delay other writers for too long; write \
                 fewer keys at once, index shorter values, or wait for the end of an index build",
            ));
        }

        let started = (self.cpu_clock)();
        let found = lookup();
        self.record((self.cpu_clock)().saturating_sub(started));
        found
    }

    fn record(&self, lookup_time: Duration) {
        let allowed_lookups = self.allowed_lookups.get();
        let allowance = if allowed_lookups > 0 { ALLOWANCE } else { Duration::ZERO };

        self.allowed_lookups.set(allowed_lookups.saturating_sub(1));
        self.excess.set((self.excess.get() + lookup_time).saturating_sub(allowance));
    }
}

#[cfg(test)]
mod tests {
    use super::{ALLOWANCE, EXCESS_MAX, LookupBudget};
    use std::time::Duration;

    #[test]
    fn excess_is_limited_for_each_validation() {
        let mut budget = LookupBudget::new(|| Duration::ZERO);
        for _ in 0..500_000 {
            budget.add_change();
            budget.record(ALLOWANCE);
        }
        budget.record(EXCESS_MAX);
        assert!(budget.spend(|| Ok(())).is_ok());

        budget.record(EXCESS_MAX);
        assert!(budget.spend(|| Ok(())).is_err());

        budget.reset();
        assert!(budget.spend(|| Ok(())).is_ok());
    }

    #[test]
    fn fast_lookups_of_one_change_are_limited_too() {
        let mut budget = LookupBudget::new(|| Duration::ZERO);
        budget.add_change();
        (0..100_000).for_each(|_| budget.record(ALLOWANCE / 4));
        assert!(budget.spend(|| Ok(())).is_err());
    }
}
