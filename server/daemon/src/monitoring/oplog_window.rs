//! The oplog window: the time span of the log, which bounds how long a member can be offline and
//! still catch up from it.

use quire_log::{LogStore, Timestamp};

/// Entries to scan for the oldest timestamp, since the first entries of a new log have none.
const ENTRIES_LOOKED_AT: u64 = 8;
const BYTES_LOOKED_AT: usize = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OplogWindow {
    pub(crate) oldest: Timestamp,
    pub(crate) newest: Timestamp,
}

impl OplogWindow {
    /// Reads the window from disk. Returns `None` if no retained entry has a timestamp or the read
    /// fails.
    pub(crate) fn of(log: &dyn LogStore, newest: Timestamp) -> Option<OplogWindow> {
        let first = log.first_index().0;
        let range = first..=first.saturating_add(ENTRIES_LOOKED_AT);
        let entries = log.read(range, BYTES_LOOKED_AT).ok()?;
        let mut times = entries.iter().map(|entry| entry.timestamp);
        let oldest = times.find(|time| time.seconds() > 0)?;
        Some(OplogWindow { oldest, newest })
    }

    pub(crate) fn seconds(self) -> u32 {
        self.newest.seconds().saturating_sub(self.oldest.seconds())
    }
}
