//! The interface between the replicated log and the state machine.
//!
//! The state machine receives committed entries in order and applies each exactly once, by writing
//! the applied position in the same batch as the entry's data changes. Applying returns no result:
//! the proposer has already validated the changes, so applying can fail only for local reasons.

use crate::{Entry, LogIndex, Term, Timestamp};

/// The position of the last applied log entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppliedPosition {
    pub index: LogIndex,
    pub term: Term,
    pub timestamp: Timestamp,
}

/// A failure to apply a log entry. The entry is never skipped.
#[derive(Clone, Debug, thiserror::Error)]
#[error("failed to apply log entry: {reason}")]
pub struct Fatal {
    pub reason: String,
    pub kind: FatalKind,
}

/// Whether retrying a failed entry can help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FatalKind {
    /// An I/O error, or an entry that only a newer version can read. The member retries.
    Retryable,
    /// The disk is full. The member retries applying the entry.
    NoSpace,
    /// The state is corrupt or does not match the entry. The member must resynchronise from another
    /// member.
    Corruption,
}

impl Fatal {
    pub fn retryable(reason: impl Into<String>) -> Fatal {
        Fatal { reason: reason.into(), kind: FatalKind::Retryable }
    }
}

/// Whether the state machine is usable or in the middle of a snapshot install.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Completeness {
    #[default]
    Complete,
    /// A Raft snapshot has been fully installed, but the log has not yet been reset to start at the
    /// snapshot's position.
    Installed,
    /// A snapshot install is in progress or was interrupted. The data is invalid.
    Partial,
}

/// A point-in-time snapshot of the state machine, read in chunks by a single reader.
pub trait SnapshotExport: Send {
    fn applied(&self) -> AppliedPosition;

    /// Returns false while the next chunk is being read from slow storage in the background.
    fn is_ready(&mut self, _bytes_max: usize) -> bool {
        true
    }

    /// Returns the next chunk of about `bytes_max` bytes, or `None` at the end. An indivisible item
    /// may exceed the limit and gets its own chunk.
    fn next_chunk(&mut self, bytes_max: usize) -> Result<Option<Vec<u8>>, Fatal>;
}

/// Loads data from disk into a cache. It blocks, changes no state, and may run on any thread.
pub type PrefetchJob = Box<dyn FnOnce() + Send>;

/// The replicated state machine. Applying entries and installing snapshots must happen on a single
/// thread.
pub trait StateMachine: Send + Sync {
    /// Returns the log position up to which changes are visible to readers.
    fn applied(&self) -> AppliedPosition;

    /// Returns the applied index that would survive a power failure. The log must retain all later
    /// entries.
    fn durable(&self) -> Result<LogIndex, Fatal>;

    /// Returns whether a checkpoint should skip its flush, which would add to a backlog of compactions.
    fn postpones_flushes(&self) -> bool {
        false
    }

    /// Returns whether a follower should pause applying. Polled on every tick.
    fn is_paused(&self) -> bool {
        false
    }

    /// Estimates the cost in bytes of applying the next `entries`. Used to detect stalled progress
    /// and to decide when to yield.
    fn weight(&self, entries: &[Entry]) -> usize {
        entries.iter().map(|entry| entry.payload.len()).fold(0, usize::saturating_add)
    }

    /// Estimates the CPU time that `entries` need beyond their weight, in the same unit. Even a small
    /// entry can be expensive, such as the delete of a document with many index keys.
    fn computation_cost(&self, _: &[Entry]) -> usize {
        0
    }

    /// If applying the next `entries` would wait for a slow disk, returns a job to run first.
    fn prefetch(&self, _: &[Entry]) -> Option<PrefetchJob> {
        None
    }

    /// Applies entries in order, each atomically. On error, a prefix may have been applied. Fails
    /// unless the state is complete.
    fn apply(&self, entries: &[Entry]) -> Result<(), Fatal>;

    /// Advances the applied log position without making the entries' data changes, as an arbiter
    /// does. If any change is skipped, the state is durably marked as having no data and cannot
    /// apply entries any more.
    fn skip_entries(&self, _: &[Entry]) -> Result<(), Fatal> {
        Err(Fatal::retryable("this state machine cannot skip the data changes in log entries"))
    }

    /// Returns false for an entry in the format of a newer release.
    fn supports(&self, _entry: &Entry) -> bool {
        true
    }

    /// Returns true if data changes in the log were skipped, as on an arbiter, so that only the log
    /// position and configuration are valid. Only installing a full snapshot restores the data.
    fn has_no_data(&self) -> bool {
        false
    }

    /// Signals that proposed entries were lost or have failed to apply, so that tasks waiting for
    /// them must recheck.
    fn notify_proposals_lost(&self) {}

    /// Makes everything applied so far durable.
    fn flush(&self) -> Result<(), Fatal>;

    fn completeness(&self) -> Completeness;

    /// Returns the payload of the last applied configuration entry. It is part of the state and
    /// included in snapshots.
    fn configuration(&self) -> Option<Vec<u8>>;

    /// Returns a snapshot of the current state. Fails while another snapshot is being installed.
    fn export(&self) -> Result<Box<dyn SnapshotExport>, Fatal>;

    /// Returns a Raft snapshot that has only the applied log position and the replica set
    /// configuration. Installing it produces a state without data.
    fn export_position(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        Err(Fatal::retryable("this state machine cannot export a snapshot without data"))
    }

    /// Starts a snapshot install: durably marks the state as partial, drops all data and resets
    /// `applied()` to zero. Restarts any install in progress. After an error, `completeness()`
    /// reports whether the data was dropped.
    fn begin_install(&self) -> Result<(), Fatal>;

    /// Installs the next snapshot chunk. After an error, the same chunk can be retried.
    fn install_chunk(&self, chunk: &[u8]) -> Result<(), Fatal>;

    /// Makes the installed snapshot durable and visible, and sets `applied()` to its position.
    /// Views opened earlier are unaffected. The caller must then reset the log to start at that
    /// position.
    fn finish_install(&self) -> Result<AppliedPosition, Fatal>;

    /// Durably marks the state as complete, once the log has been reset to start at the installed
    /// snapshot's position. Idempotent.
    fn log_restarted(&self) -> Result<(), Fatal>;
}
