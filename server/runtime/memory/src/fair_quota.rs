//! A limit that no tenant can exhaust for the others, for resources that cannot be taken back.
//!
//! A tenant may hold the limit minus three quarters of what the others hold, as with the dynamic
//! thresholds of a network switch's shared buffer. The first tenant therefore gets the whole limit, the next
//! one a quarter of it, and all together less than four thirds.

use crate::tenant::Tenant;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub struct FairQuota(Arc<Mutex<QuotaState>>);

#[derive(Debug)]
struct QuotaState {
    limit: usize,
    held: BTreeMap<Tenant, usize>,
    /// The sum of `held`. A tenant counts for at most `limit`, so that its forced claims affect no other.
    total: usize,
}

impl QuotaState {
    fn held_by(&self, tenant: Tenant) -> usize {
        self.held.get(&tenant).copied().unwrap_or(0)
    }

    fn allowed_for(&self, tenant: Tenant) -> usize {
        let others = self.total - self.held_by(tenant).min(self.limit);
        self.limit.saturating_sub(others - others / 4)
    }

    fn update(&mut self, tenant: Tenant, change: impl FnOnce(usize) -> usize) {
        let before = self.held.remove(&tenant).unwrap_or(0);
        let after = change(before);
        if after > 0 {
            self.held.insert(tenant, after);
        }
        self.total = self.total - before.min(self.limit) + after.min(self.limit);
    }
}

impl FairQuota {
    pub fn new(limit: usize) -> FairQuota {
        FairQuota(Arc::new(Mutex::new(QuotaState { limit, held: BTreeMap::new(), total: 0 })))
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

    pub(crate) fn held_within_share(&self, tenant: Tenant) -> usize {
        let state = self.0.lock();
        state.held_by(tenant).min(state.limit)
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
