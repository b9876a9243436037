//! Tests that helper threads change neither the results of a query nor its examined counts.

use crate::node::{SequencingNode, insert};
use quire_bson::{DocBuf, Document, doc};
use quire_documents::{Direction, ReadView};
use quire_engine::{CacheMiss, Space, check_may_wait};
use quire_errors::{CommandError, Result};
use quire_execution::{
    DocumentSource, ForeignPlanner, Query, QueryStep, Scan, ScanAccess, TimeSlice, Watch, choose,
    local_failure,
};
use quire_memory::MemoryBudget;
use quire_query::filter::Filter;
use quire_query::interruption::{CpuLease, Supervisor, supervised};
use quire_query::pipeline::{Flow, ForeignPlan, ForeignQuery, Pipeline, Stopped};
use quire_query::sort::SortPattern;
use quire_query::{Constants, PipelineRow, Workspace};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;

const DOCUMENTS: i32 = 20_000;

/// A request that may borrow two CPUs.
#[derive(Default)]
struct Request {
    leases: Arc<()>,
    keys: AtomicU64,
    docs: AtomicU64,
    /// Interruption checks by helper threads.
    helper_checks: AtomicU64,
    is_killed_by_helper: bool,
    /// Every other check of a helper misses the cache.
    has_cold_data: bool,
}

struct Lease {
    _counted: Arc<()>,
    steps: AtomicU64,
}

impl CpuLease for Lease {
    fn is_recalled(&self) -> bool {
        self.steps.fetch_add(1, Relaxed) > 0
    }

    fn thread(&self) -> thread::Builder {
        thread::Builder::new().name("helper".to_owned())
    }
}

impl Supervisor for Request {
    fn on_start(&self) -> Result<()> {
        Ok(())
    }

    fn on_tick(&self) -> Result<()> {
        Ok(())
    }

    fn on_end(&self) {}

    fn idle_cpu(&self) -> Option<Box<dyn CpuLease>> {
        let lease = Lease { _counted: self.leases.clone(), steps: AtomicU64::new(0) };
        if Arc::strong_count(&self.leases) <= 3 { Some(Box::new(lease)) } else { None }
    }
}

impl Watch for Request {
    fn check(&self) -> Result<()> {
        if thread::current().name() == Some("helper") {
            let earlier_checks = self.helper_checks.fetch_add(1, Relaxed);
            if self.has_cold_data && earlier_checks.is_multiple_of(2) {
                let refusal = check_may_wait(&[CacheMiss::of_key(Space(0), b"")]);
                return Err(local_failure(
                    refusal.expect_err("a helper must not wait for the disk"),
                ));
            }
        }
        match self.is_killed_by_helper && self.helper_checks.load(Relaxed) > 0 {
            true => Err(CommandError::internal("killed")),
            false => Ok(()),
        }
    }

    fn examined(&self, keys: u64, docs: u64) {
        self.keys.fetch_add(keys, Relaxed);
        self.docs.fetch_add(docs, Relaxed);
    }
}

impl ForeignPlanner for Request {
    fn plan(&self, _: &ReadView, _: ForeignQuery<'_>) -> Result<(Query, bool)> {
        Err(CommandError::internal("no other collections"))
    }

    fn describe(&self, _: &ReadView, _: ForeignQuery<'_>) -> Result<ForeignPlan> {
        Err(CommandError::internal("no other collections"))
    }
}

fn loaded() -> SequencingNode {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    node.index("c", &doc! { "v": 2, "name": "a", "key": { "a": 1 } }).unwrap();
    for first in (0..DOCUMENTS).step_by(500) {
        let document = |id| insert(&doc! { "_id": id, "a": id * 7 % 1000, "b": id % 13 });
        node.write("c", (first..first + 500).map(document).collect());
    }
    node
}

