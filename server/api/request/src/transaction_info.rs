//! Transaction metadata: read concern, timing and created collections.
//!
//! Shared, so that `currentOp` can read it while a command of the transaction runs.

use quire_bson::{DocBuf, Timestamp};
use quire_documents::Namespace;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

#[derive(Debug)]
pub struct TransactionInfo {
    /// The read concern as sent by the client, without null fields.
    pub read_concern: Option<DocBuf>,
    /// The transaction's read timestamp, or a slightly earlier one.
    pub read_at: Timestamp,
    /// Start and expiry time of the transaction, in milliseconds since the Unix epoch.
    pub started_millis: i64,
    pub ends_millis: i64,
    started: Instant,
    /// Total run time of the transaction's finished commands.
    active_micros: AtomicU64,
    /// Collections created by the transaction. Set when the commit starts.
    created: OnceLock<Vec<Namespace>>,
}

impl TransactionInfo {
    pub fn new(
        read_concern: Option<DocBuf>,
        read_at: Timestamp,
        (started_millis, ends_millis): (i64, i64),
    ) -> TransactionInfo {
        TransactionInfo {
            read_concern,
            read_at,
            started_millis,
            ends_millis,
            started: Instant::now(),
            active_micros: AtomicU64::new(0),
            created: OnceLock::new(),
        }
    }

    /// Called at the start of the commit to record the collections that it will create.
    pub fn record_commit(&self, created: Vec<Namespace>) {
        let _ = self.created.set(created);
    }

    /// Returns the collections that the commit created, or may have created.
    pub fn created_collections(&self) -> &[Namespace] {
        self.created.get().map_or(&[], Vec::as_slice)
    }

    pub fn open(&self) -> Duration {
        self.started.elapsed()
    }

    /// Returns the time until the transaction expires. The result is also bounded by the monotonic
    /// clock, so that the transaction's locks are released even if the wall clock is frozen or set
    /// back.
    pub fn time_left(&self, now_millis: i64) -> Duration {
        let until_end = |from: i64| {
            let left = self.ends_millis.saturating_sub(from);
            Duration::from_millis(u64::try_from(left).unwrap_or(0))
        };
        until_end(now_millis).min(until_end(self.started_millis).saturating_sub(self.open()))
    }

    pub fn active(&self) -> Duration {
        Duration::from_micros(self.active_micros.load(Ordering::Relaxed))
    }

    pub fn add_active_time(&self, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.active_micros.fetch_add(micros, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Timestamp, TransactionInfo};

    #[test]
    fn transaction_expires_by_wall_or_monotonic_clock() {
        let started = 5_000;
        let lasting = |millis: i64| {
            let read_at = Timestamp { time: 0, increment: 0 };
            TransactionInfo::new(None, read_at, (started, started + millis))
        };
        let (hour, brief) = (lasting(3_600_000), lasting(1));
        assert!(hour.time_left(started) > Duration::ZERO);
        assert_eq!(hour.time_left(started + 3_600_000), Duration::ZERO);
        assert!(hour.time_left(0) <= Duration::from_secs(3600), "the clock was set back");
        std::thread::sleep(Duration::from_millis(1));
        assert_eq!(brief.time_left(started), Duration::ZERO, "the clock is frozen");
    }
}
