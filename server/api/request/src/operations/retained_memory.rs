//! Measures the memory that finished operations have left behind, wherever it is kept (design record 0022).

use parking_lot::Mutex;
use quire_memory::{MemoryAccount, Tenant, unattributed};
use std::collections::{BTreeMap, HashMap};

/// The accounts of finished operations, until all their allocations are freed. The allocator samples, so
/// there is about one account for every 64 KiB at most.
#[derive(Debug, Default)]
pub struct RetainedMemory(Mutex<BTreeMap<Tenant, Vec<FinishedOperation>>>);

#[derive(Debug)]
struct FinishedOperation {
    account: MemoryAccount,
    connection: i64,
}

fn total_bytes(operations: &[FinishedOperation]) -> usize {
    operations.iter().map(|operation| operation.account.bytes()).sum()
}

impl RetainedMemory {
    pub(super) fn record(&self, tenant: Tenant, connection: i64, account: &MemoryAccount) {
        if account.bytes() > 0 {
            let finished = FinishedOperation { account: account.clone(), connection };
            unattributed(|| self.0.lock().entry(tenant).or_default().push(finished));
        }
    }

    /// Removes the empty accounts. Must be called periodically.
    pub fn prune(&self) {
        self.0.lock().retain(|_, operations| {
            operations.retain(|operation| operation.account.bytes() > 0);
            !operations.is_empty()
        });
    }

    /// Returns the tenant that retains the most.
    pub fn heaviest(&self) -> Option<Tenant> {
        let tenants = self.0.lock();
        tenants
            .iter()
            .max_by_key(|(_, operations)| total_bytes(operations))
            .map(|(tenant, _)| *tenant)
    }

    pub fn bytes_of(&self, tenant: Tenant) -> usize {
        self.0.lock().get(&tenant).map_or(0, |operations| total_bytes(operations))
    }

    /// Returns a tenant's memory by the id of the connection that allocated it.
    pub fn bytes_by_connection(&self, tenant: Tenant) -> HashMap<i64, usize> {
        let mut bytes = HashMap::new();
        for operation in self.0.lock().get(&tenant).into_iter().flatten() {
            *bytes.entry(operation.connection).or_default() += operation.account.bytes();
        }
        bytes
    }

    /// Stops counting the memory that a tenant has retained so far.
    pub fn forget(&self, tenant: Tenant) {
        self.0.lock().remove(&tenant);
    }
}
