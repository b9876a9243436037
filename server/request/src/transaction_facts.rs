//! Transaction metadata: read concern, timing and created collections.
//!
//! Shared, so that `currentOp` can read it while a command of the transaction runs.

use quire_bson::{DocBuf, Timestamp};
use quire_documents::Namespace;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Metadata of an open transaction.
#[derive(Debug)]
pub struct TransactionFacts {
    /// The read concern as sent by the client.
    pub read_concern: Option<DocBuf>,
    /// The snapshot's read timestamp, or a slightly earlier one.
    pub read_at: Timestamp,
    /// Start and expiry time of the transaction, in milliseconds since the Unix epoch.
    pub began_millis: i64,
    pub ends_millis: i64,
    began: Instant,
    /// Total run time of the transaction's finished commands.
    active_micros: AtomicU64,
    /// Collections created by the transaction. Set when the commit starts.
    made: OnceLock<Vec<Namespace>>,
}

impl TransactionFacts {
    pub fn new(
        read_concern: Option<DocBuf>,
        read_at: Timestamp,
        (began_millis, ends_millis): (i64, i64),
    ) -> TransactionFacts {
        TransactionFacts {
            read_concern,
            read_at,
            began_millis,
            ends_millis,
            began: Instant::now(),
            active_micros: AtomicU64::new(0),
            made: OnceLock::new(),
        }
    }

    /// Records the collections that the starting commit will create.
    pub fn commits(&self, made: Vec<Namespace>) {
        let _ = self.made.set(made);
    }

    /// Returns the collections that the commit created, or may have created.
    pub fn made_collections(&self) -> &[Namespace] {
        self.made.get().map_or(&[], Vec::as_slice)
    }

    /// Returns how long the transaction has been open.
    pub fn open(&self) -> Duration {
        self.began.elapsed()
    }

    /// Returns the time until the transaction expires. Also bounded by the monotonic clock, so that
    /// its locks are released even if the wall clock is frozen or set back.
    pub fn time_left(&self, now_millis: i64) -> Duration {
        let until_end = |from: i64| {
            let left = self.ends_millis.saturating_sub(from);
            Duration::from_millis(u64::try_from(left).unwrap_or(0))
        };
        until_end(now_millis).min(until_end(self.began_millis).saturating_sub(self.open()))
    }

    /// Returns the total run time of the transaction's finished commands.
    pub fn active(&self) -> Duration {
        Duration::from_micros(self.active_micros.load(Ordering::Relaxed))
    }

    pub fn ran(&self, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.active_micros.fetch_add(micros, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Timestamp, TransactionFacts};

    #[test]
    fn transaction_expires_by_wall_or_monotonic_clock() {
        let began = 5_000;
        let lasting = |millis: i64| {
            let read_at = Timestamp { time: 0, increment: 0 };
            TransactionFacts::new(None, read_at, (began, began + millis))
        };
        let (hour, moment) = (lasting(3_600_000), lasting(1));
        assert!(hour.time_left(began) > Duration::ZERO);
        assert_eq!(hour.time_left(began + 3_600_000), Duration::ZERO);
        assert!(hour.time_left(0) <= Duration::from_secs(3600), "the clock was set back");
        std::thread::sleep(Duration::from_millis(1));
        assert_eq!(moment.time_left(began), Duration::ZERO, "the clock is frozen");
    }
}