/// Runs a query in batches of 2000 documents. Returns its results, or its error message.
fn run(
    node: &SequencingNode,
    (filter, stages): &(Document, Vec<Document>),
    request: &Arc<Request>,
    is_parallel: bool,
) -> std::result::Result<Vec<Document>, String> {
    let workspace = Workspace { memory: Arc::new(MemoryBudget::default()), ..Workspace::default() };
    let memory = workspace.memory.clone();
    let constants = Arc::new(Constants { workspace, ..Constants::default() });
    let (collection, holder) = (node.collection("c"), DocBuf::from(&doc! { "p": stages }));
    let stages = holder.as_raw().get("p").unwrap().as_array().unwrap();
    let parsed = Filter::parse(DocBuf::from(filter).as_raw(), &constants).unwrap();
    let access = match filter.contains_key("a") {
        true => choose(&collection, &parsed, &SortPattern::default(), None).unwrap().access,
        false => ScanAccess::everything(Direction::Forward),
    };
    let scan = Box::new(Scan::new(&collection, access, Arc::new(parsed), &memory));
    let chain = Pipeline::parse(stages, &constants).unwrap().start();
    let mut query = Query::new(DocumentSource::Scan(scan), chain, None);
    if is_parallel {
        query.allow_parallel_scan();
    }
    let view = node.documents.view();
    let step = QueryStep { view: &view, watch: request.as_ref(), planner: request.as_ref() };
    let mut found = Vec::new();
    let outcome = supervised(&mut Some(request.clone() as Arc<dyn Supervisor>), || {
        loop {
            let wanted = 2000 - found.len() as u64 % 2000;
            let mut keep = |row: PipelineRow<'_>| {
                found.push(row.doc.to_document());
                Ok(if found.len() % 2000 == 0 { Flow::Full } else { Flow::More })
            };
            if query.run(step, &mut TimeSlice::begin(), wanted, &mut keep)? == Stopped::End {
                return Ok(());
            }
        }
    });
    drop(query);
    assert_eq!((memory.used(), Arc::strong_count(&request.leases)), (0, 1), "all is released");
    outcome.map(|()| found).map_err(|error: CommandError| error.message().to_owned())
}

#[test]
fn helpers_preserve_results_errors_and_examined_counts() {
    let node = loaded();
    let group = |by: &str| doc! { "$group": { "_id": by, "all": { "$push": "$_id" } } };
    let failing = doc! { "$set": { "x": { "$toObjectId": { "$toString": "$_id" } } } };
    let late_failure = [doc! { "$match": { "_id": { "$gt": 15_000 } } }, failing, group("$b")];
    let ranges = doc! { "$or": [{ "a": { "$lt": 300 } }, { "a": { "$gt": 301 } }] };
    let queries = [
        (doc! {}, vec![group("$b")]),
        (doc! { "b": { "$lt": 9 } }, vec![doc! { "$sort": { "b": -1 } }, doc! { "$limit": 2500 }]),
        (doc! { "b": { "$lt": 3 } }, vec![]),
        (doc! { "b": 1 }, vec![doc! { "$limit": 1200 }]),
        (doc! { "a": { "$gte": 100, "$lt": 900 } }, vec![group("$a")]),
        (doc! { "a": { "$nin": [300, 301, 700] } }, vec![doc! { "$match": ranges }, group("$b")]),
        (doc! {}, late_failure.to_vec()),
    ];
    let mut helper_checks = 0;
    // On a busy machine, a query can end before its helpers are scheduled.
    for (done, query) in queries.iter().cycle().enumerate() {
        if done >= queries.len() && helper_checks > 0 {
            break;
        }
        assert!(done < 100 * queries.len(), "no helper scanned a morsel");
        let (serial, parallel) = (Arc::new(Request::default()), Arc::new(Request::default()));
        assert!(
            run(&node, query, &parallel, true) == run(&node, query, &serial, false),
            "{query:?}"
        );
        let examined = |request: &Request| (request.keys.load(Relaxed), request.docs.load(Relaxed));
        assert_eq!(examined(&parallel), examined(&serial), "{query:?}");
        assert_eq!(serial.helper_checks.load(Relaxed), 0);
        helper_checks += parallel.helper_checks.load(Relaxed);
    }

    let killed = Arc::new(Request { is_killed_by_helper: true, ..Request::default() });
    let outcome = run(&node, &queries[4], &killed, true);
    assert!(outcome.is_err() || killed.helper_checks.load(Relaxed) == 0);
}

#[test]
fn serial_scan_reads_the_data_that_helpers_miss() {
    let node = loaded();
    let query = (doc! {}, vec![doc! { "$group": { "_id": "$b", "all": { "$push": "$_id" } } }]);
    let expected = run(&node, &query, &Arc::default(), false);

    // On a busy machine, a query can end before its helpers are scheduled.
    let has_missed = (0..1000).any(|_| {
        let request = Arc::new(Request { has_cold_data: true, ..Request::default() });
        assert!(run(&node, &query, &request, true) == expected);
        assert_eq!(request.docs.load(Relaxed), DOCUMENTS as u64);
        request.helper_checks.load(Relaxed) > 0
    });
    assert!(has_missed, "no helper scanned a morsel");
}
