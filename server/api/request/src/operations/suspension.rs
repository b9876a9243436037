//! Refuses the requests of tenants that hold resources which the server cannot take back (design record 0022).

use super::{Operation, Stop};
use crate::command::{Admission, DatabaseScope, OperationClass};
use parking_lot::Mutex;
use quire_errors::{CommandError, Result};
use quire_memory::Tenant;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Debug, Default)]
pub struct Suspensions {
    /// The tenants whose finished operations have left too much memory behind.
    pub for_memory: TenantSet,
    /// The tenants that have stalled too many threads.
    pub for_stalls: TenantSet,
}

impl Suspensions {
    /// Fails if the operation's tenant is suspended for its memory, unless the command is exempt.
    pub fn check_memory(&self, operation: &Operation) -> Result<()> {
        if self.for_memory.contains(operation.tenant) && !may_run_without_memory(operation) {
            return Err(CommandError::overloaded(
                "this database keeps too much memory between requests; close cursors, transactions \
                 and connections, or raise memory.limitGB",
            ));
        }
        Ok(())
    }

    /// Fails if the operation's tenant is suspended for its stalls, unless the command is exempt. Call it before each
    /// step that could stall: an operation that is already runnable would notice its cancellation too late.
    pub fn check_stalls(&self, operation: &Operation) -> Result<()> {
        if self.for_stalls.contains(operation.tenant) && !may_run_during_stalls(operation) {
            // The dispatcher invites no retry of a stopped write, which may still commit.
            operation.stop(Stop::TenantStalled);
            return Err(stalled_error());
        }
        Ok(())
    }

    pub fn contains(&self, tenant: Tenant) -> bool {
        self.for_memory.contains(tenant) || self.for_stalls.contains(tenant)
    }
}

/// A `getMore` must report its closed cursor, so that a change stream resumes.
fn may_run_without_memory(operation: &Operation) -> bool {
    let command = operation.command;
    command.admission != Admission::Ordinary
        || command.drops_definitions
        || command.class == OperationClass::GetMore
        || is_operator_command(operation)
}

/// Any command can stall, so the tenants of ordinary users have no exemption for operator commands.
fn may_run_during_stalls(operation: &Operation) -> bool {
    let is_from_operator =
        is_operator_command(operation) && operation.tenant == Tenant::of_database("admin");
    operation.command.admission != Admission::Ordinary
        || (is_from_operator && !operation.command.evaluates_filter)
}

/// Returns whether an operator may need the command to end a suspension, like `killOp`.
fn is_operator_command(operation: &Operation) -> bool {
    operation.command.scope == DatabaseScope::Admin && !operation.is_write
}

pub(super) fn stalled_error() -> CommandError {
    CommandError::overloaded(
        "this database is suspended until its operations that cannot be interrupted have ended; \
         see the server's log for CPU stalls",
    )
}

impl Operation {
    /// Ends the operation, because its tenant is suspended and it could stall another thread.
    pub fn cancel_for_stalls(&self) {
        if !may_run_during_stalls(self) && !self.is_executed.load(Ordering::SeqCst) {
            self.stop(Stop::TenantStalled);
        }
    }
}

/// A set that is cheap to search while it is empty.
#[derive(Debug, Default)]
pub struct TenantSet {
    tenants: Mutex<BTreeSet<Tenant>>,
    has_members: AtomicBool,
}

impl TenantSet {
    /// Replaces the members, and returns the previous ones.
    pub fn replace(&self, members: BTreeSet<Tenant>) -> BTreeSet<Tenant> {
        let mut tenants = self.tenants.lock();
        self.has_members.store(!members.is_empty(), Ordering::Relaxed);
        std::mem::replace(&mut tenants, members)
    }

    pub fn is_empty(&self) -> bool {
        !self.has_members.load(Ordering::Relaxed)
    }

    pub fn contains(&self, tenant: Tenant) -> bool {
        !self.is_empty() && self.tenants.lock().contains(&tenant)
    }
}
