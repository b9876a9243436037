//! What is known of a transaction beside its work.
//!
//! Owns its times. Whoever shows what runs has it also while a command of the transaction is on its way.

use quire_bson::{DocBuf, Timestamp};
use quire_documents::Namespace;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// See the module.
#[derive(Debug)]
pub struct TransactionFacts {
    /// As its client gave it.
    pub read_concern: Option<DocBuf>,
    /// The moment that it reads, or one shortly before it.
    pub read_at: Timestamp,
    /// When it began, and when it is over whatever its client does, in milliseconds since the epoch.
    pub began_millis: i64,
    pub ends_millis: i64,
    began: Instant,
    /// What those of its commands took that are over.
    active_micros: AtomicU64,
    /// The collections that come with its commit, once that is on its way.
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

    /// Its commit begins, and these collections come with it.
    pub fn commits(&self, made: Vec<Namespace>) {
        let _ = self.made.set(made);
    }

    /// The collections that came with its commit, or may have.
    pub fn made_collections(&self) -> &[Namespace] {
        self.made.get().map_or(&[], Vec::as_slice)
    }

    /// How long it has been open.
    pub fn open(&self) -> Duration {
        self.began.elapsed()
    }

    /// How much longer it may stay open. Others may wait for it, so it also ends while the wall clock stands, as a test
    /// can have it, or once that was set back.
    pub fn time_left(&self, now_millis: i64) -> Duration {
        let until_end = |from: i64| {
            let left = self.ends_millis.saturating_sub(from);
            Duration::from_millis(u64::try_from(left).unwrap_or(0))
        };
        until_end(now_millis).min(until_end(self.began_millis).saturating_sub(self.open()))
    }

    /// For how long of that a command of it ran that is over.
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
    fn a_transaction_ends_by_the_wall_clock_and_also_without_it() {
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
        assert_eq!(moment.time_left(began), Duration::ZERO, "the clock stands");
    }
}
