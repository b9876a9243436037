//! The `Workload` trait, and the type-erased wrapper that starts a workload's workers and collects
//! their histories.

use super::clients::{ClientRouting, Clients};
use super::{FinalState, SharedRunState, Worker};
use mongodb::Database;
use quire_harness::{Random, TestFailure, TestResult};
use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

const SETUP_TIMEOUT: Duration = Duration::from_secs(60);

/// A chaos workload: a pattern of operations with its own consistency checker.
pub(crate) trait Workload: 'static {
    const NAME: &'static str;

    /// The operations that must succeed during a run for it to count as having exercised this
    /// workload.
    const OPERATIONS: &'static [&'static str];

    type Event: Send + Sync + 'static;

    /// Creates the workload's initial data. Must be idempotent, since it is retried after a
    /// failure.
    fn prepare(_: Database) -> impl Future<Output = mongodb::error::Result<()>> + Send {
        async { Ok(()) }
    }

    fn work(worker: &mut Worker) -> impl Future<Output = Vec<Self::Event>> + Send;

    /// Checks the history against the final state, and returns the violations.
    fn findings(history: &[Self::Event], end: &FinalState) -> Vec<String>;
}

type Preparing = Pin<Box<dyn Future<Output = mongodb::error::Result<()>> + Send>>;

/// A type-erased workload and its number of workers.
#[derive(Debug)]
pub(crate) struct WorkloadSpec {
    pub(crate) name: &'static str,
    pub(crate) operations: &'static [&'static str],
    workers: u32,
    routing: ClientRouting,
    prepare: fn(Database) -> Preparing,
    start: fn(Vec<Worker>) -> JoinHandle<TestResult<WorkloadResult>>,
}

pub(crate) struct WorkloadResult {
    pub(crate) workload: &'static str,
    pub(crate) events: usize,
    pub(crate) checker: Checker,
}

type Checker = Box<dyn Fn(&FinalState) -> Vec<String> + Send + Sync>;

pub(crate) struct RunningWorkload {
    name: &'static str,
    working: JoinHandle<TestResult<WorkloadResult>>,
}

impl WorkloadSpec {
    pub(super) const fn of<W: Workload>(workers: u32, routing: ClientRouting) -> WorkloadSpec {
        WorkloadSpec {
            name: W::NAME,
            operations: W::OPERATIONS,
            workers,
            routing,
            prepare: |database| Box::pin(W::prepare(database)),
            start: |workers| tokio::spawn(run_workers::<W>(workers)),
        }
    }

    pub(crate) async fn prepare(&self, database: &Database) -> TestResult<()> {
        let deadline = Instant::now() + SETUP_TIMEOUT;
        while let Err(error) = (self.prepare)(database.clone()).await {
            if Instant::now() > deadline {
                return Err(TestFailure::new(format!("preparing {}: {error}", self.name)));
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    pub(crate) fn start(
        &self,
        clients: &Clients,
        shared: &SharedRunState,
        random: &mut Random,
    ) -> RunningWorkload {
        let workers = (0..self.workers)
            .map(|number| Worker {
                workload: self.name,
                number,
                shared: shared.clone(),
                random: random.branch(),
                clients: clients.of(self.routing, number),
            })
            .collect();
        RunningWorkload { name: self.name, working: (self.start)(workers) }
    }
}

impl RunningWorkload {
    pub(crate) async fn end(self) -> TestResult<WorkloadResult> {
        self.working.await.map_err(TestFailure::during(format!("a worker of {}", self.name)))?
    }
}

async fn run_workers<W: Workload>(workers: Vec<Worker>) -> TestResult<WorkloadResult> {
    let working: Vec<_> = workers
        .into_iter()
        .map(|mut worker| tokio::spawn(async move { W::work(&mut worker).await }))
        .collect();
    let mut history = Vec::new();
    for worker in working {
        history.extend(worker.await.map_err(TestFailure::during("a worker"))?);
    }
    let events = history.len();
    let checker: Checker = Box::new(move |end| W::findings(&history, end));
    Ok(WorkloadResult { workload: W::NAME, events, checker })
}
