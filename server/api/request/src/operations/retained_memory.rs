//! Measures the memory that finished operations have left behind, wherever it is kept (design record 0022).

use super::Operation;
use parking_lot::Mutex;
use quire_memory::{MemoryAccount, Tenant, unattributed};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct RetainedMemory {
    /// The accounts of finished operations, until all their allocations are freed. The allocator samples, so
    /// there is about one account for every 64 KiB at most.
    accounts: Mutex<BTreeMap<Tenant, Vec<MemoryAccount>>>,
}

impl RetainedMemory {
    pub(super) fn record(&self, operation: &Operation) {
        let Operation { account, client, .. } = operation;
        if account.bytes() == 0 {
            return;
        }

        // A login leaves its user's privileges behind, even if it does not complete.
        let tenant = match client.user_tenant() {
            Some(user_tenant) if operation.tenant.is_anonymous() => user_tenant,
            _ => operation.tenant,
        };
        unattributed(|| self.accounts.lock().entry(tenant).or_default().push(account.clone()));
    }

    /// Returns the footprint of each tenant. Must be called periodically, because it also removes the empty accounts.
    pub fn measure(&self) -> BTreeMap<Tenant, usize> {
        let mut tenants = self.accounts.lock();
        tenants.retain(|_, accounts| {
            accounts.retain(|account| account.bytes() > 0);
            !accounts.is_empty()
        });

        tenants
            .iter()
            .map(|(tenant, accounts)| {
                (*tenant, accounts.iter().map(MemoryAccount::footprint_bytes).sum())
            })
            .collect()
    }
}
