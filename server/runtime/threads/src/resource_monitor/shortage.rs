//! Decides when a lasting memory shortage evicts tenants that are within their shares.
//!
//! A *shortage* is memory pressure that no cancellation of operations would relieve. Until it ends, the large
//! requests of every tenant fail. Its victims may be innocent, so they are not suspended, and each eviction has a grace period.

use quire_memory::Tenant;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::time::Duration;

/// How long a shortage lasts before each eviction.
const GRACE: Duration = Duration::from_secs(2);

/// Leaky bucket: the duration drains this many times slower than it grows, so that brief relief does not reset it.
const DRAIN_DIVISOR: u32 = 4;

/// An eviction can only help while all tenants together retain more than the memory limit divided by this.
const TOTAL_MIN_DIVISOR: usize = 8;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Eviction {
    pub tenant: Tenant,
    /// Whether the previous eviction of this tenant did not suffice.
    pub is_repeated: bool,
}

#[derive(Debug, Default)]
pub(super) struct Shortage {
    duration: Duration,
    last_victims: BTreeSet<Tenant>,
}

impl Shortage {
    /// Records an interval with a shortage of `shortage_bytes`. Returns the evictions that are due.
    pub(super) fn extend(
        &mut self,
        interval: Duration,
        retained: &BTreeMap<Tenant, usize>,
        shortage_bytes: usize,
        limit_bytes: usize,
    ) -> Vec<Eviction> {
        let total: usize = retained.values().sum();
        let evictable_bytes = total.saturating_sub(limit_bytes / TOTAL_MIN_DIVISOR);
        if evictable_bytes == 0 {
            self.relieve(interval);
            return Vec::new();
        }

        self.duration += interval;
        if self.duration < GRACE {
            return Vec::new();
        }

        let victims = heaviest_tenants(retained, shortage_bytes.min(evictable_bytes));
        let eviction = |&tenant: &Tenant| Eviction {
            tenant,
            is_repeated: self.last_victims.contains(&tenant),
        };
        let evictions = victims.iter().map(eviction).collect();
        *self = Shortage { duration: Duration::ZERO, last_victims: victims };
        evictions
    }

    /// Records an interval without a shortage.
    pub(super) fn relieve(&mut self, interval: Duration) {
        self.duration = self.duration.saturating_sub(interval / DRAIN_DIVISOR);
        self.last_victims.clear();
    }
}

/// Returns the fewest tenants that together retain `wanted_bytes`.
fn heaviest_tenants(retained: &BTreeMap<Tenant, usize>, wanted_bytes: usize) -> BTreeSet<Tenant> {
    let mut by_size: BinaryHeap<_> =
        retained.iter().map(|(&tenant, &bytes)| (bytes, tenant)).collect();

    let mut selected = BTreeSet::new();
    let mut selected_bytes = 0;
    while selected_bytes < wanted_bytes
        && let Some((bytes, tenant)) = by_size.pop()
    {
        selected.insert(tenant);
        selected_bytes += bytes;
    }
    selected
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: usize = 512;
    const SECOND: Duration = Duration::from_secs(1);

    fn tenant(position: usize) -> Tenant {
        Tenant::of_database(&position.to_string())
    }

    /// Returns the evictions after another second with a shortage of 40 bytes.
    fn next_second(shortage: &mut Shortage, retained: &[usize]) -> Vec<Eviction> {
        let by_tenant = (0..).map(tenant).zip(retained.iter().copied()).collect();
        shortage.extend(SECOND, &by_tenant, 40, LIMIT)
    }

    #[test]
    fn each_eviction_has_its_own_grace_period() {
        let mut shortage = Shortage::default();
        for (retained, victim, is_repeated) in
            [([70, 100], 1, false), ([70, 90], 1, true), ([70, 0], 0, false)]
        {
            assert_eq!(next_second(&mut shortage, &retained), []);
            let expected = Eviction { tenant: tenant(victim), is_repeated };
            assert_eq!(next_second(&mut shortage, &retained), [expected]);
        }
    }

    #[test]
    fn small_tenants_are_evicted_together() {
        for (tenants, victims) in [(100, 10), (18, 2)] {
            let mut shortage = Shortage::default();
            next_second(&mut shortage, &vec![4; tenants]);
            assert_eq!(next_second(&mut shortage, &vec![4; tenants]).len(), victims);
        }
    }

    #[test]
    fn shortage_with_another_cause_does_not_count() {
        let mut shortage = Shortage::default();
        for _ in 0..10 {
            assert_eq!(next_second(&mut shortage, &[40, 20]), []);
        }
        assert_eq!(next_second(&mut shortage, &[100]), []);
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
