//! Tests of natural order, which is insertion order.

use crate::node::{CrashRemains, SequencingNode, block_on, insert, replace, row_key};
use quire_bson::{DocBuf, doc};
use quire_consensus::ReplicaOptions;
use quire_documents::{Collection, Direction, Range, ReadView};
use quire_errors::Result;
use quire_execution::{
    Hit, NaturalOrderLimit, RowChange, Scan, ScanAccess, TimeSlice, Watch,
    backfill_insertion_order, save_snapshot,
};
use quire_query::filter::Filter;
use quire_query::pipeline::{Flow, Stopped};
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;

pub struct Unwatched;

impl Watch for Unwatched {
    fn check(&self) -> Result<()> {
        Ok(())
    }

    fn examined(&self, _: u64, _: u64) {}
}

pub fn natural_order(node: &SequencingNode, name: &str, direction: Direction) -> Vec<i32> {
    matching(node, name, direction, Filter::everything())
}

fn matching(node: &SequencingNode, name: &str, direction: Direction, filter: Filter) -> Vec<i32> {
    let catalog = node.documents.catalog();
    let Some(collection) = catalog.find_by_name("db", name) else { return Vec::new() };
    scanned(node, collection, ScanAccess::natural(collection, direction), filter, || ())
}

fn scanned(
    node: &SequencingNode,
    collection: &Collection,
    access: ScanAccess,
    filter: Filter,
    between: impl FnOnce(),
) -> Vec<i32> {
    let mut between = Some(between);
    let mut ids = Vec::new();
    let mut scan = Scan::new(collection, access, Arc::new(filter), &Arc::default());
    loop {
        let view = node.documents.view();
        scan.resume(&view).unwrap();
        let full = ids.len() + 7;
        let mut take = |hit: Hit<'_>| {
            ids.push(hit.row.doc.to_document().get_i32("_id").unwrap());
            Ok(if ids.len() == full { Flow::Full } else { Flow::More })
        };
        let stopped = scan.run(&view, &Unwatched, &mut TimeSlice::begin(), 7, &mut take).unwrap();
        if stopped == Stopped::End {
            return ids;
        }
        if let Some(between) = between.take_if(|_| stopped == Stopped::Full) {
            between();
        }
    }
}

/// Asserts that index entries with equal keys are in insertion order.
pub fn equal_keys_come_in_natural_order(view: &ReadView, collection: &Collection) {
    let mut arrivals = HashMap::new();
    view.scan_rows(collection.id, &Range::ALL, Direction::Forward, &mut |row_key, row| {
        arrivals.insert(row_key.to_vec(), row.inserted_at);
        ControlFlow::Continue(())
    })
    .unwrap();
    for index in &collection.indexes {
        let mut before = None;
        view.scan_index(index, &Range::ALL, Direction::Forward, &mut |entry| {
            let now = (entry.fields.to_vec(), arrivals[entry.row_key]);
            assert!(before.as_ref().is_none_or(|before| *before < now), "{}", index.spec.name);
            before = Some(now);
            ControlFlow::Continue(())
        })
        .unwrap();
    }
}

fn put(node: &SequencingNode, ids: impl IntoIterator<Item = i32>) {
    node.write("c", ids.into_iter().map(|id| insert(&doc! { "_id": id, "a": id % 3 })).collect());
}

fn delete(node: &SequencingNode, id: i32) {
    let seen = node.current("c", id).unwrap();
    node.write("c", vec![RowChange::Delete { row_key: row_key(id), seen }]);
}

fn check(node: &SequencingNode, expected: &[i32]) {
    assert_eq!(natural_order(node, "c", Direction::Forward), expected);
    let backward: Vec<i32> = expected.iter().rev().copied().collect();
    assert_eq!(natural_order(node, "c", Direction::Backward), backward);
    let view = node.documents.view();
    let collection = view.catalog().find_by_name("db", "c").unwrap();
    let report = view.validate(collection, None).unwrap();
    assert!(report.is_valid(), "{report:?}");
    equal_keys_come_in_natural_order(&view, collection);
}

#[test]
fn order_index_starts_at_first_unordered_insert() {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    let is_indexed = || node.collection("c").insertion_order.is_some();
    put(&node, [3, 5]);
    put(&node, [8]);
    // Neither an update nor a rejected duplicate inserts a row.
    let seen = node.current("c", 3).unwrap();
    node.write("c", vec![replace(3, seen, &doc! { "_id": 3, "b": 1 })]);
    let rejected = node.sequence("c", vec![insert(&doc! { "_id": 5 })]).unwrap();
    drop(rejected);
    assert!(!is_indexed());
    check(&node, &[3, 5, 8]);
    put(&node, [9, 4, 1, 6]);
    assert!(is_indexed());
    check(&node, &[3, 5, 8, 9, 4, 1, 6]);
}

#[test]
fn row_keeps_position_until_deleted() {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    let spec = doc! { "v": 2, "name": "a_1", "key": { "a": 1 } };
    put(&node, [5, 3, 4]);
    node.index("c", &spec).unwrap();
    put(&node, [1, 2]);
    let seen = node.current("c", 3).unwrap();
    node.write("c", vec![replace(3, seen, &doc! { "_id": 3, "a": 2 })]);
    check(&node, &[5, 3, 4, 1, 2]);
    delete(&node, 5);
    delete(&node, 4);
    put(&node, [5]);
    check(&node, &[3, 1, 2, 5]);
}

