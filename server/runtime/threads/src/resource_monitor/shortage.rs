//! Decides when a lasting memory shortage evicts a tenant that is within its share.
//!
//! A *shortage* is memory pressure that no cancellation of operations would relieve. Until it ends, the large
//! requests of every tenant fail. Its victim may be innocent, so it is not suspended, and each eviction has a grace period.

use quire_memory::Tenant;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a shortage lasts before each eviction.
const GRACE: Duration = Duration::from_secs(2);

/// Leaky bucket: the duration drains this many times slower than it grows, so that brief relief does not reset it.
const DRAIN_DIVISOR: u32 = 4;

/// An eviction can only help if all tenants together, and the victim alone, retain the memory limit divided by these.
const TOTAL_MIN_DIVISOR: usize = 8;
const VICTIM_MIN_DIVISOR: usize = 64;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Eviction {
    pub tenant: Tenant,
    /// Whether the previous eviction of this tenant did not suffice.
    pub is_repeated: bool,
}

#[derive(Debug, Default)]
pub(super) struct Shortage {
    duration: Duration,
    last_victim: Option<Tenant>,
}

impl Shortage {
    /// Records an interval with a shortage. Returns the eviction that is due, if any.
    pub(super) fn extend(
        &mut self,
        interval: Duration,
        retained: &BTreeMap<Tenant, usize>,
        limit_bytes: usize,
    ) -> Option<Eviction> {
        let Some(tenant) = candidate(retained, limit_bytes) else {
            self.relieve(interval);
            return None;
        };

        self.duration += interval;
        if self.duration < GRACE {
            return None;
        }

        let is_repeated = self.last_victim == Some(tenant);
        *self = Shortage { duration: Duration::ZERO, last_victim: Some(tenant) };
        Some(Eviction { tenant, is_repeated })
    }

    /// Records an interval without a shortage.
    pub(super) fn relieve(&mut self, interval: Duration) {
        self.duration = self.duration.saturating_sub(interval / DRAIN_DIVISOR);
        self.last_victim = None;
    }
}

fn candidate(retained: &BTreeMap<Tenant, usize>, limit_bytes: usize) -> Option<Tenant> {
    let total: usize = retained.values().sum();
    let (&largest, &bytes) = retained.iter().max_by_key(|(_, bytes)| **bytes)?;
    let can_help =
        total > limit_bytes / TOTAL_MIN_DIVISOR && bytes > limit_bytes / VICTIM_MIN_DIVISOR;
    can_help.then_some(largest)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: usize = 512;
    const SECOND: Duration = Duration::from_secs(1);

    fn tenant(position: usize) -> Tenant {
        Tenant::of_database(&position.to_string())
    }

    fn next_second(shortage: &mut Shortage, retained: &[usize]) -> Option<Eviction> {
        shortage.extend(SECOND, &(0..).map(tenant).zip(retained.iter().copied()).collect(), LIMIT)
    }

    #[test]
    fn each_eviction_has_its_own_grace_period() {
        let mut shortage = Shortage::default();
        for (retained, victim, is_repeated) in
            [([70, 100], 1, false), ([70, 90], 1, true), ([70, 0], 0, false)]
        {
            assert_eq!(next_second(&mut shortage, &retained), None);
            let expected = Eviction { tenant: tenant(victim), is_repeated };
            assert_eq!(next_second(&mut shortage, &retained), Some(expected));
        }
    }

    #[test]
    fn shortage_with_another_cause_does_not_count() {
        let mut shortage = Shortage::default();
        for _ in 0..10 {
            assert_eq!(next_second(&mut shortage, &[40, 20]), None);
            assert_eq!(next_second(&mut shortage, &[7; 20]), None);
        }
        assert_eq!(next_second(&mut shortage, &[100]), None);
    }

    #[test]
    fn only_long_relief_resets_the_duration() {
        for (relief, evicts) in [(SECOND, true), (5 * SECOND, false)] {
            let mut shortage = Shortage::default();
            let mut evictions = Vec::new();
            for _ in 0..10 {
                evictions.extend(next_second(&mut shortage, &[100]));
                shortage.relieve(relief);
            }
            assert_eq!(!evictions.is_empty(), evicts);
        }
    }
}
