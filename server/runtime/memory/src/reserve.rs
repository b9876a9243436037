//! Memory beyond the budget, which keeps other tenants working while one has exhausted it.

use crate::tenant::Tenant;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The number of tenants that can borrow their whole allowance at the same time.
const ALLOWANCES: usize = 4;

#[derive(Debug)]
pub(crate) struct TenantReserve {
    /// How much one tenant may borrow.
    pub(crate) allowance: usize,
    borrowed: Mutex<BTreeMap<Tenant, usize>>,
}

impl TenantReserve {
    pub(crate) fn new(allowance: usize) -> TenantReserve {
        TenantReserve { allowance, borrowed: Mutex::default() }
    }

    /// Lends `bytes` to a tenant. Returns false if its allowance or the reserve is exhausted.
    pub(crate) fn lend(&self, tenant: Tenant, bytes: usize) -> bool {
        let mut borrowed = self.borrowed.lock();
        let own = borrowed.get(&tenant).map_or(bytes, |own| own.saturating_add(bytes));
        let total = borrowed.values().sum::<usize>().saturating_add(bytes);

        let fits = own <= self.allowance && total <= self.allowance * ALLOWANCES;
        if fits {
            borrowed.insert(tenant, own);
        }
        fits
    }

    pub(crate) fn repay(&self, tenant: Tenant, bytes: usize) {
        let mut borrowed = self.borrowed.lock();
        let own = borrowed.remove(&tenant).unwrap_or(0);
        debug_assert!(own >= bytes, "repaid {bytes} of {own} bytes");
        if own > bytes {
            borrowed.insert(tenant, own - bytes);
        }
    }
}
