//! Validation of log writes, shared by all log store implementations.

use crate::{Entry, LogError, LogIndex, Term};

/// Checks that the entries continue the log with contiguous indexes and non-decreasing terms.
pub(crate) fn check_order(
    compacted: LogIndex,
    (last, last_term): (LogIndex, Term),
    entries: &[Entry],
) -> Result<(), LogError> {
    let Some(first) = entries.first() else { return Ok(()) };
    if first.index <= compacted || first.index > last.next() {
        return Err(LogError::Io(format!(
            "cannot append entry {} to a log containing entries {} to {last}",
            first.index,
            compacted.next(),
        )));
    }
    let mut before = if first.index == last.next() { last_term } else { Term::default() };
    for (index, entry) in (first.index.0..).zip(entries) {
        if entry.index.0 != index || entry.term < before {
            return Err(LogError::Io(format!(
                "entry {} (term {}) is out of order: indexes must be contiguous and terms must \
                 not decrease",
                entry.index, entry.term
            )));
        }
        before = entry.term;
    }
    Ok(())
}

pub(crate) fn check_committed_stays(commit: LogIndex, last: LogIndex) -> Result<(), LogError> {
    if commit > last {
        return Err(LogError::Io(format!(
            "cannot truncate the Raft log after entry {last}: entry {commit} is committed"
        )));
    }
    Ok(())
}

/// Validates a node id for this log. Returns `false` if it is already set to the same id.
pub(crate) fn check_identity(known: Option<u64>, identity: u64) -> Result<bool, LogError> {
    match known {
        Some(known) if known == identity => Ok(false),
        Some(known) => Err(LogError::Io(format!(
            "the log belongs to node {known} and cannot be assigned to node {identity}"
        ))),
        None if identity == 0 => Err(LogError::Io("node id must not be zero".into())),
        None => Ok(true),
    }
}

pub(crate) fn purge_past_end(through: LogIndex) -> LogError {
    LogError::Io(format!("cannot purge the log through entry {through}: no such entry"))
}

pub(crate) fn not_reopened() -> LogError {
    LogError::Io("the log must be reopened after a failed write".into())
}
