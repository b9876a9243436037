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

/// What the client knows about a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientKnowledge {
    Acknowledged,
    /// The write definitely did not take effect.
    Refused,
    /// The write may have taken effect, or may still.
    Nothing,
}

/// The error codes of a node that is not primary.
const NOT_PRIMARY: &[i32] = &[10107, 13435, 13436];

/// Returned to the loser when two upserts insert the same document.
const DUPLICATE_KEY: i32 = 11000;

/// The prefix that marks an error which no fault explains.
const UNEXPECTED: &str = "unexpected: ";

/// Codes that faults explain in any workload: not primary, stepping down, shutting down, interrupted, timed
/// out, write or read concern not satisfied, and a cursor that was lost with its member.
const EXPECTED: &[i32] =
    &[10107, 13435, 13436, 189, 91, 11600, 11602, 50, 262, 64, 100, 134, 11601, 43];

/// Codes that are expected only in the named workloads.
const EXPECTED_IN: &[(i32, &[&str])] = &[
    // Concurrent upserts, and inserts that compete for a unique value.
    (
        DUPLICATE_KEY,
        &["tallies", "registers", "unique values", "transfers", "lists", "sessions", "copies"],
    ),
    // SnapshotTooOld: the second read went to a member that restarted after the first.
    (239, &["snapshots"]),
    // RetryChangeStream and ChangeStreamHistoryLost: the member's state was replaced by a snapshot.
    (234, &["changes", "copies"]),
    (286, &["changes", "copies"]),
];

/// WriteConflict and NoSuchTransaction.
const ABORTS_TRANSACTION: &[i32] = &[112, 251];

/// Whether a fault or a concurrent transaction explains this error of a transaction.
pub(crate) fn is_expected_in_transaction(error: &Error) -> bool {
    ABORTS_TRANSACTION.iter().any(|code| refused_with(error, *code))
        || !told_by("", error).starts_with(UNEXPECTED)
}

impl<T> WorkloadOutcome<T> {
    pub(crate) fn of(workload: &str, result: mongodb::error::Result<T>) -> WorkloadOutcome<T> {
        match result {
            Ok(value) => WorkloadOutcome::Ok(value),
            Err(error) => {
                let told = told_by(workload, &error);
                if surely_not_done(&error) {
                    WorkloadOutcome::Failed(told)
                } else {
                    WorkloadOutcome::Unknown(told)
                }
            }
        }
    }

    pub(crate) fn is_ok(&self) -> bool {
        matches!(self, WorkloadOutcome::Ok(_))
    }

    pub(crate) fn told(&self) -> ClientKnowledge {
        match self {
            WorkloadOutcome::Ok(_) => ClientKnowledge::Acknowledged,
            WorkloadOutcome::Failed(_) => ClientKnowledge::Refused,
            WorkloadOutcome::Unknown(_) => ClientKnowledge::Nothing,
        }
    }

    /// Returns the status of a multi-statement write. Any error makes it unknown, since earlier
    /// statements may have been applied.
    pub(crate) fn told_of_many(&self) -> ClientKnowledge {
        if self.is_ok() { ClientKnowledge::Acknowledged } else { ClientKnowledge::Nothing }
    }

    pub(crate) fn answer(self) -> Option<T> {
        match self {
            WorkloadOutcome::Ok(answer) => Some(answer),
            WorkloadOutcome::Failed(_) | WorkloadOutcome::Unknown(_) => None,
        }
    }
}

/// Returns whether the server rejected the operation with this code.
pub(crate) fn refused_with(error: &Error, code: i32) -> bool {
    match error.kind.as_ref() {
        ErrorKind::Command(refusal) => refusal.code == code,
        ErrorKind::Write(WriteFailure::WriteError(refusal)) => refusal.code == code,
        _ => false,
    }
}

/// Converts a rejection with this code to `Ok(None)`.
pub(crate) fn unless_refused<T>(
    result: mongodb::error::Result<T>,
    code: i32,
) -> mongodb::error::Result<Option<T>> {
    match result {
        Err(error) if refused_with(&error, code) => Ok(None),
        other => other.map(Some),
    }
}

fn surely_not_done(error: &Error) -> bool {
    match error.kind.as_ref() {
        // No server was selected, so nothing was sent.
        ErrorKind::ServerSelection { .. } => true,
        ErrorKind::Command(refusal) => NOT_PRIMARY.contains(&refusal.code),
        ErrorKind::Write(WriteFailure::WriteError(refusal)) => refusal.code == DUPLICATE_KEY,
        _ => false,
    }
}

