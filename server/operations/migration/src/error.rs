//! Classifies errors as transient, which the migration retries, or fatal, which need an operator.

use quire_documents::Namespace;
use quire_errors::{Code, CommandError, Result};

/// The MongoDB error codes after which a retry may succeed.
const TRANSIENT_CODES: &[i32] = &[
    6, 7, 89, 9001, 384, // network failures
    24, 46, 50, 107, 112, 117, 202, 251, 262, 12586, 12587, // timeouts and conflicts
    64, 74, 91, 133, 134, 189, 10107, 11600, 11602, 13435, 13436, // elections and restarts
    43, 136, 175, 211, 237, 11601, // lost cursors, sessions and operations
    63, 150, 234, 249, 13388, // stale routing information
    146, 365, 462, 14031, // overload or a full disk
];

/// Returns whether retrying the failed operation may succeed without an operator's help.
pub fn is_transient(error: &CommandError) -> bool {
    TRANSIENT_CODES.contains(&error.code().number())
}

/// Creates an error after which the migration retries automatically.
pub(crate) fn transient(message: impl Into<String>) -> CommandError {
    CommandError::new(Code::HostUnreachable, message)
}

/// Creates an error that is reported to the operator and not retried.
pub(crate) fn fatal(message: impl Into<String>) -> CommandError {
    CommandError::new(Code::OperationFailed, message)
}

/// Creates the fatal error for data from MongoDB that cannot be parsed, such as an oplog entry.
pub(crate) fn malformed(subject: &str) -> CommandError {
    fatal(format!("MongoDB sent a malformed {subject}"))
}

/// Creates the fatal error for a collection whose copy in Quire no longer matches MongoDB.
pub(crate) fn diverged(namespace: &Namespace, evidence: &str) -> CommandError {
    fatal(format!(
        "{namespace} differs from the source: {evidence}; resume with --recopy {namespace}"
    ))
}

/// Turns an error with one of the given codes into `Ok(None)`. Other errors are passed on.
pub(crate) fn ignore_codes<T>(codes: &[Code], outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(error) if codes.contains(&error.code()) => Ok(None),
        outcome => outcome.map(Some),
    }
}
