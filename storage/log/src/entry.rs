//! Basic types of the replicated log: indexes, terms, timestamps, entries and hard state.

use bytes::Bytes;

/// The position of an entry in the log. The first entry has index 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogIndex(pub u64);

impl LogIndex {
    /// The position before the first entry.
    pub const ZERO: LogIndex = LogIndex(0);

    #[must_use]
    pub fn next(self) -> LogIndex {
        LogIndex(self.0.saturating_add(1))
    }
}

impl std::fmt::Display for LogIndex {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Term(pub u64);

impl std::fmt::Display for Term {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

/// A leader-assigned timestamp: seconds in the high 32 bits, an increment in the low 32 bits.
/// Strictly increasing along the log, and exposed to clients as a BSON timestamp.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub u64);

impl Timestamp {
    pub const ZERO: Timestamp = Timestamp(0);

    pub fn new(seconds: u32, increment: u32) -> Timestamp {
        Timestamp(u64::from(seconds) << 32 | u64::from(increment))
    }

    pub fn seconds(self) -> u32 {
        (self.0 >> 32) as u32
    }

    pub fn increment(self) -> u32 {
        self.0 as u32
    }

    #[must_use]
    pub fn next(self) -> Timestamp {
        Timestamp(self.0.saturating_add(1))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// The no-op entry with which a leader starts its term.
    TermStart,
    /// Data changes for the state machine.
    Effects,
    /// A membership change.
    Configuration,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub index: LogIndex,
    pub term: Term,
    /// The timestamp of the last change in the entry.
    pub timestamp: Timestamp,
    pub kind: EntryKind,
    /// The entry's payload. It is reference-counted, so that the log, the Raft core and outgoing
    /// messages share one buffer.
    pub payload: Bytes,
}

/// Raft's persistent state: current term, vote and commit index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    pub term: Term,
    /// The node voted for in `term`, or zero if none.
    pub vote: u64,
    pub commit: LogIndex,
}
