//! Tests of natural order, which is insertion order.

use crate::node::{SequencingNode, insert, replace};
use quire_bson::doc;
use quire_documents::{Collection, Direction, Range, ReadView};
use quire_errors::Result;
use quire_execution::{Hit, Scan, ScanAccess, TimeSlice, Watch};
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
    let catalog = node.documents.catalog();
    let Some(collection) = catalog.find_by_name("db", name) else { return Vec::new() };
    let (access, filter) = (ScanAccess::everything(direction), Arc::new(Filter::everything()));
    let mut scan = Scan::new(collection, access, filter, &Arc::default());
    let mut ids = Vec::new();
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
    node.write("c", vec![crate::node::delete(seen)]);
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
fn unordered_ids_keep_insertion_order() {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    put(&node, [3, 5]);
    put(&node, [8]);
    // Neither an update nor a rejected duplicate inserts a row.
    let seen = node.current("c", 3).unwrap();
    node.write("c", vec![replace(3, seen, &doc! { "_id": 3, "b": 1 })]);
    let rejected = node.sequence("c", vec![insert(&doc! { "_id": 5 })]).unwrap();
    drop(rejected);
    check(&node, &[3, 5, 8]);
    put(&node, [9, 4, 1, 6]);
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
