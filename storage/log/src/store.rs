//! The `LogStore` trait: durable storage for the Raft log.

use crate::{Entry, HardState, IdentityOrigin, LogIndex, StateLoss, Term, Timestamp};
use std::io;
use std::ops::RangeInclusive;

/// A local failure of the log store.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LogError {
    #[error("log is out of disk space: {0}")]
    NoSpace(String),
    #[error("log is corrupt: {0}")]
    Corruption(String),
    #[error("log error: {0}")]
    Io(String),
    /// The log is intact but has a format that this version cannot read.
    #[error("unsupported log format: {0}")]
    UnsupportedFormat(String),
    /// The requested entry precedes the first retained entry.
    #[error("log entry {0} has been purged")]
    Compacted(LogIndex),
}

impl From<io::Error> for LogError {
    fn from(error: io::Error) -> LogError {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                LogError::NoSpace(error.to_string())
            }
            _ => LogError::Io(error.to_string()),
        }
    }
}

/// Durable, ordered storage for log entries.
///
/// A single writer calls `append`, `compact`, `restart_after`, `set_identity`, `reset_identity` and
/// `reopen`; readers may call the other methods concurrently. After a failed write the tail is
/// unknown, and all writes are rejected until `reopen` succeeds.
pub trait LogStore: Send + Sync {
    /// Returns the index of the first retained entry: one past the compaction point, even if the
    /// log is empty.
    fn first_index(&self) -> LogIndex;

    /// Returns the index of the last entry, or the compaction point if the log is empty.
    fn last_index(&self) -> LogIndex;

    /// Returns the term of a retained entry or of the compaction point, or `None` past the end of
    /// the log.
    fn term(&self, index: LogIndex) -> Result<Option<Term>, LogError>;

    /// Like [`LogStore::term`], but reports corruption if the entry is not in the log.
    fn required_term(&self, index: LogIndex) -> Result<Term, LogError> {
        self.term(index)?.ok_or_else(|| LogError::Corruption(format!("entry {index} has no term")))
    }

    /// Returns the entries in `range`, up to `bytes_max` in total but at least one if any exists.
    fn read(&self, range: RangeInclusive<u64>, bytes_max: usize) -> Result<Vec<Entry>, LogError>;

    /// Returns the index from which to read entries at or after `time`, possibly one past the end
    /// of the log. Entries without a timestamp may be skipped.
    fn first_since(&self, time: Timestamp) -> Result<LogIndex, LogError>;

    /// Returns a lower bound on the index of the first entry at or after `time`, without reading
    /// any entries.
    fn first_since_lower_bound(&self, time: Timestamp) -> Result<LogIndex, LogError>;

    fn hard_state(&self) -> HardState;

    fn identity(&self) -> Option<u64>;

    /// Durably assigns the node's first Raft id. Rejects zero, and any change of the id.
    fn set_identity(&self, identity: u64) -> Result<(), LogError>;

    /// Writes entries and hard state with one sync. The entries either extend the log contiguously
    /// or replace the entire tail from their first index on.
    fn append(&self, entries: &[Entry], hard_state: Option<HardState>) -> Result<(), LogError>;

    /// Purges entries up to and including `through`. May purge fewer, to avoid reading entries from
    /// disk. The term of the last purged entry is retained. A crash may undo the purge.
    fn compact(&self, through: LogIndex) -> Result<(), LogError>;

    /// Durably discards all entries and continues after `index` and `term`, the position of an
    /// installed (and thus committed) snapshot. Current term, vote and node id are preserved.
    fn restart_after(&self, index: LogIndex, term: Term) -> Result<(), LogError>;

    /// Recovers from a failed append by truncating the entries after `keep_through`. The append's
    /// Raft hard state may or may not survive, and the commit index is capped at the last entry.
    fn reopen(&self, keep_through: LogIndex) -> Result<(), LogError>;

    /// Returns the evidence, found when the log was opened, that it has forgotten something. The
    /// log must not be appended to before `reset_identity` has been called.
    fn state_loss(&self) -> Option<StateLoss>;

    /// Durably declares the log's contents to be the complete state of node `identity`, and clears
    /// `state_loss`. A node with peers must pass an id that has never been used.
    fn reset_identity(&self, identity: u64) -> Result<(), LogError>;

    /// Returns the kind of loss that the last `reset_identity` has cleared.
    fn identity_origin(&self) -> IdentityOrigin;

    fn stats(&self) -> LogStats;

    /// Estimates the disk space used by the retained entries from `first` on.
    fn bytes_from(&self, first: LogIndex) -> u64;
}

/// Log statistics for `serverStatus` and metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogStats {
    pub first: LogIndex,
    pub last: LogIndex,
    pub disk_bytes: u64,
    /// Number of syncs to disk. Each append performs one.
    pub syncs: u64,
    pub appended_entries: u64,
    pub appended_bytes: u64,
}
