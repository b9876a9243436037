//! What all have in common who use transactions.
//!
//! Owns the two errors by which a client knows what to do next: to begin again, or to ask for the commit again.

use super::ClientKnowledge;
use super::outcome::is_expected_in_transaction;
use mongodb::ClientSession;
use mongodb::error::{Result, TRANSIENT_TRANSACTION_ERROR, UNKNOWN_TRANSACTION_COMMIT_RESULT};

/// How often a commit is sent that nobody answers.
const COMMITS_MAX: u32 = 4;

/// The answer, or `None` where the transaction is over and has left nothing behind: somebody was quicker, or the
/// primary changed.
pub(super) fn unless_transient<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if !is_expected_in_transaction(&error) => Err(error),
        Err(error) if error.contains_label(TRANSIENT_TRANSACTION_ERROR) => Ok(None),
        other => other.map(Some),
    }
}

/// Commits, and asks again for as long as nobody says what became of it.
pub(super) async fn commit(session: &mut ClientSession) -> Result<ClientKnowledge> {
    for _ in 0..COMMITS_MAX {
        match session.commit_transaction().await {
            Ok(()) => return Ok(ClientKnowledge::Acknowledged),
            Err(error) if !is_expected_in_transaction(&error) => return Err(error),
            Err(error) if error.contains_label(TRANSIENT_TRANSACTION_ERROR) => {
                return Ok(ClientKnowledge::Refused);
            }
            Err(error) if error.contains_label(UNKNOWN_TRANSACTION_COMMIT_RESULT) => {}
            Err(_) => break,
        }
    }
    Ok(ClientKnowledge::Nothing)
}
