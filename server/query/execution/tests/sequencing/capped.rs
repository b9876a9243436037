//! Tests of trimming resized capped collections, and of TTL expiry in them.

use crate::natural_order::Unwatched;
use crate::node::{SequencingNode, block_on, insert};
use quire_bson::{DateTime, DocBuf, Document, doc};
use quire_documents::Effect;
use quire_errors::Result;
use quire_execution::Watch;
use quire_execution::capped_trim::trim_capped;
use quire_execution::ttl::delete_expired;
use quire_log::LogStore;
use std::sync::atomic::{AtomicUsize, Ordering};

fn resize(node: &SequencingNode, size: i64, max: i64) {
    modify(node, "capped", &doc! {"capped": true, "size": size, "max": max});
}

fn modify(node: &SequencingNode, name: &str, options: &Document) {
    let id = node.collection(name).id;
    let changed = node.sequencer.change_catalog(|_| {
        Ok((vec![Effect::ModifyCollection { id, options: DocBuf::from(options) }], ()))
    });
    block_on(changed).unwrap();
}

fn entries_since(node: &SequencingNode, index: quire_log::LogIndex) -> Vec<usize> {
    let range = index.0 + 1..=node.log.last_index().0;
    let entries = node.log.read(range, usize::MAX).unwrap();
    entries.iter().map(|entry| entry.payload.len()).collect()
}

#[test]
fn large_excess_is_trimmed_in_batches() {
    const ROWS: i32 = 6_000;
    let node = SequencingNode::new();
    node.create("capped", doc! {"capped": true, "size": 1_i64 << 40, "max": 1_i64 << 40});
    for from in (0..ROWS).step_by(500) {
        let rows = from..from + 500;
        node.write("capped", rows.map(|n| insert(&doc! {"_id": n})).collect());
    }
    resize(&node, 1 << 40, 10);
    let before = node.log.last_index();
    let surplus = node.sequencer.surplus_signal().generation();
    node.write("capped", vec![insert(&doc! {"_id": ROWS})]);
    assert!(node.rows("capped").len() > 4_000, "a single write must not evict the whole excess");
    assert!(
        node.sequencer.surplus_signal().generation() > surplus,
        "the write must signal the background trim"
    );
    let deleted = block_on(trim_capped(&node.sequencer, "db", &Unwatched)).unwrap();
    assert!(deleted > 4_000, "{deleted}");
    let kept: Vec<_> = (ROWS - 9..=ROWS).map(|n| doc! {"_id": n}).collect();
    assert_eq!(node.rows("capped"), kept);
    let entries = entries_since(&node, before);
    assert!(entries.len() > 4 && entries.iter().all(|bytes| *bytes < 200_000), "{entries:?}");
    assert_eq!(block_on(trim_capped(&node.sequencer, "db", &Unwatched)).unwrap(), 0);

    for n in ROWS + 1..ROWS + 30 {
        node.write("capped", vec![insert(&doc! {"_id": n})]);
        assert_eq!(node.rows("capped").len(), 10);
    }
    let report = node.documents.view().validate(&node.collection("capped"), None).unwrap();
    assert!(report.is_valid(), "{report:?}");
}

#[test]
fn concurrent_writers_of_expensive_documents_keep_the_cap() {
    const WRITERS: i32 = 4;
    const INSERTS: i32 = 20;
    let node = SequencingNode::new();
    node.create("capped", doc! {"capped": true, "size": 1_i64 << 40, "max": 3});
    node.index("capped", &doc! {"v": 2, "name": "a", "key": {"a": 1}}).unwrap();
    let values = Vec::from_iter(0..2_000);
    // Marks the index as multikey, which would make concurrent writers plan again.
    node.write("capped", vec![insert(&doc! {"_id": -1, "a": &values})]);

    std::thread::scope(|threads| {
        for writer in 0..WRITERS {
            let (node, values) = (&node, &values);
            threads.spawn(move || {
                for id in writer * INSERTS..(writer + 1) * INSERTS {
                    node.write("capped", vec![insert(&doc! {"_id": id, "a": values})]);
                }
            });
        }
    });

    assert_eq!(node.rows("capped").len(), 3);
    let report = node.documents.view().validate(&node.collection("capped"), None).unwrap();
    assert!(report.is_valid(), "{report:?}");
}

/// Calls a hook at each check for interruption.
struct HookedWatch<F>(F);

impl<F: Fn() + Send + Sync> Watch for HookedWatch<F> {
    fn check(&self) -> Result<()> {
        self.0();
        Ok(())
    }

    fn examined(&self, _: u64, _: u64) {}
}

#[test]
fn collections_are_trimmed_in_turns() {
    let node = SequencingNode::new();
    for name in ["first", "second"] {
        node.create(name, doc! {"capped": true, "size": 1_i64 << 40, "max": 1_i64 << 40});
        for from in (0..4_000).step_by(500) {
            node.write(name, (from..from + 500).map(|n| insert(&doc! {"_id": n})).collect());
        }
        modify(&node, name, &doc! {"capped": true, "size": 1_i64 << 40, "max": 10});
    }

    let largest_lead = AtomicUsize::new(0);
    let watch = HookedWatch(|| {
        let lead = node.rows("first").len().abs_diff(node.rows("second").len());
        largest_lead.fetch_max(lead, Ordering::Relaxed);
    });
    assert_eq!(block_on(trim_capped(&node.sequencer, "db", &watch)).unwrap(), 2 * 3_990);
    assert_eq!(largest_lead.into_inner(), 1_000, "one collection may lead by one batch");
}

#[test]
fn newest_document_survives_smaller_cap() {
    let node = SequencingNode::new();
    node.create("capped", doc! {"capped": true, "size": 100_000, "max": 100});
    node.write("capped", (0..5).map(|n| insert(&doc! {"_id": n})).collect());
    resize(&node, 1, 100);
    block_on(trim_capped(&node.sequencer, "db", &Unwatched)).unwrap();
    assert_eq!(node.rows("capped"), [doc! {"_id": 4}]);
}

#[test]
fn ttl_continues_after_failing_collection() {
    const NOW: i64 = 1_000_000_000_000;
    let node = SequencingNode::new();
    let expiring = doc! {"v": 2, "name": "at", "key": {"at": 1}, "expireAfterSeconds": 60};
    for (name, options) in
        [("stuck", doc! {}), ("capped", doc! {"capped": true, "size": 100_000, "max": 3})]
    {
        node.create(name, options);
        node.index(name, &expiring).unwrap();
        let row = |n: i32, at: i64| insert(&doc! {"_id": n, "at": DateTime::from_millis(at)});
        node.write(name, vec![row(1, NOW), row(2, NOW - 60_000), row(3, NOW - 1)]);
    }
    modify(&node, "stuck", &doc! {"validator": {"$unheardOf": 1}});
    assert!(block_on(delete_expired(&node.sequencer, "db", NOW, &Unwatched)).is_err());
    let left = |name: &str| -> Vec<i32> {
        node.rows(name).iter().filter_map(|row| row.get("_id")?.as_i32()).collect()
    };
    assert_eq!((left("stuck"), left("capped")), (vec![1, 2, 3], vec![1, 3]));

    // TTL expiry removed one document from the full collection, so only the second insert evicts
    // the oldest.
    node.write("capped", vec![insert(&doc! {"_id": 4})]);
    assert_eq!(left("capped"), [1, 3, 4]);
    node.write("capped", vec![insert(&doc! {"_id": 5})]);
    assert_eq!(left("capped"), [3, 4, 5]);
}
