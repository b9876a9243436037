//! Log (oplog) retention policy.
//!
//! Durably applied entries are needed only by lagging members and by readers such as change
//! streams, so any policy is safe: a member that needs purged entries receives a snapshot.

use quire_log::{LogError, LogIndex, LogStore, Timestamp};

/// How much of the log to retain beyond the entries needed for crash recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// Retains the given number of log entries, regardless of their size.
    Entries(u64),
    /// Retains the newest entries up to a size limit, and all entries younger than an age limit.
    Size { bytes: u64, seconds: u64 },
}

impl Default for Retention {
    fn default() -> Retention {
        Retention::Entries(100_000)
    }
}

impl Retention {
    /// Returns the index of the first entry to retain at `now_seconds`. It may precede the start of
    /// the log.
    pub(crate) fn retain_from(
        self,
        log: &dyn LogStore,
        now_seconds: u32,
    ) -> Result<LogIndex, LogError> {
        let (first, last) = (log.first_index(), log.last_index());
        match self {
            Retention::Entries(count) => Ok(LogIndex(last.0.saturating_sub(count)).next()),
            Retention::Size { bytes, .. } if log.bytes_from(first) <= bytes => Ok(first),
            Retention::Size { bytes, seconds } => {
                let fits = |index| Ok(log.bytes_from(LogIndex(index)) <= bytes);
                let by_size = LogIndex(first_matching(first.0, last.0, fits)?);
                if seconds == 0 {
                    return Ok(by_size);
                }
                let seconds = u32::try_from(seconds).unwrap_or(u32::MAX);
                let oldest = Timestamp::new(now_seconds.saturating_sub(seconds), 0);
                // Use a lower bound for the start of the retention period. Finding it reads no
                // entries, so even a corrupt segment can be purged.
                Ok(log.first_since_lower_bound(oldest)?.min(by_size))
            }
        }
    }
}

/// Retains entries beyond the [`Retention`] policy until they are archived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogHold {
    pub from: LogIndex,
    /// The hold is ignored once its entries exceed this size, so that it cannot fill the disk.
    pub bytes_max: u64,
}

impl LogHold {
    pub(crate) fn retain_from(self, log: &dyn LogStore) -> Option<LogIndex> {
        let from = self.from.max(log.first_index());
        (log.bytes_from(from) <= self.bytes_max).then_some(from)
    }
}

/// Binary search: returns the first number in `low..high` that satisfies a monotonic predicate, or
/// `high`.
fn first_matching(
    mut low: u64,
    mut high: u64,
    has: impl Fn(u64) -> Result<bool, LogError>,
) -> Result<u64, LogError> {
    while low < high {
        let middle = low + (high - low) / 2;
        if has(middle)? {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    Ok(low)
}

#[cfg(test)]
mod tests;
