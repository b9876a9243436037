//! The kinds of isolation anomaly, and their formatting for reports.

use super::history::{CommitOutcome, ListAction, ObservedTransaction};
use std::fmt;

/// The kinds of anomaly. The names in parentheses are those of Adya and Elle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnomalyKind {
    /// Two transactions overwrote each other's writes (G0).
    DirtyWrite,
    /// A transaction read a write that was never committed (G1a).
    AbortedRead,
    /// A transaction read an intermediate version of another transaction (G1b).
    IntermediateRead,
    /// Transactions saw each other's writes (G1c).
    CircularFlow,
    /// A transaction overwrote a version that it had not seen (G-single, on one list).
    LostUpdate,
    /// A transaction saw only part of another's writes (G-single, between two transactions).
    FracturedRead,
    /// A transaction saw a write but not an earlier one that it depends on (G-single).
    ReadSkew,
    /// Two transactions saw the same writes in different orders (G-nonadjacent).
    LongFork,
    /// A session did not see something that it had read or written before.
    StaleRead,
    /// A transaction missed a write that was acknowledged before it began.
    StaleSnapshot,
    /// A transaction did not see its own write.
    UnseenOwnWrite,
    /// Two reads in one transaction saw different states.
    UnrepeatableRead,
    /// A transaction read a list that never existed.
    UnknownVersion,
    LostWrite,
    /// An aborted transaction took effect.
    AbortedWrite,
    /// Only part of a transaction took effect.
    PartialCommit,
    DuplicateWrite,
    /// A list contains a value that no transaction appended to it.
    ForeignValue,
    /// A change stream did not report every committed write exactly once in commit order.
    WrongStream,
}

impl fmt::Display for AnomalyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            AnomalyKind::DirtyWrite => "dirty write (G0)",
            AnomalyKind::AbortedRead => "aborted read (G1a)",
            AnomalyKind::IntermediateRead => "intermediate read (G1b)",
            AnomalyKind::CircularFlow => "circular information flow (G1c)",
            AnomalyKind::LostUpdate => "lost update (G-single)",
            AnomalyKind::FracturedRead => "fractured read (G-single)",
            AnomalyKind::ReadSkew => "read skew (G-single)",
            AnomalyKind::LongFork => "long fork (G-nonadjacent)",
            AnomalyKind::StaleRead => "stale read in a session",
            AnomalyKind::StaleSnapshot => "stale snapshot",
            AnomalyKind::UnseenOwnWrite => "own write not seen",
            AnomalyKind::UnrepeatableRead => "unrepeatable read",
            AnomalyKind::UnknownVersion => "unknown version",
            AnomalyKind::LostWrite => "lost write",
            AnomalyKind::AbortedWrite => "aborted write",
            AnomalyKind::PartialCommit => "partial commit",
            AnomalyKind::DuplicateWrite => "duplicate write",
            AnomalyKind::ForeignValue => "foreign value",
            AnomalyKind::WrongStream => "incorrect change stream",
        })
    }
}

/// A violation of snapshot isolation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    pub kind: AnomalyKind,
    /// A description. `T7` denotes the transaction at index 7 of the history.
    pub description: String,
    /// The indexes of the transactions involved.
    pub transactions: Vec<usize>,
}

const PRINTED_TRANSACTIONS_MAX: usize = 20;
const PRINTED_VALUES_MAX: usize = 8;

impl Anomaly {
    /// Formats the anomaly and the transactions involved, in order of their start time.
    pub fn describe(
        &self,
        history: &[ObservedTransaction],
        clock: impl Fn(u64) -> String,
    ) -> String {
        let mut indexes = self.transactions.clone();
        indexes.sort_unstable_by_key(|index| (history.get(*index).map(|one| one.started), *index));
        indexes.dedup();
        let known = indexes.iter().filter_map(|index| Some((index, history.get(*index)?)));
        let lines = known.take(PRINTED_TRANSACTIONS_MAX).map(|(index, transaction)| {
            let ObservedTransaction { client, started, ended, outcome, .. } = transaction;
            let outcome = match outcome {
                CommitOutcome::Committed => "committed",
                CommitOutcome::Aborted => "aborted",
                CommitOutcome::Unknown => "unknown",
            };
            let done: Vec<String> = transaction.actions.iter().map(format_action).collect();
            let (begun, ended, done) = (clock(*started), clock(*ended), done.join(", "));
            format!("\n  T{index} client {client} {begun} .. {ended} {outcome}: {done}")
        });
        format!("{}: {}{}", self.kind, self.description, lines.collect::<String>())
    }
}

fn format_action(action: &ListAction) -> String {
    match action {
        ListAction::Append { key, value } => format!("append {value} to {key}"),
        ListAction::Read { key, found } => format!("see {} in {key}", format_list(found)),
    }
}

/// Formats the end of a list, which holds its most recent writes.
pub(super) fn format_list(list: &[i64]) -> String {
    let left_out = list.len().saturating_sub(PRINTED_VALUES_MAX);
    let values: Vec<String> = list.iter().skip(left_out).map(i64::to_string).collect();
    let before = if left_out > 0 { format!("{left_out} others, ") } else { String::new() };
    format!("[{before}{}]", values.join(" "))
}
