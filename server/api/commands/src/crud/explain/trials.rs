//! Trial runs of rejected plans, for the `allPlansExecution` verbosity of `explain`.

use super::reply::ExplainRunStats;
use super::{ExplainedQuery, target};
use quire_documents::Collection;
use quire_errors::Result;
use quire_execution::wait::yield_now;
use quire_execution::{Hit, PlanNode, RejectedPlan, Scan, TimeSlice, Watch};
use quire_query::filter::Filter;
use quire_query::pipeline::{Flow, Stopped};
use quire_request::command::PrivilegeAction;
use quire_request::operations::Operation;
use quire_server_state::Context;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// The trial run of a rejected plan ends after this many results, which is the default size of a
/// first batch.
const FOUND_MAX: u64 = 101;

/// A rejected plan's trial run examines about this many keys and documents at most.
const EXAMINED_MAX: u64 = 10_000;

pub struct TriedPlan {
    pub tree: PlanNode,
    pub run_stats: ExplainRunStats,
}

pub struct Trials {
    /// The queried collection; `None` if it does not exist or no plan was rejected.
    collection: Option<Arc<Collection>>,
    filter: Arc<Filter>,
    rejected: Vec<RejectedPlan>,
}

impl Trials {
    pub fn of(context: &Context<'_>, query: &ExplainedQuery<'_>) -> Result<Trials> {
        let plan = &query.prepared.plan;
        let (filter, rejected) = (plan.filter.clone(), plan.rejected());
        let collection = match &query.written {
            _ if rejected.is_empty() => None,
            Some(written) => written.collection.clone(),
            None => target(context, query.command, PrivilegeAction::Find)?.collection,
        };
        Ok(Trials { collection, filter, rejected })
    }

    pub async fn run(self, context: &Context<'_>) -> Result<Vec<TriedPlan>> {
        let mut tried = Vec::with_capacity(self.rejected.len());
        if let Some(collection) = &self.collection {
            for other in self.rejected {
                tried.push(try_one(context, collection, &self.filter, other).await?);
            }
        }
        Ok(tried)
    }
}

async fn try_one(
    context: &Context<'_>,
    collection: &Collection,
    filter: &Arc<Filter>,
    RejectedPlan { tree, access }: RejectedPlan,
) -> Result<TriedPlan> {
    let began = Instant::now();
    let watch = TrialWatch::new(context.operation);
    let memory = &context.server.workspace().memory;
    let mut scan = Scan::new(collection, access, filter.clone(), memory);
    let mut found = 0_u64;
    loop {
        let stopped = {
            let view = context.view()?;
            scan.resume(&view)?;
            let mut take = |_: Hit<'_>| {
                found = found.saturating_add(1);
                Ok(if found < FOUND_MAX { Flow::More } else { Flow::Full })
            };
            scan.run(&view, &watch, &mut TimeSlice::begin(), FOUND_MAX, &mut take)?
        };
        let [keys, docs] = watch.examined_so_far();
        if stopped != Stopped::Yield || keys.saturating_add(docs) > EXAMINED_MAX {
            let millis = i64::try_from(began.elapsed().as_millis()).unwrap_or(i64::MAX);
            let run_stats = ExplainRunStats {
                returned: found,
                modified: 0,
                upserts: false,
                used_disk: false,
                found,
                keys,
                docs,
                millis,
            };
            return Ok(TriedPlan { tree, run_stats });
        }
        yield_now().await;
    }
}

/// Counts the keys and documents that a trial examines, separately from the query's own statistics.
struct TrialWatch<'o> {
    operation: &'o Operation,
    keys: AtomicU64,
    docs: AtomicU64,
}

impl<'o> TrialWatch<'o> {
    fn new(operation: &'o Operation) -> TrialWatch<'o> {
        TrialWatch { operation, keys: AtomicU64::new(0), docs: AtomicU64::new(0) }
    }

    fn examined_so_far(&self) -> [u64; 2] {
        [&self.keys, &self.docs].map(|count| count.load(Ordering::Relaxed))
    }
}

impl Watch for TrialWatch<'_> {
    fn check(&self) -> Result<()> {
        self.operation.check()
    }

    fn examined(&self, keys: u64, docs: u64) {
        self.keys.fetch_add(keys, Ordering::Relaxed);
        self.docs.fetch_add(docs, Ordering::Relaxed);
    }
}
