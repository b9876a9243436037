//! A workload's worker, and the state that all workers share: the run's clock, unique values,
//! outcome counts and outage tracking.

use super::{OutcomeCounts, WorkloadOutcome};
use mongodb::bson::Document;
use mongodb::error::ErrorKind;
use mongodb::{Client, Collection, Database};
use quire_harness::Random;
use std::future::Future;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

pub(crate) const DATABASE: &str = "chaos";

/// Timeout after which an operation's outcome is recorded as unknown.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(5);

/// How long workers use one set of shared documents before moving to the next. This keeps each
/// document's history short and cheap to check.
const PERIOD_NANOS: u64 = 4_000_000_000;

/// The state shared by all workers of a run.
#[derive(Clone)]
pub(crate) struct SharedRunState {
    started_at: Instant,
    stopping: Arc<AtomicBool>,
    next_value: Arc<AtomicI64>,
    counts: Arc<Mutex<OutcomeCounts>>,
    /// When the most recent write was acknowledged, in nanoseconds since the start of the test run.
    last_acknowledged: Arc<AtomicU64>,
    /// The longest time without an acknowledged write, in nanoseconds.
    longest_outage: Arc<AtomicU64>,
    /// When a wiped member last finished its initial sync; `u64::MAX` while one is in progress.
    resynced: Arc<AtomicU64>,
}

impl SharedRunState {
    pub(crate) fn new() -> SharedRunState {
        SharedRunState {
            started_at: Instant::now(),
            stopping: Arc::default(),
            next_value: Arc::new(AtomicI64::new(1)),
            counts: Arc::default(),
            last_acknowledged: Arc::default(),
            longest_outage: Arc::default(),
            resynced: Arc::default(),
        }
    }

    /// Records that a member is about to lose its data, including its users, so logins to it may
    /// fail.
    pub(crate) fn begin_resync(&self) {
        self.resynced.store(u64::MAX, Ordering::Relaxed);
    }

    pub(crate) fn end_resync(&self) {
        self.resynced.store(self.now(), Ordering::Relaxed);
    }

    pub(crate) fn stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    pub(super) fn stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Returns the number of the current time interval. Workers move to a new set of shared
    /// documents in each interval.
    pub(super) fn period(&self) -> u64 {
        self.now() / PERIOD_NANOS
    }

    pub(super) fn new_value(&self) -> i64 {
        self.next_value.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the outcomes of all workers' operations so far.
    pub(crate) fn counts(&self) -> MutexGuard<'_, OutcomeCounts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn acknowledged(&self) {
        let now = self.now();
        let before = self.last_acknowledged.swap(now, Ordering::Relaxed);
        self.longest_outage.fetch_max(now.saturating_sub(before), Ordering::Relaxed);
    }

    pub(crate) fn last_acknowledged(&self) -> u64 {
        self.last_acknowledged.load(Ordering::Relaxed)
    }

    pub(crate) fn longest_outage(&self) -> Duration {
        Duration::from_nanos(self.longest_outage.load(Ordering::Relaxed))
    }
}

/// The invocation and completion times of an operation, on the run's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) called: u64,
    pub(crate) returned: u64,
}

pub(crate) struct Worker {
    pub(crate) workload: &'static str,
    pub(crate) number: u32,
    pub(crate) shared: SharedRunState,
    pub(crate) random: Random,
    pub(crate) clients: Vec<Client>,
}

impl Worker {
    pub(super) fn client(&mut self) -> Client {
        self.clients[self.random.below(self.clients.len())].clone()
    }

    pub(super) fn database(&mut self) -> Database {
        self.client().database(DATABASE)
    }

    pub(super) fn collection(&mut self, name: &str) -> Collection<Document> {
        self.database().collection(name)
    }

    /// Returns a second worker for concurrent operations.
    pub(super) fn helper(&mut self) -> Worker {
        Worker {
            shared: self.shared.clone(),
            random: self.random.branch(),
            clients: self.clients.clone(),
            ..*self
        }
    }

    /// Runs an operation with a timeout, and counts its outcome.
    pub(super) async fn outcome<T>(
        &mut self,
        operation: &'static str,
        running: impl Future<Output = mongodb::error::Result<T>>,
    ) -> WorkloadOutcome<T> {
        let called = self.shared.now();
        let outcome = match tokio::time::timeout(OPERATION_TIMEOUT, running).await {
            Ok(Err(error))
                if matches!(*error.kind, ErrorKind::Authentication { .. })
                    && called <= self.shared.resynced.load(Ordering::Relaxed) =>
            {
                WorkloadOutcome::Unknown("login to a member in initial sync".to_owned())
            }
            Ok(result) => WorkloadOutcome::of(self.workload, result),
            Err(_) => WorkloadOutcome::Unknown("timed out".to_owned()),
        };
        self.shared.counts().count(self.workload, operation, &outcome);
        outcome
    }

    /// Runs a write with a timeout, counts its outcome and updates the outage tracking.
    pub(super) async fn write_outcome<T>(
        &mut self,
        operation: &'static str,
        running: impl Future<Output = mongodb::error::Result<T>>,
    ) -> WorkloadOutcome<T> {
        let outcome = self.outcome(operation, running).await;
        if outcome.is_ok() {
            self.shared.acknowledged();
        }
        outcome
    }

    pub(super) async fn timed_write<T>(
        &mut self,
        operation: &'static str,
        running: impl Future<Output = mongodb::error::Result<T>>,
    ) -> (Span, WorkloadOutcome<T>) {
        let called = self.shared.now();
        let outcome = self.write_outcome(operation, running).await;
        (Span { called, returned: self.shared.now() }, outcome)
    }

    /// Counts an event, so that the run can check that all required events occurred.
    pub(super) fn saw(&mut self, what: &'static str) {
        self.shared.counts().saw(self.workload, what);
    }

    /// Pauses briefly, and for longer after a failure.
    pub(super) async fn rest(&mut self, failed: bool) {
        let (least, most) = if failed { (10, 40) } else { (3, 15) };
        self.rest_between(least, most).await;
    }

    pub(super) async fn rest_between(&mut self, least: u64, most: u64) {
        let time = self.random.between(Duration::from_millis(least), Duration::from_millis(most));
        tokio::time::sleep(time).await;
    }
}
