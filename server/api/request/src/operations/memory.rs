//! An operation's part in the memory limit: it is measured, and cancelled if it uses too much.

use super::{Operation, Stop};
use crate::command::Admission;
use crate::compute_pool::compute;
use quire_documents::Catalog;
use quire_errors::{CommandError, Result};
use quire_memory::{MemoryConsumer, Tenant, unattributed};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;

impl Operation {
    /// Runs `work`, and charges its memory and CPU time to this operation and its tenant.
    #[inline]
    pub fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        self.tenant.enter(|| self.account.enter(work))
    }

    /// Like [`Operation::enter`], for one step of a future. The memory that the operation keeps while it
    /// waits counts at once, because thousands can start between two periodic measurements.
    #[inline]
    pub fn poll<T>(&self, mut step: impl FnMut() -> Poll<T>) -> Poll<T> {
        let bytes_before = self.account.bytes();
        let outcome = self.enter(&mut step);
        if outcome.is_ready() {
            return outcome;
        }

        self.register_as_consumer();
        if self.account.bytes() > bytes_before && self.check_growth().is_err() {
            // Free the memory now. The next step could wait for thousands of requests that allocate as much.
            return self.enter(step);
        }
        Poll::Pending
    }

    /// Runs synchronous work under this operation's limits, before or after its handler.
    pub fn compute<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let unregistered = || CommandError::internal("the operation is not registered");
        let supervisor = self.this.upgrade().ok_or_else(unregistered)?;
        self.enter(|| compute(supervisor, work))
    }

    /// Returns the catalog version that the operation read last, if that is still in memory.
    pub fn catalog(&self) -> Option<Arc<Catalog>> {
        self.stats.catalog.lock().upgrade()
    }

    /// Returns whether the operation is a commit or an abort, which frees a transaction's memory. Its report is
    /// not exempt, because that evaluates the profiler's filter.
    pub(super) fn is_memory_exempt(&self) -> bool {
        self.command.admission == Admission::Ahead && !self.is_reporting.load(Ordering::Relaxed)
    }

    /// Makes the operation a candidate for cancellation if it has measurable memory and is not exempt. Returns
    /// whether it is one.
    pub fn register_as_consumer(&self) -> bool {
        let Some(budget) = &self.memory else { return false };
        if self.is_memory_exempt() || self.memory_bytes().is_none_or(|bytes| bytes == 0) {
            return false;
        }

        self.registration
            .call_once(|| unattributed(|| budget.consumers.register(self.this.clone())));
        true
    }

    /// Ends the operation, because it may hold memory that earlier ones have allocated. A commit or abort
    /// only stops waiting for its write concern.
    pub fn evict(&self) {
        if self.is_executed.load(Ordering::SeqCst) {
            self.stop(Stop::Killed);
        } else if !self.is_memory_exempt() && !self.is_stopped() {
            self.cancel();
        }
    }

    /// Makes the operation wait behind its tenant's other requests, even if the memory limit cancels it. Call it
    /// once the execution has freed its memory.
    pub fn give_up_priority(&self) {
        self.has_given_up_priority.store(true, Ordering::Relaxed);
        self.client.note_cancelled_operation(false);
    }

    /// Enforces the memory limit after this operation has allocated. Fails if it must stop.
    pub(super) fn check_growth(&self) -> Result<()> {
        let Some(budget) = &self.memory else { return Ok(()) };
        if !self.register_as_consumer() {
            return Ok(());
        }

        self.check()?;
        // The allocator must not make this thread wait while it holds the budget's lock.
        unattributed(|| budget.enforce(Some(self)));
        self.check()
    }

    /// Makes the allocator abort the operation after this many of its checks, to test the unwinding.
    pub fn refuse_allocations_after(&self, checks: u64) {
        self.allocation_checks_left.store(checks, Ordering::Relaxed);
    }

    pub(super) fn has_room(&self, bytes: usize) -> bool {
        let count_down = |left: u64| left.checked_sub(1);
        let checks_left = &self.allocation_checks_left;
        if checks_left.try_update(Ordering::Relaxed, Ordering::Relaxed, count_down).is_err() {
            return false;
        }

        self.memory.as_ref().is_none_or(|budget| budget.has_room(self, bytes))
    }

    /// Removes a finished operation from the total, so that the next one does not spill because of it.
    pub(super) fn release_memory(&self) {
        self.is_finished.store(true, Ordering::Relaxed);
        self.client.note_cancelled_operation(false);
        if let Some(budget) = self.memory.as_ref().filter(|_| self.registration.is_completed()) {
            budget.enforce(None);
        }
    }

    pub(super) fn out_of_memory_error(&self) -> CommandError {
        CommandError::overloaded(format!(
            "operation was cancelled to stay within the server's memory limit, after using {} \
             bytes; its writes are not undone. Process less data at once, or raise memory.limitGB and memory.requestsGB",
            self.account.peak_bytes()
        ))
    }
}

impl MemoryConsumer for Operation {
    fn tenant(&self) -> Tenant {
        self.tenant
    }

    fn memory_bytes(&self) -> Option<usize> {
        (!self.is_finished.load(Ordering::Relaxed)).then(|| self.account.footprint_bytes())
    }

    fn is_ending(&self) -> bool {
        self.is_stopped()
    }

    fn cancel(&self) {
        // Unauthenticated clients must not be able to fill the log.
        if !self.tenant.is_anonymous() {
            tracing::info!(
                target: "COMMAND",
                id = 7_148_002,
                ctx = self.client.name(),
                opId = self.id,
                command = self.command.name,
                ns = self.namespace,
                memoryBytes = self.account.footprint_bytes(),
                peakMemoryBytes = self.account.peak_bytes(),
                "Cancelled an operation to stay within the memory limit"
            );
        }
        self.client.note_cancelled_operation(!self.has_given_up_priority.load(Ordering::Relaxed));
        self.stop(Stop::OutOfMemory);
    }
}
