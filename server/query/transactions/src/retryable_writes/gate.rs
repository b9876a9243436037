//! The pre-commit hook of retryable writes: evaluates the `onPrimaryTransactionalWrite` fail point
//! and counts session record writes.

use crate::TransactionManager;
use quire_errors::Result;
use quire_execution::CommitGate;
use quire_request::operations::Operation;
use std::sync::atomic::Ordering;

pub struct RetryableWriteGate<'a> {
    manager: &'a TransactionManager,
    operation: &'a Operation,
    number: i64,
}

impl<'a> RetryableWriteGate<'a> {
    pub fn new(
        manager: &'a TransactionManager,
        operation: &'a Operation,
        number: i64,
    ) -> RetryableWriteGate<'a> {
        RetryableWriteGate { manager, operation, number }
    }
}

impl CommitGate for RetryableWriteGate<'_> {
    fn pass(&self) -> Result<()> {
        let point = &self.manager.parameters.failpoints().on_primary_transactional_write;
        let app_name = || self.operation.client.app_name();
        if let Some(fault) = point.enter_if(|fault| fault.applies_to(app_name())) {
            if fault.close_connection {
                self.operation.hang_up();
            }
            if let Some(error) = fault.error(self.number) {
                return Err(error);
            }
        }
        self.manager.counters.session_records.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}
