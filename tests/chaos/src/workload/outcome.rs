//! What an error says about the operation: that it did not happen, or nothing.
//!
//! Owns the contract of outcomes. Only refusals that a server gives before it does anything count as
//! failures; an error of the network or time that ran out on a write leaves the outcome unknown.

use mongodb::error::{Error, ErrorKind, WriteFailure};
use std::collections::BTreeMap;

pub(crate) enum WorkloadOutcome<T> {
    Ok(T),
    /// It did not happen and will not.
    Failed(String),
    /// It may have happened, may still happen, or may never.
    Unknown(String),
}

/// What a client knows of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientKnowledge {
    Acknowledged,
    /// It did not happen and will not.
    Refused,
    /// It may have happened, may still happen, or may never.
    Nothing,
}

/// A node that was not the primary when it was asked.
const NOT_PRIMARY: &[i32] = &[10107, 13435, 13436];

/// Two upserts of one document: one of them inserts it, the other is refused.
const DUPLICATE_KEY: i32 = 11000;

/// How an error begins that no fault explains.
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
    // RetryChangeStream and ChangeStreamHistoryLost: the member's state was replaced by a copy.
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

    /// What is known of an operation of several parts, of which a refusal may have stopped the last.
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

/// Whether a server has refused it with this code.
pub(crate) fn refused_with(error: &Error, code: i32) -> bool {
    match error.kind.as_ref() {
        ErrorKind::Command(refusal) => refusal.code == code,
        ErrorKind::Write(WriteFailure::WriteError(refusal)) => refusal.code == code,
        _ => false,
    }
}

/// The answer, or `None` where the refusal with this code is an answer too.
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
        // Nobody was found to be asked.
        ErrorKind::ServerSelection { .. } => true,
        ErrorKind::Command(refusal) => NOT_PRIMARY.contains(&refusal.code),
        ErrorKind::Write(WriteFailure::WriteError(refusal)) => refusal.code == DUPLICATE_KEY,
        _ => false,
    }
}

/// A word or a code, and never what differs between two errors of one sort.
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
        ErrorKind::ServerSelection { .. } => "no server to be found".to_owned(),
        ErrorKind::ConnectionPoolCleared { .. } => "connections given up".to_owned(),
        ErrorKind::Io(io) => format!("network: {:?}", io.kind()),
        _ => format!("{UNEXPECTED}{error}"),
    }
}

/// The first of several refusals; without one the cause is the error's source.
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

/// How often each operation ended how.
#[derive(Clone, Debug, Default)]
pub(crate) struct OutcomeCounts {
    /// By workload and operation.
    pub(crate) ok: BTreeMap<(&'static str, &'static str), u64>,
    pub(crate) failed: u64,
    pub(crate) unknown: u64,
    /// What was said when it was not ok.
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
        // Where an expected error came from says nothing.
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

    /// Errors that no fault explains.
    pub(crate) fn unexpected(&self) -> impl Iterator<Item = String> {
        self.told
            .iter()
            .filter(|(told, _)| told.starts_with(UNEXPECTED))
            .map(|(told, count)| format!("{count} times {told}"))
    }
}
