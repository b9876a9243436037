//! A limit that no tenant can exhaust for the others, for resources that cannot be taken back.
//!
//! A tenant may hold the limit minus three quarters of what the others hold, as with the dynamic
//! thresholds of a network switch's shared buffer. The first tenant therefore gets the whole limit, the next
//! one a quarter of it, and all together less than four thirds.
//!
//! That leaves almost nothing after five greedy tenants. A quota [with a minimum share](FairQuota::with_minimum_share)
//! therefore also lets each tenant hold half of an equal share. The *n*-th largest holding is then at most 1 / 2*n* of
//! the limit, so the total grows logarithmically, to about three times the limit for 100 tenants
//! ([harmonic policy](https://doi.org/10.1016/j.tcs.2004.05.014)).

use crate::tenant::Tenant;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A tenant that holds no more than the limit divided by this does not reduce the minimum share of the others.
const NEGLIGIBLE_DIVISOR: usize = 1024;

#[derive(Clone, Debug)]
pub struct FairQuota(Arc<Mutex<QuotaState>>);

#[derive(Debug)]
struct QuotaState {
    limit: usize,
    has_minimum_share: bool,
    held: BTreeMap<Tenant, usize>,
    /// The sum of `held`. A tenant counts for at most `limit`, so that its forced claims affect no other.
    total: usize,
    /// The number of tenants that hold more than a negligible amount.
    active_tenants: usize,
}

impl QuotaState {
    fn held_by(&self, tenant: Tenant) -> usize {
        self.held.get(&tenant).copied().unwrap_or(0)
    }

    fn is_active(&self, held: usize) -> bool {
        held > self.limit / NEGLIGIBLE_DIVISOR
    }

    fn allowed_for(&self, tenant: Tenant) -> usize {
        let held = self.held_by(tenant);
        let others = self.total - held.min(self.limit);
        let share = self.limit.saturating_sub(others - others / 4);
        if !self.has_minimum_share {
            return share;
        }

        let other_tenants = self.active_tenants - usize::from(self.is_active(held));
        let equal_share = self.limit / (other_tenants + 1);
        share.max(equal_share / 2)
    }

    fn update(&mut self, tenant: Tenant, change: impl FnOnce(usize) -> usize) {
        let before = self.held.remove(&tenant).unwrap_or(0);
        let after = change(before);
        if after > 0 {
            self.held.insert(tenant, after);
        }
        self.total = self.total - before.min(self.limit) + after.min(self.limit);
        self.active_tenants -= usize::from(self.is_active(before));
        self.active_tenants += usize::from(self.is_active(after));
    }
}

impl FairQuota {
    /// Returns a quota of which all tenants together hold less than four thirds of `limit`.
    pub fn new(limit: usize) -> FairQuota {
        FairQuota(Arc::new(Mutex::new(QuotaState {
            limit,
            has_minimum_share: false,
            held: BTreeMap::new(),
            total: 0,
            active_tenants: 0,
        })))
    }

    /// Lets each tenant hold half of an equal share, whatever the others hold. The total then has no fixed
    /// bound, so the caller needs a way to evict.
    #[must_use]
    pub fn with_minimum_share(self) -> FairQuota {
        self.0.lock().has_minimum_share = true;
        self
    }

    /// Claims one unit for the current tenant, unless its share is exhausted.
    pub fn try_claim_one(&self) -> Option<QuotaClaim> {
        let mut claim = self.empty_claim();
        claim.try_grow(1, |share| share).then_some(claim)
    }

    pub fn empty_claim(&self) -> QuotaClaim {
        let tenant = Tenant::current();
        QuotaClaim { quota: self.clone(), tenant, amount: 0 }
    }

    /// Returns the tenant that holds the most.
    pub fn heaviest_tenant(&self) -> Option<Tenant> {
        self.0.lock().held.iter().max_by_key(|(_, held)| **held).map(|(tenant, _)| *tenant)
    }

    /// Returns what each tenant holds, up to the limit.
    pub(crate) fn holdings(&self) -> BTreeMap<Tenant, usize> {
        let state = self.0.lock();
        state.held.iter().map(|(&tenant, &held)| (tenant, held.min(state.limit))).collect()
    }

    pub(crate) fn is_exceeded_by(&self, tenant: Tenant) -> bool {
        let state = self.0.lock();
        state.held_by(tenant) > state.allowed_for(tenant)
    }
}

/// A tenant's part of a [`FairQuota`], which is returned on drop.
#[derive(Debug)]
pub struct QuotaClaim {
    quota: FairQuota,
    tenant: Tenant,
    amount: usize,
}

impl QuotaClaim {
    pub fn tenant(&self) -> Tenant {
        self.tenant
    }

    pub fn amount(&self) -> usize {
        self.amount
    }

    /// Adds `more`, unless the tenant would then exceed the part of its share that `usable` returns.
    pub fn try_grow(&mut self, more: usize, usable: impl FnOnce(usize) -> usize) -> bool {
        let mut state = self.quota.0.lock();
        let allowed = usable(state.allowed_for(self.tenant));
        if more > allowed.saturating_sub(state.held_by(self.tenant)) {
            return false;
        }

        state.update(self.tenant, |held| held + more);
        self.amount += more;
        true
    }

    /// Sets the amount, even beyond the tenant's share.
    pub fn resize(&mut self, amount: usize) {
        if amount != self.amount {
            self.quota.0.lock().update(self.tenant, |held| held - self.amount + amount);
            self.amount = amount;
        }
    }
}

impl Drop for QuotaClaim {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::{FairQuota, QuotaClaim};
    use crate::Tenant;

    const LIMIT: usize = 12_000;

    fn empty_claim(quota: &FairQuota, number: usize) -> QuotaClaim {
        Tenant::of_database(&number.to_string()).enter(|| quota.empty_claim())
    }

    fn fill(quota: &FairQuota, number: usize) -> QuotaClaim {
        let mut claim = empty_claim(quota, number);
        while claim.try_grow(1, |share| share) {}
        claim
    }

    #[test]
    fn total_is_bounded_without_a_minimum_share() {
        let quota = FairQuota::new(LIMIT);
        let claims: Vec<_> = (0..100).map(|number| fill(&quota, number)).collect();
        assert!(claims.iter().map(QuotaClaim::amount).sum::<usize>() <= LIMIT / 3 * 4);
    }

    #[test]
    fn each_tenant_gets_half_of_an_equal_share() {
        let quota = FairQuota::new(LIMIT).with_minimum_share();
        let mut claims: Vec<_> = (0..100).map(|number| fill(&quota, number)).collect();

        assert_eq!(claims[0].amount(), LIMIT);
        for (position, claim) in claims.iter().enumerate().skip(1) {
            assert_eq!(claim.amount(), LIMIT / (position + 1) / 2);
        }

        claims.truncate(2);
        assert_eq!(fill(&quota, 100).amount(), LIMIT / 6);
    }

    #[test]
    fn forced_claims_and_idle_tenants_leave_the_minimum_share() {
        let quota = FairQuota::new(LIMIT).with_minimum_share();
        let mut claims: Vec<_> = (0..500).map(|number| empty_claim(&quota, number)).collect();
        claims.iter_mut().for_each(|claim| claim.resize(10));
        claims[..2].iter_mut().for_each(|claim| claim.resize(5 * LIMIT));

        assert!(quota.is_exceeded_by(claims[0].tenant()));
        assert!(!quota.is_exceeded_by(claims[2].tenant()));
        assert_eq!(fill(&quota, 500).amount(), LIMIT / 6);
    }
}
