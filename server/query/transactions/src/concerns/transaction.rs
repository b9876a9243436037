//! Concerns in a transaction: the first statement sets the read concern and the commit sets the
//! write concern.

use super::Concerns;
use super::read::ReadConcern;
use crate::TransactionManager;
use quire_errors::{CommandError, Result};
use quire_execution::CommitDeadline;
use quire_request::generic_arguments::GenericArguments;

/// Parses the concerns of one statement in a transaction.
pub(super) fn read(manager: &TransactionManager, generic: &GenericArguments) -> Result<Concerns> {
    let reject = |why: &str| Err(CommandError::invalid_options(why));
    if generic.write_concern.as_ref().is_some_and(|concern| !concern.as_raw().is_empty()) {
        return reject("writeConcern is not allowed within a multi-statement transaction");
    }
    let deadline = lock_deadline(manager);
    let concern = generic.read_concern.as_ref().map(|concern| concern.as_raw());
    let Some(concern) = concern.filter(|concern| !concern.is_empty()) else {
        return Ok(Concerns { deadline, ..Concerns::default() });
    };
    if !generic.starts_transaction {
        return reject("Only the first command in a transaction may specify a readConcern");
    }
    let read = ReadConcern::parse(concern)?.of_transaction()?;
    Ok(Concerns { deadline, read, ..Concerns::default() })
}

/// Returns how long a statement may wait for a concurrent catalog change to its collection.
fn lock_deadline(manager: &TransactionManager) -> CommitDeadline {
    let Some(timeout) = manager.parameters.transaction_lock_timeout() else {
        return CommitDeadline::unlimited();
    };
    let host = manager.host.clone();
    CommitDeadline::of(timeout, Box::new(move |limit| host.sleep(limit)))
}
