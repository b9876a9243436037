//! Records acknowledged log entries that were lost to corruption.

use crate::{LogIndex, Term};

/// The position of the last log entry that this member acknowledged but has since lost.
///
/// A member with such a gap can still vote safely: it rejects candidates whose log ends before this
/// position, as if it still had the entries. It must not become leader until it has recovered them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    pub through: LogIndex,
    pub term: Term,
}

impl Gap {
    /// A gap of unknown length, which can never be closed.
    pub const UNKNOWN: Gap = Gap { through: LogIndex(u64::MAX), term: Term(u64::MAX) };

    /// Returns whether a log that ends at this index and term has recovered all lost entries, or
    /// has entries from a later leader in their place. Uses Raft's up-to-date comparison.
    #[must_use]
    pub fn is_closed_by(self, (index, term): (LogIndex, Term)) -> bool {
        (term, index) >= (self.term, self.through)
    }
}
