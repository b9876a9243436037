//! What time the oplog covers: how long a member may be away and still catch up from it.

use quire_log::{LogStore, Timestamp};

/// The first entries of a new log were written before the set had a time.
const ENTRIES_LOOKED_AT: u64 = 8;
const BYTES_LOOKED_AT: usize = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OplogWindow {
    pub(crate) oldest: Timestamp,
    pub(crate) newest: Timestamp,
}

impl OplogWindow {
    /// `None` where nothing with a time is kept, or it cannot be read now. Reads from the disk.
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
