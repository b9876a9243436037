//! Classifies operation results as successful, definitely failed, or unknown.
//!
//! Only rejections that precede any effect count as failures. A network error or timeout leaves the
//! outcome unknown.

use mongodb::error::{Error, ErrorKind, WriteFailure};
use std::collections::BTreeMap;

pub(crate) enum WorkloadOutcome<T> {
    Ok(T),
    /// The operation definitely did not take effect.
    Failed(String),
    /// The operation may have taken effect, or may still.
    Unknown(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientWriteStatus {
    Acknowledged,
    /// The write definitely did not take effect.
    Rejected,
    /// The write may have been applied, or may be applied later.
    Unknown,
}

/// The error codes of a node that is not primary.
const NOT_PRIMARY: &[i32] = &[10107, 13435, 13436];

/// The duplicate key error code, which the loser gets when two upserts insert the same document.
const DUPLICATE_KEY: i32 = 11000;

/// Prefix for errors that no injected fault explains.
const UNEXPECTED: &str = "unexpected: ";

/// Error codes that injected faults can cause in any workload: not primary, stepping down, shutting
/// down, interrupted, timed out, write or read concern not satisfied, and a cursor lost with its
/// member.
const EXPECTED: &[i32] =
    &[10107, 13435, 13436, 189, 91, 11600, 11602, 50, 262, 64, 100, 134, 11601, 43];

/// Codes that are expected only in the named workloads.
const EXPECTED_IN: &[(i32, &[&str])] = &[
    // Duplicate key errors are expected from concurrent upserts, and from inserts that compete for
    // a unique value.
    (
        DUPLICATE_KEY,
        &["tallies", "registers", "unique values", "transfers", "lists", "sessions", "copies"],
    ),
    // `SnapshotTooOld` is expected if a snapshot session's second read goes to a member that
    // restarted after the first read.
    (239, &["snapshots"]),
    // `RetryChangeStream` and `ChangeStreamHistoryLost` are expected when a member's data is
    // replaced by a Raft snapshot.
    (234, &["changes", "copies"]),
    (286, &["changes", "copies"]),
];

const ABORTS_TRANSACTION: &[i32] = &[112, 251];

/// Returns whether an error in a transaction is an expected result of an injected fault or of a
/// conflict with another transaction.
pub(crate) fn is_expected_in_transaction(error: &Error) -> bool {
    ABORTS_TRANSACTION.iter().any(|code| rejected_with(error, *code))
        || !error_label("", error).starts_with(UNEXPECTED)
}

impl<T> WorkloadOutcome<T> {
    pub(crate) fn of(workload: &str, result: mongodb::error::Result<T>) -> WorkloadOutcome<T> {
        match result {
            Ok(value) => WorkloadOutcome::Ok(value),
            Err(error) => {
                let status = error_label(workload, &error);
                if is_definite_failure(&error) {
                    WorkloadOutcome::Failed(status)
                } else {
                    WorkloadOutcome::Unknown(status)
                }
            }
        }
    }

    pub(crate) fn is_ok(&self) -> bool {
        matches!(self, WorkloadOutcome::Ok(_))
    }

    pub(crate) fn status(&self) -> ClientWriteStatus {
        match self {
            WorkloadOutcome::Ok(_) => ClientWriteStatus::Acknowledged,
            WorkloadOutcome::Failed(_) => ClientWriteStatus::Rejected,
            WorkloadOutcome::Unknown(_) => ClientWriteStatus::Unknown,
        }
    }

    /// Returns the status of a multi-statement write. Any error makes it unknown, since earlier
    /// statements may have been applied.
    pub(crate) fn status_of_many(&self) -> ClientWriteStatus {
        if self.is_ok() { ClientWriteStatus::Acknowledged } else { ClientWriteStatus::Unknown }
    }

    pub(crate) fn answer(self) -> Option<T> {
        match self {
            WorkloadOutcome::Ok(answer) => Some(answer),
            WorkloadOutcome::Failed(_) | WorkloadOutcome::Unknown(_) => None,
        }
    }
}

pub(crate) fn rejected_with(error: &Error, code: i32) -> bool {
    match error.kind.as_ref() {
        ErrorKind::Command(rejection) => rejection.code == code,
        ErrorKind::Write(WriteFailure::WriteError(rejection)) => rejection.code == code,
        _ => false,
    }
}

/// Converts an error with this code to `Ok(None)`.
pub(crate) fn unless_rejected<T>(
    result: mongodb::error::Result<T>,
    code: i32,
) -> mongodb::error::Result<Option<T>> {
    match result {
        Err(error) if rejected_with(&error, code) => Ok(None),
        other => other.map(Some),
    }
}

fn is_definite_failure(error: &Error) -> bool {
    match error.kind.as_ref() {
        // No server was selected, so nothing was sent.
        ErrorKind::ServerSelection { .. } => true,
        ErrorKind::Command(rejection) => NOT_PRIMARY.contains(&rejection.code),
        ErrorKind::Write(WriteFailure::WriteError(rejection)) => rejection.code == DUPLICATE_KEY,
        _ => false,
    }
}

/// Returns a label for an error, without the details that vary between errors of one kind.
fn error_label(workload: &str, error: &Error) -> String {
    match error.kind.as_ref() {
        ErrorKind::Command(rejection) => {
            coded(workload, "command", rejection.code, &rejection.message)
        }
        ErrorKind::Write(WriteFailure::WriteError(rejection)) => {
            coded(workload, "write", rejection.code, &rejection.message)
        }
        ErrorKind::Write(WriteFailure::WriteConcernError(rejection)) => {
            coded(workload, "write concern", rejection.code, &rejection.message)
        }
        ErrorKind::InsertMany(rejections) => {
            let concern = rejections.write_concern_error.iter().map(|e| (e.code, &e.message));
            let errors = rejections.write_errors.iter().flatten().map(|e| (e.code, &e.message));
            coded_first(workload, "insert many", errors.chain(concern), error)
        }
        ErrorKind::BulkWrite(rejections) => {
            let concern = rejections.write_concern_errors.iter().map(|e| (e.code, &e.message));
            let errors = rejections.write_errors.values().map(|e| (e.code, &e.message));
            coded_first(workload, "bulk", errors.chain(concern), error)
        }
        ErrorKind::ServerSelection { .. } => "server selection failed".to_owned(),
        ErrorKind::ConnectionPoolCleared { .. } => "connection pool cleared".to_owned(),
        ErrorKind::Io(io) => format!("network: {:?}", io.kind()),
        _ => format!("{UNEXPECTED}{error}"),
    }
}

/// Returns a label for the first write error or, if there is none, for the error's cause.
fn coded_first<'e>(
    workload: &str,
    what: &str,
    mut rejections: impl Iterator<Item = (i32, &'e String)>,
    error: &Error,
) -> String {
    let source = std::error::Error::source(error).and_then(|source| {
        let boxed = source.downcast_ref::<Box<Error>>().map(AsRef::as_ref);
        boxed.or_else(|| source.downcast_ref::<Error>())
    });
    match (rejections.next(), source) {
        (Some((code, message)), _) => coded(workload, what, code, message),
        (None, Some(source)) => error_label(workload, source),
        (None, None) => format!("{UNEXPECTED}{error}"),
    }
}

fn coded(workload: &str, what: &str, code: i32, message: &str) -> String {
    let applies =
        |(expected, names): &(i32, &[&str])| *expected == code && names.contains(&workload);
    if EXPECTED.contains(&code) || EXPECTED_IN.iter().any(applies) {
        format!("{what} error {code}")
    } else {
        format!("{UNEXPECTED}{what} error {code}: {message}")
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct OutcomeCounts {
    /// Successes by workload and operation.
    pub(crate) ok: BTreeMap<(&'static str, &'static str), u64>,
    pub(crate) failed: u64,
    pub(crate) unknown: u64,
    pub(crate) status: BTreeMap<String, u64>,
}

impl OutcomeCounts {
    pub(crate) fn count<T>(
        &mut self,
        workload: &'static str,
        operation: &'static str,
        outcome: &WorkloadOutcome<T>,
    ) {
        match outcome {
            WorkloadOutcome::Ok(_) => self.saw(workload, operation),
            WorkloadOutcome::Failed(status) => {
                self.failed += 1;
                self.count_error(workload, operation, "failed", status);
            }
            WorkloadOutcome::Unknown(status) => {
                self.unknown += 1;
                self.count_error(workload, operation, "unknown", status);
            }
        }
    }

    pub(crate) fn saw(&mut self, workload: &'static str, what: &'static str) {
        *self.ok.entry((workload, what)).or_default() += 1;
    }

    fn count_error(&mut self, workload: &str, operation: &str, outcome: &str, status: &str) {
        let status = match status.strip_prefix(UNEXPECTED) {
            Some(rest) => format!("{UNEXPECTED}{workload}, {operation}: {rest}"),
            None => format!("{outcome}: {status}"),
        };
        *self.status.entry(status).or_default() += 1;
    }

    pub(crate) fn all_ok(&self) -> u64 {
        self.ok.values().sum()
    }

    pub(crate) fn unexpected(&self) -> impl Iterator<Item = String> {
        self.status
            .iter()
            .filter(|(status, _)| status.starts_with(UNEXPECTED))
            .map(|(status, count)| format!("{count} times {status}"))
    }
}
