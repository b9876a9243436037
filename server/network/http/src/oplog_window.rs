//! The oplog window: the time span of the log, which bounds how long a member can be offline and
//! still catch up from it.

use quire_log::{LogStore, Timestamp};

/// Maximum number of log entries to scan for the oldest timestamp. The first entries of a new log
/// have no timestamp.
const SCAN_ENTRIES_MAX: u64 = 8;
const SCAN_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OplogWindow {
    pub(crate) oldest: Timestamp,
    pub(crate) newest: Timestamp,
}

impl OplogWindow {
    /// Computes the oplog window (oldest to newest timestamp) from the log. Returns `None` if no
    /// retained entry has a timestamp or the read fails.
    pub(crate) fn of(log: &dyn LogStore, newest: Timestamp) -> Option<OplogWindow> {
        let first = log.first_index().0;
        let range = first..=first.saturating_add(SCAN_ENTRIES_MAX);
        let entries = log.read(range, SCAN_BYTES_MAX).ok()?;
        let mut times = entries.iter().map(|entry| entry.timestamp);
        let oldest = times.find(|time| time.seconds() > 0)?;
        Some(OplogWindow { oldest, newest })
    }

    pub(crate) fn seconds(self) -> u32 {
        self.newest.seconds().saturating_sub(self.oldest.seconds())
    }
}