/// Returns a label for an error, without the details that vary between errors of one kind.
fn told_by(workload: &str, error: &Error) -> String {
    match error.kind.as_ref() {
        ErrorKind::Command(refusal) => coded(workload, "command", refusal.code, &refusal.message),
        ErrorKind::Write(WriteFailure::WriteError(refusal)) => {
            coded(workload, "write", refusal.code, &refusal.message)
        }
        ErrorKind::Write(WriteFailure::WriteConcernError(refusal)) => {
            coded(workload, "write concern", refusal.code, &refusal.message)
        }
        ErrorKind::InsertMany(refusals) => {
            let concern = refusals.write_concern_error.iter().map(|e| (e.code, &e.message));
            let errors = refusals.write_errors.iter().flatten().map(|e| (e.code, &e.message));
            coded_first(workload, "insert many", errors.chain(concern), error)
        }
        ErrorKind::BulkWrite(refusals) => {
            let concern = refusals.write_concern_errors.iter().map(|e| (e.code, &e.message));
            let errors = refusals.write_errors.values().map(|e| (e.code, &e.message));
            coded_first(workload, "bulk", errors.chain(concern), error)
        }
        ErrorKind::ServerSelection { .. } => "server selection failed".to_owned(),
        ErrorKind::ConnectionPoolCleared { .. } => "connection pool cleared".to_owned(),
        ErrorKind::Io(io) => format!("network: {:?}", io.kind()),
        _ => format!("{UNEXPECTED}{error}"),
    }
}

/// Labels the first of several write errors, or else the error's source.
fn coded_first<'e>(
    workload: &str,
    what: &str,
    mut refusals: impl Iterator<Item = (i32, &'e String)>,
    error: &Error,
) -> String {
    let source = std::error::Error::source(error).and_then(|source| {
        let boxed = source.downcast_ref::<Box<Error>>().map(AsRef::as_ref);
        boxed.or_else(|| source.downcast_ref::<Error>())
    });
    match (refusals.next(), source) {
        (Some((code, message)), _) => coded(workload, what, code, message),
        (None, Some(source)) => told_by(workload, source),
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

/// Counts of operation outcomes.
#[derive(Clone, Debug, Default)]
pub(crate) struct OutcomeCounts {
    /// Successes by workload and operation.
    pub(crate) ok: BTreeMap<(&'static str, &'static str), u64>,
    pub(crate) failed: u64,
    pub(crate) unknown: u64,
    /// Errors by label.
    pub(crate) told: BTreeMap<String, u64>,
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
            WorkloadOutcome::Failed(told) => {
                self.failed += 1;
                self.was_told(workload, operation, "failed", told);
            }
            WorkloadOutcome::Unknown(told) => {
                self.unknown += 1;
                self.was_told(workload, operation, "unknown", told);
            }
        }
    }

    pub(crate) fn saw(&mut self, workload: &'static str, what: &'static str) {
        *self.ok.entry((workload, what)).or_default() += 1;
    }

    fn was_told(&mut self, workload: &str, operation: &str, outcome: &str, told: &str) {
        // Only unexpected errors are counted per workload and operation.
        let told = match told.strip_prefix(UNEXPECTED) {
            Some(rest) => format!("{UNEXPECTED}{workload}, {operation}: {rest}"),
            None => format!("{outcome}: {told}"),
        };
        *self.told.entry(told).or_default() += 1;
    }

    pub(crate) fn add(&mut self, other: &OutcomeCounts) {
        for (operation, count) in &other.ok {
            *self.ok.entry(*operation).or_default() += count;
        }
        self.failed += other.failed;
        self.unknown += other.unknown;
        for (told, count) in &other.told {
            *self.told.entry(told.clone()).or_default() += count;
        }
    }

    pub(crate) fn all_ok(&self) -> u64 {
        self.ok.values().sum()
    }

    /// Returns the errors that no fault explains.
    pub(crate) fn unexpected(&self) -> impl Iterator<Item = String> {
        self.told
            .iter()
            .filter(|(told, _)| told.starts_with(UNEXPECTED))
            .map(|(told, count)| format!("{count} times {told}"))
    }
}
