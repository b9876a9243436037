//! Tests of scans across time slice boundaries.

use crate::natural_order::Unwatched;
use crate::node::{SequencingNode, block_on, insert, replace};
use quire_bson::{DocBuf, doc};
use quire_documents::{Direction, Range};
use quire_errors::{CommandError, Result};
use quire_execution::{
    EntryUse, Hit, PlanRequest, Scan, ScanAccess, TimeSlice, choose, choose_with, save_snapshot,
};
use quire_query::filter::Filter;
use quire_query::interruption::{Supervisor, supervised};
use quire_query::pipeline::{Flow, Stopped};
use quire_query::plan::KeyChecks;
use quire_query::sort::SortPattern;
use quire_query::{NeededFields, ValueOrder};
use std::sync::Arc;

fn scan_with_write(
    node: &SequencingNode,
    mut scan: Scan,
    field: &str,
    write: impl Fn(),
) -> Vec<i32> {
    let mut found = Vec::new();
    loop {
        let view = node.documents.view();
        scan.resume(&view).unwrap();
        let mut show = |hit: Hit<'_>| {
            found.push(hit.row.doc.to_document().get_i32(field).unwrap());
            Ok(if found.len() == 2 { Flow::Pause } else { Flow::More })
        };
        let stopped = scan.run(&view, &Unwatched, &mut TimeSlice::begin(), 10, &mut show).unwrap();
        if stopped == Stopped::End {
            return found;
        }
        if found.len() == 2 {
            write();
        }
    }
}

/// Updates a document whose old index key is already in the scan's read-ahead buffer.
#[test]
fn sort_merge_returns_updated_document_at_new_position() {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    node.write("c", (0..6).map(|id| insert(&doc! { "_id": id, "a": id % 2, "b": id })).collect());
    node.index("c", &doc! { "v": 2, "name": "a_b", "key": { "a": 1, "b": 1 } }).unwrap();
    let (filter, sort) = (doc! { "a": { "$in": [0, 1] } }, doc! { "b": 1 });
    let filter = Filter::parse(DocBuf::from(&filter).as_raw(), &Arc::default()).unwrap();
    let sort = SortPattern::parse(DocBuf::from(&sort).as_raw(), &ValueOrder::BYTES).unwrap();
    let collection = node.collection("c");
    let plan = choose(&collection, &filter, &sort, None).unwrap();
    assert!(plan.sorted && matches!(plan.access, ScanAccess::Merged { .. }));
    let scan = Scan::new(&collection, plan.access, Arc::new(filter), &Arc::default());
    let found = scan_with_write(&node, scan, "b", || {
        let seen = node.current("c", 3).unwrap();
        node.write("c", vec![replace(3, seen, &doc! { "_id": 3, "a": 1, "b": 9 })]);
    });
    assert_eq!(found, [0, 1, 2, 4, 5, 9]);
}

/// Updates move documents within the index during a covered scan; each must still be returned once.
#[test]
fn covered_scan_returns_updated_document_once() {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    node.write("c", (0..6).map(|id| insert(&doc! { "_id": id, "a": id })).collect());
    node.index("c", &doc! { "v": 2, "name": "a", "key": { "a": 1 } }).unwrap();
    let (filter, unsorted) = (Filter::everything(), SortPattern::default());
    let needed = NeededFields::of_path("a", &filter);
    let request =
        PlanRequest { needed: needed.as_ref(), any_order: true, ..PlanRequest::default() };
    let collection = node.collection("c");
    let plan = choose_with(&collection, &filter, &unsorted, request).unwrap();
    assert_eq!(plan.summary, "IXSCAN { a: 1 }");
    let scan = Scan::new(&collection, plan.access, Arc::new(filter), &Arc::default());
    let found = scan_with_write(&node, scan, "a", || {
        for (id, a) in [(0, 9), (4, -1)] {
            let seen = node.current("c", id).unwrap();
            node.write("c", vec![replace(id, seen, &doc! { "_id": id, "a": a })]);
        }
    });
    assert_eq!(found, [0, 1, 2, 3, 4, 5]);
}

/// A supervisor that interrupts every computation.
struct AlwaysInterrupt;

impl Supervisor for AlwaysInterrupt {
    fn on_start(&self) -> Result<()> {
        Err(CommandError::internal("stopped"))
    }

    fn on_tick(&self) -> Result<()> {
        self.on_start()
    }

    fn on_end(&self) {}
}

/// A scan must be interruptible while it skips deleted rows that a named snapshot keeps in storage.
#[test]
fn scan_is_interruptible_among_deleted_rows() {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    node.index("c", &doc! { "v": 2, "name": "a", "key": { "a": 1 } }).unwrap();
    for first in (0..2000).step_by(100) {
        let ids = first..first + 100;
        node.write("c", ids.map(|id| insert(&doc! { "_id": id, "a": id })).collect());
    }
    block_on(save_snapshot(&node.sequencer, "clean")).unwrap();
    for first in (0..2000).step_by(100) {
        let delete = |id| {
            let seen = node.current("c", id).unwrap();
            crate::node::delete(seen)
        };
        node.write("c", (first..first + 100).map(delete).collect());
    }
    let collection = node.collection("c");
    let by_index = ScanAccess::Index {
        index: collection.index_by_name("a").unwrap().clone(),
        ranges: vec![Range::ALL],
        checks: KeyChecks::default(),
        key_filter: None,
        direction: Direction::Backward,
        repeats: false,
        entry_use: EntryUse::Documents,
        pins_snapshot: false,
    };
    let view = node.documents.view();
    for access in [ScanAccess::everything(Direction::Forward), by_index] {
        let filter = Arc::new(Filter::everything());
        let mut scan = Scan::new(&collection, access, filter, &Arc::default());
        let mut supervisor: Option<Arc<dyn Supervisor>> = Some(Arc::new(AlwaysInterrupt));
        let mut show = |_: Hit<'_>| Ok(Flow::More);
        let stopped = supervised(&mut supervisor, || {
            scan.run(&view, &Unwatched, &mut TimeSlice::begin(), 10, &mut show)
        });
        assert_eq!(stopped.unwrap_err().message(), "stopped");
    }
}
