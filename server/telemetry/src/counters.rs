//! Counting what is done, for serverStatus, `top` and metrics.

use crate::api_usage::ApiUsage;
use crate::top::{CollectionScan, Top};
use parking_lot::Mutex;
use quire_errors::{Code, CommandError};
use quire_request::command::{CommandProperties, LatencyClass};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Upper bounds of the latency buckets in microseconds.
pub const LATENCY_BOUNDS_MICROS: [u64; 12] =
    [50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 50_000, 250_000, 1_000_000, 10_000_000];

/// One for each bound, and one for what is above the last.
pub const LATENCY_BUCKETS: usize = LATENCY_BOUNDS_MICROS.len() + 1;

/// The bucket that a latency belongs to.
pub fn latency_bucket(micros: u64) -> usize {
    LATENCY_BOUNDS_MICROS.partition_point(|&bound| bound < micros)
}

/// A latency histogram.
#[derive(Debug, Default)]
pub struct Latency {
    pub operations: AtomicU64,
    pub micros: AtomicU64,
    pub buckets: [AtomicU64; LATENCY_BUCKETS],
}

impl Latency {
    pub fn add(&self, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.operations.fetch_add(1, Ordering::Relaxed);
        self.micros.fetch_add(micros, Ordering::Relaxed);
        if let Some(bucket) = self.buckets.get(latency_bucket(micros)) {
            bucket.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[derive(Debug, Default)]
pub struct Counters {
    pub insert: AtomicU64,
    pub query: AtomicU64,
    pub update: AtomicU64,
    pub delete: AtomicU64,
    pub getmore: AtomicU64,
    pub command: AtomicU64,
    pub reads: Latency,
    pub writes: Latency,
    pub commands: Latency,
    pub asserts_user: AtomicU64,
    /// Failures of the server itself that clients were told of.
    pub asserts_internal: AtomicU64,
    pub asserts_tripwire: AtomicU64,
    /// Commands of which an earlier attempt had carried out something, and the statements of them.
    pub retried_commands: AtomicU64,
    pub retried_statements: AtomicU64,
    /// Entries that say what a session's number has done.
    pub session_records: AtomicU64,
    /// Transactions that failed because somebody else was quicker.
    pub write_conflicts: AtomicU64,
    pub keys_examined: AtomicU64,
    pub docs_examined: AtomicU64,
    /// Queries that looked at every document, and those of them that did not tail a collection.
    pub collection_scans: AtomicU64,
    pub scans_not_tailing: AtomicU64,
    pub docs_returned: AtomicU64,
    pub docs_inserted: AtomicU64,
    pub docs_updated: AtomicU64,
    pub docs_deleted: AtomicU64,
    /// Commands that took longer than `slowms`.
    pub slow: AtomicU64,
    /// Requests that wait for a thread.
    pub queued: AtomicU64,
    pub ttl_passes: AtomicU64,
    pub ttl_deleted: AtomicU64,
    pub top: Top,
    pub api_usage: ApiUsage,
    /// Calls and failures of each command.
    pub by_command: Mutex<BTreeMap<&'static str, (u64, u64)>>,
}

/// A request that waits.
pub struct QueuedRequest<'a>(&'a AtomicU64);

impl Drop for QueuedRequest<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Counters {
    pub fn latency(&self, class: LatencyClass) -> &Latency {
        match class {
            LatencyClass::Reads => &self.reads,
            LatencyClass::Writes => &self.writes,
            LatencyClass::Commands => &self.commands,
        }
    }

    /// All that was done, whatever its class.
    pub fn operations(&self) -> u64 {
        let classes =
            [&self.insert, &self.query, &self.update, &self.delete, &self.getmore, &self.command];
        classes.iter().fold(0, |sum, class| class.load(Ordering::Relaxed).saturating_add(sum))
    }

    pub fn slow_operations(&self) -> u64 {
        self.slow.load(Ordering::Relaxed)
    }

    /// Counts a command of which an earlier attempt had carried out so many statements.
    pub fn retried(&self, statements: usize) {
        self.retried_commands.fetch_add(1, Ordering::Relaxed);
        self.retried_statements.fetch_add(statements as u64, Ordering::Relaxed);
    }

    /// Counts a request as waiting for a thread for as long as what is given lives.
    pub fn queue(&self) -> QueuedRequest<'_> {
        self.queued.fetch_add(1, Ordering::Relaxed);
        QueuedRequest(&self.queued)
    }

    /// Counts a query that looked at every document.
    pub fn scanned(&self, scan: CollectionScan) {
        if scan != CollectionScan::None {
            self.collection_scans.fetch_add(1, Ordering::Relaxed);
        }
        if scan == CollectionScan::Once {
            self.scans_not_tailing.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Counts one finished command.
    pub fn finished(
        &self,
        command: &CommandProperties,
        took: Duration,
        error: Option<&CommandError>,
    ) {
        self.latency(command.data_use.latency()).add(took);
        if let Some(error) = error {
            self.failed(error);
        }
        let mut by_command = self.by_command.lock();
        let entry = by_command.entry(command.name).or_default();
        entry.0 += 1;
        entry.1 += u64::from(error.is_some());
    }

    /// Counts an error that a client is told of.
    pub fn failed(&self, error: &CommandError) {
        let counter = match error.code() == Code::InternalError {
            true => &self.asserts_internal,
            false => &self.asserts_user,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        if error.code() == Code::WriteConflict {
            self.write_conflicts.fetch_add(1, Ordering::Relaxed);
        }
    }
}
