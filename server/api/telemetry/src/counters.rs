//! Operation counters and latency histograms for `serverStatus`, `top` and metrics.

use crate::api_usage::ApiUsage;
use crate::history::SampleHistory;
use crate::top::{CollectionScan, Top};
use parking_lot::Mutex;
use quire_errors::{Code, CommandError};
use quire_request::command::{CommandProperties, LatencyClass, OperationClass};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Upper bounds of the latency buckets in microseconds.
pub const LATENCY_BOUNDS_MICROS: [u64; 12] =
    [50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 50_000, 250_000, 1_000_000, 10_000_000];

/// The number of latency histogram buckets: one for each upper bound, plus an overflow bucket.
pub const LATENCY_BUCKETS: usize = LATENCY_BOUNDS_MICROS.len() + 1;

/// Returns the index of the histogram bucket for a latency.
pub fn latency_bucket(micros: u64) -> usize {
    LATENCY_BOUNDS_MICROS.partition_point(|&bound| bound < micros)
}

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
    /// Internal errors returned to clients.
    pub asserts_internal: AtomicU64,
    pub asserts_tripwire: AtomicU64,
    /// Retried commands that had already been partly or fully executed.
    pub retried_commands: AtomicU64,
    pub retried_statements: AtomicU64,
    /// Writes of session records (`transactionsCollectionWriteCount`).
    pub session_records: AtomicU64,
    /// Transactions that failed with a write conflict.
    pub write_conflicts: AtomicU64,
    pub keys_examined: AtomicU64,
    pub docs_examined: AtomicU64,
    pub collection_scans: AtomicU64,
    pub scans_not_tailing: AtomicU64,
    pub docs_returned: AtomicU64,
    pub docs_inserted: AtomicU64,
    pub docs_updated: AtomicU64,
    pub docs_deleted: AtomicU64,
    /// Commands that took longer than `slowms`.
    pub slow: AtomicU64,
    /// Requests waiting for a thread.
    pub queued: AtomicU64,
    pub ttl_passes: AtomicU64,
    pub ttl_deleted: AtomicU64,
    pub top: Top,
    pub history: SampleHistory,
    pub api_usage: ApiUsage,
    /// Calls and failures of each command.
    pub by_command: Mutex<BTreeMap<&'static str, (u64, u64)>>,
}

/// Guard that counts a request as queued.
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

    pub fn slow_operations(&self) -> u64 {
        self.slow.load(Ordering::Relaxed)
    }

    /// Counts a retried command and the statements that an earlier attempt had executed.
    pub fn retried(&self, statements: usize) {
        self.retried_commands.fetch_add(1, Ordering::Relaxed);
        self.retried_statements.fetch_add(statements as u64, Ordering::Relaxed);
    }

    /// Counts a request as waiting for a thread until the guard is dropped.
    pub fn queue(&self) -> QueuedRequest<'_> {
        self.queued.fetch_add(1, Ordering::Relaxed);
        QueuedRequest(&self.queued)
    }

    pub fn scanned(&self, scan: CollectionScan) {
        if scan != CollectionScan::None {
            self.collection_scans.fetch_add(1, Ordering::Relaxed);
        }
        if scan == CollectionScan::Once {
            self.scans_not_tailing.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub fn finished(
        &self,
        command: &CommandProperties,
        took: Duration,
        error: Option<&CommandError>,
    ) {
        let class = command.data_use.latency();
        self.latency(class).add(took);
        // A `getMore` may wait for new data, which would distort the percentiles.
        if class != LatencyClass::Commands && command.class != OperationClass::GetMore {
            self.history.add_latency(took);
        }
        if let Some(error) = error {
            self.failed(error);
        }
        let mut by_command = self.by_command.lock();
        let entry = by_command.entry(command.name).or_default();
        entry.0 += 1;
        entry.1 += u64::from(error.is_some());
    }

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
