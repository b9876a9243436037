//! Limits the CPU time of the unique key lookups under the sequencer's lock.
//!
//! A writer looks up its keys before it takes the lock, and repeats the lookups that another write may
//! have outdated. These normally hit the cache. Among very long keys or many tombstones, each takes
//! milliseconds, and a write can have thousands.

use quire_errors::{CommandError, Result};
use std::cell::Cell;
use std::time::Duration;

/// The time for each lookup: several times that of a cached one.
const ALLOWANCE: Duration = Duration::from_micros(20);
const EXCESS_MAX: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct LookupBudget {
    cpu_clock: fn() -> Duration,
    /// The time by which the lookups of this validation have exceeded their allowance.
    excess: Cell<Duration>,
}

impl LookupBudget {
    pub(super) fn new(cpu_clock: fn() -> Duration) -> LookupBudget {
        LookupBudget { cpu_clock, excess: Cell::default() }
    }

    pub(super) fn reset(&self) {
        self.excess.set(Duration::ZERO);
    }

    /// Runs `lookup`, unless the earlier ones have exhausted the budget.
    pub(super) fn spend<T>(&self, lookup: impl FnOnce() -> Result<T>) -> Result<T> {
        if self.excess.get() > EXCESS_MAX {
            return Err(CommandError::overloaded(
                "checking the write's unique keys would delay other writers for too long; write \
                 fewer keys at once, or index shorter values",
            ));
        }

        let started = (self.cpu_clock)();
        let found = lookup();
        self.record((self.cpu_clock)().saturating_sub(started));
        found
    }

    fn record(&self, lookup_time: Duration) {
        self.excess.set((self.excess.get() + lookup_time).saturating_sub(ALLOWANCE));
    }
}

#[cfg(test)]
mod tests {
    use super::{ALLOWANCE, EXCESS_MAX, LookupBudget};
    use std::time::Duration;

    #[test]
    fn excess_is_limited_for_each_validation() {
        let budget = LookupBudget::new(|| Duration::ZERO);
        (0..500_000).for_each(|_| budget.record(ALLOWANCE));
        budget.record(EXCESS_MAX);
        assert!(budget.spend(|| Ok(())).is_ok());

        budget.record(EXCESS_MAX);
        assert!(budget.spend(|| Ok(())).is_err());

        budget.reset();
        assert!(budget.spend(|| Ok(())).is_ok());
    }
}
