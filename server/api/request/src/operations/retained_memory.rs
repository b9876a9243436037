//! Measures the memory that finished operations have left behind, wherever it is kept (design record 0022).

use super::Operation;
use crate::command::{Admission, DatabaseScope, OperationClass};
use parking_lot::Mutex;
use quire_errors::{CommandError, Result};
use quire_memory::{MemoryAccount, Tenant, unattributed};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Debug, Default)]
pub struct RetainedMemory {
    /// The accounts of finished operations, until all their allocations are freed. The allocator samples, so
    /// there is about one account for every 64 KiB at most.
    accounts: Mutex<BTreeMap<Tenant, Vec<MemoryAccount>>>,
    /// The tenants that retain too much, and whose requests are refused.
    suspended: Mutex<BTreeSet<Tenant>>,
    /// Lets requests skip the lock of `suspended`.
    has_suspended: AtomicBool,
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

    /// Replaces the set of suspended tenants, and returns the previous one.
    pub fn set_suspended(&self, tenants: BTreeSet<Tenant>) -> BTreeSet<Tenant> {
        let mut suspended = self.suspended.lock();
        self.has_suspended.store(!tenants.is_empty(), Ordering::Relaxed);
        std::mem::replace(&mut suspended, tenants)
    }

    pub fn has_suspended(&self) -> bool {
        self.has_suspended.load(Ordering::Relaxed)
    }

    pub fn is_suspended(&self, tenant: Tenant) -> bool {
        self.has_suspended() && self.suspended.lock().contains(&tenant)
    }

    /// Fails if the operation's tenant is suspended, unless the command is exempt.
    pub fn admit(&self, operation: &Operation) -> Result<()> {
        if self.is_suspended(operation.tenant) && !is_exempt(operation) {
            return Err(CommandError::overloaded(
                "this database keeps too much memory between requests; close cursors, transactions \
                 and connections, or raise memory.limitGB",
            ));
        }
        Ok(())
    }
}

/// An operator needs commands such as `killOp`. A `getMore` must report its closed cursor, so that a change stream resumes.
fn is_exempt(operation: &Operation) -> bool {
    let command = operation.command;
    command.admission != Admission::Ordinary
        || command.drops_definitions
        || command.class == OperationClass::GetMore
        || (command.scope == DatabaseScope::Admin && !operation.is_write)
}
