//! The `Workload` trait, and the type-erased wrapper that starts a workload's workers and collects
//! their histories.

use super::clients::{ClientReach, Clients};
use super::{CrewShared, FinalState, OutcomeCounts, Worker};
use mongodb::Database;
use quire_tests::{Random, TestFailure, TestResult};
use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// How long to retry a workload's setup.
const PATIENCE: Duration = Duration::from_secs(60);

/// A chaos workload: a pattern of operations with its own consistency checker.
pub(crate) trait Workload: 'static {
    const NAME: &'static str;

    /// The operations that must succeed for a run to have sufficient coverage.
    const OPERATIONS: &'static [&'static str];

    /// One history entry: an operation and its outcome.
    type Event: Send + Sync + 'static;

    /// Creates the workload's initial data. Must be idempotent, since it is retried after a
    /// failure.
    fn prepare(_: Database) -> impl Future<Output = mongodb::error::Result<()>> + Send {
        async { Ok(()) }
    }

    /// Runs one worker until the run stops, and returns its history.
    fn work(worker: &mut Worker) -> impl Future<Output = Vec<Self::Event>> + Send;

    /// Checks the history against the final state, and returns the violations.
    fn findings(history: &[Self::Event], end: &FinalState) -> Vec<String>;
}

type Preparing = Pin<Box<dyn Future<Output = mongodb::error::Result<()>> + Send>>;

/// A type-erased workload and its number of workers.
#[derive(Debug)]
pub(crate) struct Crew {
    pub(crate) name: &'static str,
    pub(crate) operations: &'static [&'static str],
    workers: u32,
    reach: ClientReach,
    prepare: fn(Database) -> Preparing,
    start: fn(Vec<Worker>) -> JoinHandle<TestResult<Harvest>>,
}

/// The combined result of a workload's workers.
pub(crate) struct Harvest {
    pub(crate) workload: &'static str,
    pub(crate) counts: OutcomeCounts,
    pub(crate) events: usize,
    /// Checks the recorded history against the final state.
    pub(crate) judge: Judge,
}

type Judge = Box<dyn Fn(&FinalState) -> Vec<String> + Send + Sync>;

pub(crate) struct CrewAtWork {
    name: &'static str,
    working: JoinHandle<TestResult<Harvest>>,
}

impl Crew {
    pub(super) const fn of<W: Workload>(workers: u32, reach: ClientReach) -> Crew {
        Crew {
            name: W::NAME,
            operations: W::OPERATIONS,
            workers,
            reach,
            prepare: |database| Box::pin(W::prepare(database)),
            start: |workers| tokio::spawn(harvest::<W>(workers)),
        }
    }

    pub(crate) async fn prepare(&self, database: &Database) -> TestResult<()> {
        let patience = Instant::now() + PATIENCE;
        while let Err(error) = (self.prepare)(database.clone()).await {
            if Instant::now() > patience {
                return Err(TestFailure::new(format!("preparing {}: {error}", self.name)));
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    /// Starts the workers.
    pub(crate) fn start(
        &self,
        clients: &Clients,
        shared: &CrewShared,
        random: &mut Random,
    ) -> CrewAtWork {
        let workers = (0..self.workers)
            .map(|number| Worker {
                workload: self.name,
                number,
                shared: shared.clone(),
                random: random.branch(),
                counts: OutcomeCounts::default(),
                clients: clients.of(self.reach, number),
            })
            .collect();
        CrewAtWork { name: self.name, working: (self.start)(workers) }
    }
}

impl CrewAtWork {
    pub(crate) async fn end(self) -> TestResult<Harvest> {
        self.working.await.map_err(TestFailure::during(format!("a worker of {}", self.name)))?
    }
}

async fn harvest<W: Workload>(workers: Vec<Worker>) -> TestResult<Harvest> {
    let working: Vec<_> = workers
        .into_iter()
        .map(|mut worker| tokio::spawn(async move { (W::work(&mut worker).await, worker.counts) }))
        .collect();
    let (mut history, mut counts) = (Vec::new(), OutcomeCounts::default());
    for worker in working {
        let (events, counted) = worker.await.map_err(TestFailure::during("a worker"))?;
        history.extend(events);
        counts.add(&counted);
    }
    let events = history.len();
    let judge: Judge = Box::new(move |end| W::findings(&history, end));
    Ok(Harvest { workload: W::NAME, counts, events, judge })
}
