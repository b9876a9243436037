//! Decides which errors are retried and which stop a migration.

use quire_bson::{RawDoc, shell_text};
use quire_errors::{Code, CommandError, Result};

const TRANSIENT_CODES: &[i32] = &[
    6, 7, 89, 9001, 384, // network failures
    24, 46, 50, 107, 112, 117, 202, 251, 262, 12586, 12587, // timeouts and conflicts
    64, 74, 91, 133, 134, 189, 10107, 11600, 11602, 13435, 13436, // elections and restarts
    43, 136, 175, 211, 237, 11601, // lost cursors, sessions and operations
    63, 150, 234, 249, 13388, // stale routing information
    146, 462, 14031, // overload or a full disk
];

/// Returns whether a retry may succeed without an operator's help.
pub fn is_transient(error: &CommandError) -> bool {
    TRANSIENT_CODES.contains(&error.code().number())
}

pub(crate) fn transient(message: impl Into<String>) -> CommandError {
    CommandError::new(Code::HostUnreachable, message)
}

pub(crate) fn fatal(message: impl Into<String>) -> CommandError {
    CommandError::new(Code::OperationFailed, message)
}

pub(crate) fn malformed(what: &str) -> CommandError {
    fatal(format!("MongoDB sent a malformed {what}"))
}

/// Converts the given error codes to `None`.
pub(crate) fn except<T>(codes: &[Code], outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(error) if codes.contains(&error.code()) => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// Formats a document for a message.
pub(crate) fn excerpt(doc: RawDoc<'_>) -> String {
    let mut text = shell_text(doc);
    text.truncate(text.floor_char_boundary(500));
    text
}