#[test]
fn unindexed_older_rows_come_first() {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    let mut expected: Vec<i32> = (0..1500).map(|n| 10 + 2 * n).collect();
    put(&node, expected.clone());
    put(&node, [11, 5, 4000, 13, 1]);
    let collection = node.collection("c");
    assert!(
        collection.insertion_order.as_ref().is_some_and(|arrivals| arrivals.unindexed.is_some())
    );
    expected.extend([11, 5, 4000, 13, 1]);
    check(&node, &expected);
    for gone in [12, 13] {
        delete(&node, gone);
    }
    put(&node, [12]);
    expected.retain(|id| ![12, 13].contains(id));
    expected.push(12);
    check(&node, &expected);
}

#[test]
fn older_rows_are_backfilled_once_outnumbered() {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    let earlier: Vec<i32> = (0..1200).map(|n| 3 * n).collect();
    let later: Vec<i32> = (0..1300).map(|n| 3 * (n * 7 % 1300) + 1).collect();
    put(&node, earlier.clone());
    put(&node, later[..700].iter().copied());
    let backfill = || block_on(backfill_insertion_order(&node.sequencer, &Unwatched)).unwrap();
    let unindexed = || node.collection("c").insertion_order.clone().unwrap().unindexed;
    backfill();
    assert!(unindexed().is_some(), "the backfill must not start yet");
    put(&node, later[700..].iter().copied());
    let all = [earlier, later].concat();
    let collection = node.collection("c");
    let access = ScanAccess::natural(&collection, Direction::Forward);
    let seen = scanned(&node, &collection, access, Filter::everything(), backfill);
    assert_eq!(seen, all, "a cursor must see each row once");
    assert!(unindexed().is_none());
    check(&node, &all);
}

#[test]
fn scan_past_order_limit_returns_all_rows() {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    let ids: Vec<i32> = (0..400).map(|n| n * 7 % 401).collect();
    put(&node, ids.iter().copied());
    let collection = node.collection("c");
    let scan = |direction, bytes| {
        let access = ScanAccess::natural(&collection, direction)
            .within(NaturalOrderLimit { rows: 99, bytes });
        scanned(&node, &collection, access, Filter::everything(), || ())
    };
    assert_eq!(
        scan(Direction::Forward, 1 << 20),
        ids,
        "a small collection must keep insertion order"
    );
    let mut expected = ids.clone();
    expected[99..].sort_unstable();
    assert_eq!(scan(Direction::Forward, 1), expected);
    let mut expected: Vec<i32> = ids.into_iter().rev().collect();
    expected[99..].sort_unstable_by(|a, b| b.cmp(a));
    assert_eq!(scan(Direction::Backward, 1), expected);
}

#[test]
fn selective_filter_preserves_natural_order() {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    // A permutation of 0..=4000.
    let ids: Vec<i32> = (0..4001).map(|n| n * 1009 % 4001).collect();
    for ids in ids.chunks(1000) {
        put(&node, ids.iter().copied());
    }
    for rest in [0, 7, 199] {
        let filter = DocBuf::from(&doc! { "_id": { "$mod": [200, rest] } });
        let filter = || Filter::parse(filter.as_raw(), &Arc::default()).unwrap();
        let mut expected: Vec<i32> = ids.iter().copied().filter(|id| id % 200 == rest).collect();
        assert_eq!(matching(&node, "c", Direction::Forward, filter()), expected);
        expected.reverse();
        assert_eq!(matching(&node, "c", Direction::Backward, filter()), expected);
    }
}

#[test]
fn greatest_key_is_recovered_after_restart() {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    put(&node, [10, 20]);
    node.replica.shut_down().unwrap();
    let data = node.data_memory.after_crash(0);
    let log = node.log_files.after_crash(1);
    let node = SequencingNode::start(CrashRemains { data, log }, ReplicaOptions::default());
    put(&node, [30]);
    assert!(node.collection("c").insertion_order.is_none());
    put(&node, [15]);
    check(&node, &[10, 20, 30, 15]);
}

/// When an insert looks for the collection's greatest key, it skips only a limited number of
/// deleted rows. Natural order must stay correct when a snapshot retains more deleted rows than
/// that.
#[test]
fn rows_retained_by_snapshot_preserve_natural_order() {
    const ROWS: i32 = 34_000;
    for left in [0, 1] {
        let node = SequencingNode::new();
        node.create("c", doc! {});
        (0..ROWS).step_by(1000).for_each(|first| put(&node, first..first + 1000));
        block_on(save_snapshot(&node.sequencer, "clean")).unwrap();
        let gone: Vec<i32> = (left..ROWS).collect();
        for ids in gone.chunks(1000) {
            let delete = |id: &i32| {
                let seen = node.current("c", *id).unwrap();
                RowChange::Delete { row_key: row_key(*id), seen }
            };
            node.write("c", ids.iter().map(delete).collect());
        }
        put(&node, [5]);
        put(&node, [3, 40_000]);
        let before: Vec<i32> = (0..left).collect();
        check(&node, &[before, vec![5, 3, 40_000]].concat());
    }
}
