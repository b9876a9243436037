//! The contract between the log and the state built from it.
//!
//! The state machine is fed committed entries in order, exactly once each: it writes the applied
//! position in the same batch as the effects. It has no result to give back: whoever proposed an
//! entry has checked beforehand that its effects hold, so applying can only succeed or fail locally.

use crate::{Entry, LogIndex, Term, Timestamp};

/// How far the state has come along the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppliedPosition {
    pub index: LogIndex,
    pub term: Term,
    pub timestamp: Timestamp,
}

/// A failure to apply the log. The entry is never skipped.
#[derive(Clone, Debug, thiserror::Error)]
#[error("cannot apply the log: {reason}")]
pub struct Fatal {
    pub reason: String,
    pub kind: FatalKind,
}

/// Whether retrying a failed entry can help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FatalKind {
    /// An I/O error, or an entry that only a newer version can read. The member retries.
    Retryable,
    /// The disk is full. The member retries.
    NoSpace,
    /// The state is damaged or does not match the entry. The member needs another member's state.
    Corruption,
}

impl Fatal {
    pub fn retryable(reason: impl Into<String>) -> Fatal {
        Fatal { reason: reason.into(), kind: FatalKind::Retryable }
    }
}

/// Whether the state can be read and applied to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Completeness {
    #[default]
    Whole,
    /// A copy arrived whole, and the log was not yet told to begin behind it.
    Arrived,
    /// A copy is arriving, or its arrival was interrupted: nothing here counts.
    Partial,
}

/// A frozen copy of a state, read chunk by chunk by one reader.
pub trait SnapshotExport: Send {
    /// The position that the copy stands at.
    fn applied(&self) -> AppliedPosition;

    /// The next chunk, of up to about `bytes_max` bytes; what cannot be divided may be larger, alone
    /// in its chunk. `None` at the end.
    fn next_chunk(&mut self, bytes_max: usize) -> Result<Option<Vec<u8>>, Fatal>;
}

/// Applying, and everything that changes a state by a copy, is called by one thread only.
pub trait StateMachine: Send + Sync {
    /// The position up to which effects are visible to readers.
    fn applied(&self) -> AppliedPosition;

    /// The position that would be found after a power cut now; the log is kept above it.
    fn durable(&self) -> Result<LogIndex, Fatal>;

    /// Whether a follower is to put off applying for now; it is asked again with every tick.
    fn is_held(&self) -> bool {
        false
    }

    /// About how many bytes it takes to apply these entries, which come next: by that it is judged whether
    /// applying them gets on, and whether somebody else should have a turn before more is applied.
    fn weight(&self, entries: &[Entry]) -> usize {
        entries.iter().map(|entry| entry.payload.len()).fold(0, usize::saturating_add)
    }

    /// How many bytes of what is applied take effect only with an entry that is yet to come, however short
    /// that one is.
    fn staged_bytes(&self) -> usize {
        0
    }

    /// Applies entries in order, each of them as a whole or not at all. When that fails, some of the first
    /// may have taken effect. Refused unless the state is whole.
    fn apply(&self, entries: &[Entry]) -> Result<(), Fatal>;

    /// Takes entries as done without carrying out their effects. If there were any, the state is
    /// without data from then on, durably with the position, and nothing is ever applied to it again.
    fn pass(&self, _: &[Entry]) -> Result<(), Fatal> {
        Err(Fatal::retryable("this state leaves nothing out"))
    }

    /// True when effects were left out: position and configuration hold, and nothing else does. Only
    /// a copy of a state with data makes it one with data.
    fn has_no_data(&self) -> bool {
        false
    }

    /// Entries that were on their way will never come. Whoever waits for one to be applied has to
    /// look again.
    fn lost(&self) {}

    /// Makes everything applied so far durable.
    fn flush(&self) -> Result<(), Fatal>;

    fn completeness(&self) -> Completeness;

    /// The payload of the configuration entry that was applied last. Part of the state, so it comes
    /// along with a copy.
    fn configuration(&self) -> Option<Vec<u8>>;

    /// A copy of the state as it is now, unchanged by what is applied later. Refused while the
    /// state is partial.
    fn export(&self) -> Result<Box<dyn SnapshotExport>, Fatal>;

    /// A copy of position and configuration alone, which makes a state without data.
    fn export_position(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        Err(Fatal::retryable("this state leaves nothing out"))
    }

    /// Durably marks the state as partial and drops everything in it; `applied()` is zero from now
    /// on. Starts over when a copy was arriving. After a failure `completeness()` tells whether it was
    /// dropped all the same.
    fn begin_install(&self) -> Result<(), Fatal>;

    /// Takes the next chunk of the copy. A chunk that was refused, or that the disk failed on,
    /// changed nothing that counts and may be given again.
    fn install_chunk(&self, chunk: &[u8]) -> Result<(), Fatal>;

    /// After the last chunk: durable, [`Completeness::Arrived`], and `applied()` is the copy's.
    /// Readers see the copy; views opened earlier keep what they had.
    fn finish_install(&self) -> Result<AppliedPosition, Fatal>;

    /// The log begins behind the copy now: [`Completeness::Whole`], durably. Does nothing when the
    /// state is whole already.
    fn log_restarted(&self) -> Result<(), Fatal>;
}
