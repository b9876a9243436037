//! Error handling shared by the transactional workloads, based on the `TransientTransactionError`
//! and `UnknownTransactionCommitResult` labels.

use super::ClientWriteStatus;
use super::outcome::is_expected_in_transaction;
use mongodb::ClientSession;
use mongodb::error::{Result, TRANSIENT_TRANSACTION_ERROR, UNKNOWN_TRANSACTION_COMMIT_RESULT};

/// Maximum number of commit attempts while the result is unknown.
const COMMITS_MAX: u32 = 4;

/// Converts an expected transient transaction error, such as a write conflict or a failover, to
/// `Ok(None)`. The transaction then has no effect.
pub(super) fn unless_transient<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if !is_expected_in_transaction(&error) => Err(error),
        Err(error) if error.contains_label(TRANSIENT_TRANSACTION_ERROR) => Ok(None),
        other => other.map(Some),
    }
}

/// Commits, retrying while the result is unknown.
pub(super) async fn commit(session: &mut ClientSession) -> Result<ClientWriteStatus> {
    for _ in 0..COMMITS_MAX {
        match session.commit_transaction().await {
            Ok(()) => return Ok(ClientWriteStatus::Acknowledged),
            Err(error) if !is_expected_in_transaction(&error) => return Err(error),
            Err(error) if error.contains_label(TRANSIENT_TRANSACTION_ERROR) => {
                return Ok(ClientWriteStatus::Rejected);
            }
            Err(error) if error.contains_label(UNKNOWN_TRANSACTION_COMMIT_RESULT) => {}
            Err(_) => break,
        }
    }
    Ok(ClientWriteStatus::Unknown)
}
