//! Tests of how concurrent writers see each other's uncommitted writes, including writes that fail
//! to commit.
//!
//! The first batch on an idle node performs the group commit, and makes no progress until its
//! future is polled. Later batches queue behind it, which makes each interleaving deterministic.

use crate::node::{
    AwaitedBatch, SequencingNode, block_on, block_on_wakeup, insert, node, poll, replace,
};
use quire_bson::doc;
use quire_documents::{Effect, Namespace};
use quire_engine::{EngineCall, EngineError, EngineFault};
use quire_errors::Code;
use quire_execution::{BatchRejection, ChangeVerdict, DiskSpaceLevel, RowChange};
use quire_log::{FileFault, LogStore, Timestamp};
use std::io::ErrorKind;
use std::pin::pin;
use std::sync::atomic::Ordering;

/// Makes the next log write fail with a full disk.
fn fill_disk(node: &SequencingNode) {
    node.log_files.fail(FileFault::once(1, ErrorKind::StorageFull));
}

fn sequence(node: &SequencingNode, changes: Vec<RowChange>) -> (Vec<ChangeVerdict>, AwaitedBatch) {
    let sequenced = node.sequence("c", changes).unwrap();
    (sequenced.verdicts.clone(), node.wait_for(sequenced))
}

#[test]
fn pending_updates_of_hot_row_chain() {
    let node = node();
    node.write("c", vec![insert(&doc! {"_id": 1, "n": 0})]);
    let mut waiting = Vec::new();
    for n in 1..=5 {
        let seen = node.current("c", 1).unwrap();
        assert_eq!(seen.doc.as_raw().to_document().get_i32("n").unwrap(), n - 1);
        waiting.push(sequence(&node, vec![replace(1, seen, &doc! {"_id": 1, "n": n})]).1);
    }
    waiting.into_iter().for_each(|future| drop(block_on(future).unwrap().unwrap()));
    assert_eq!(node.rows("c"), [doc! {"_id": 1, "n": 5}]);
}

#[test]
fn row_with_pending_write_is_stale() {
    let node = node();
    node.write("c", vec![insert(&doc! {"_id": 1})]);
    let seen = node.current("c", 1).unwrap();
    let (_, first) = sequence(&node, vec![replace(1, seen.clone(), &doc! {"_id": 1, "by": 1})]);
    let (verdicts, second) = sequence(&node, vec![replace(1, seen, &doc! {"_id": 1, "by": 2})]);
    assert!(matches!(verdicts[..], [ChangeVerdict::Stale]), "{verdicts:?}");
    block_on(first).unwrap();
    block_on(second).unwrap();
    assert_eq!(node.rows("c"), [doc! {"_id": 1, "by": 1}]);
}

#[test]
fn row_with_applied_write_is_stale() {
    let node = node();
    node.write("c", vec![insert(&doc! {"_id": 1}), insert(&doc! {"_id": 2})]);
    let (seen, other) = (node.current("c", 1).unwrap(), node.current("c", 2).unwrap());
    node.write("c", vec![replace(1, seen.clone(), &doc! {"_id": 1, "by": 1})]);
    let verdicts = node.sequence("c", vec![replace(1, seen, &doc! {"_id": 1, "by": 2})]).unwrap();
    assert!(matches!(verdicts.verdicts[..], [ChangeVerdict::Stale]), "{:?}", verdicts.verdicts);
    // Row 2 has not changed since it was read, so the write to row 1 does not make it stale.
    node.write("c", vec![replace(2, other, &doc! {"_id": 2, "by": 3})]);
    assert_eq!(node.rows("c"), [doc! {"_id": 1, "by": 1}, doc! {"_id": 2, "by": 3}]);
}

#[test]
fn row_read_from_lost_write_is_stale() {
    let node = node();
    node.write("c", vec![insert(&doc! {"_id": 1, "n": 0})]);
    let seen = node.current("c", 1).unwrap();
    let (_, mut lost) = sequence(&node, vec![replace(1, seen, &doc! {"_id": 1, "n": 1})]);
    let seen = node.current("c", 1).unwrap();
    fill_disk(&node);
    block_on(&mut lost).unwrap_err();
    let next = node.sequence("c", vec![replace(1, seen, &doc! {"_id": 1, "n": 2})]).unwrap();
    assert!(matches!(next.verdicts[..], [ChangeVerdict::Stale]), "{:?}", next.verdicts);
    assert_eq!(node.rows("c"), [doc! {"_id": 1, "n": 0}]);
}

#[test]
fn pending_update_frees_unique_value() {
    let node = node();
    let spec = doc! {"v": 2, "name": "u_1", "key": {"u": 1}, "unique": true};
    node.index("c", &spec).unwrap();
    node.write("c", vec![insert(&doc! {"_id": 1, "u": "x"})]);
    let seen = node.current("c", 1).unwrap();
    let (_, gives_up) = sequence(&node, vec![replace(1, seen, &doc! {"_id": 1, "u": "y"})]);
    let (verdicts, takes) = sequence(&node, vec![insert(&doc! {"_id": 2, "u": "x"})]);
    assert!(matches!(verdicts[..], [ChangeVerdict::Accepted]), "{verdicts:?}");
    let (verdicts, third) = sequence(&node, vec![insert(&doc! {"_id": 3, "u": "y"})]);
    assert!(matches!(verdicts[..], [ChangeVerdict::Duplicate(_)]), "{verdicts:?}");
    for waiting in [gives_up, takes, third] {
        block_on(waiting).unwrap().unwrap();
    }
    let view = node.documents.view();
    let report = view.validate(&node.collection("c"), None).unwrap();
    assert!(report.is_valid(), "{report:?}");
}

#[test]
fn conflict_with_lost_write_requires_replan() {
    let node = node();
    let (_, mut first) = sequence(&node, vec![insert(&doc! {"_id": 1})]);
    let (verdicts, mut second) = sequence(&node, vec![insert(&doc! {"_id": 1})]);
    assert!(matches!(verdicts[..], [ChangeVerdict::Duplicate(_)]), "{verdicts:?}");
    assert!(
        poll(&mut second).is_none(),
        "the verdict was returned before the conflicting write committed"
    );
    fill_disk(&node);
    assert_eq!(block_on(&mut first).unwrap_err().code(), Code::OutOfDiskSpace);
    assert!(block_on_wakeup(second).unwrap().is_none());
    node.write("c", vec![insert(&doc! {"_id": 1})]);
}

#[test]
fn conflict_with_committed_write_stands() {
    let node = node();
    let (_, first) = sequence(&node, vec![insert(&doc! {"_id": 1})]);
    let (_, second) = sequence(&node, vec![insert(&doc! {"_id": 1})]);
    block_on(first).unwrap();
    let verdicts = block_on_wakeup(second).unwrap().unwrap();
    assert!(matches!(verdicts[..], [ChangeVerdict::Duplicate(_)]), "{verdicts:?}");
}

#[test]
fn lost_write_wakes_its_waiters() {
    let node = node();
    let (_, mut first) = sequence(&node, vec![insert(&doc! {"_id": 1})]);
    let revision = node.current("c", 1).unwrap().revision;
    let mut reached = pin!(node.sequencer.reached(revision));
    let mut caught_up = pin!(node.sequencer.caught_up());
    assert!(poll(&mut reached).is_none());
    assert!(poll(&mut caught_up).is_none());
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| block_on_wakeup(node.sequencer.reached(revision)));
        fill_disk(&node);
        std::thread::sleep(std::time::Duration::from_millis(20));
        block_on(&mut first).unwrap_err();
        assert!(!waiting.join().unwrap());
    });
    assert_eq!(poll(&mut reached), Some(false));
    assert_eq!(poll(&mut caught_up), Some(()));
}

#[test]
fn lost_timestamp_is_never_reached() {
    let node = node();
    let (_, mut first) = sequence(&node, vec![insert(&doc! {"_id": 1})]);
    let revision = node.current("c", 1).unwrap().revision;
    fill_disk(&node);
    block_on(&mut first).unwrap_err();
    node.write("c", vec![insert(&doc! {"_id": 2})]);
    let later = node.current("c", 2).unwrap().revision;
    assert!(later > revision);
    assert!(!block_on(node.sequencer.reached(revision)));
    assert!(block_on(node.sequencer.reached(later)));
}

#[test]
fn lost_catalog_change_unblocks_next_change() {
    lose_catalog_change(false);
}

/// No command holds the catalog turn, so the loss itself must wake the next change.
#[test]
fn lost_catalog_change_of_cancelled_command_unblocks_next_change() {
    lose_catalog_change(true);
}

fn lose_catalog_change(is_cancelled: bool) {
    let node = node();
    let (_, mut first) = sequence(&node, vec![insert(&doc! {"_id": 1})]);
    let create = |name: &'static str| {
        node.sequencer.change_catalog(move |catalog| {
            let ids = catalog.next_ids();
            let create = Effect::CreateCollection {
                id: ids.collection,
                namespace: Namespace::new("db", name).unwrap(),
                uuid: [7; 16],
                options: quire_bson::DocBuf::new(),
                layout: quire_documents::Layout::ById,
                id_index: ids.index,
            };
            Ok((vec![create], ()))
        })
    };
    let mut lost = Box::pin(create("lost"));
    let mut waiting = pin!(create("waiting"));
    assert!(poll(&mut lost).is_none());
    let lost = (!is_cancelled).then_some(lost);
    assert!(poll(&mut waiting).is_none());
    assert!(matches!(
        node.sequence("c", vec![insert(&doc! {"_id": 2})]),
        Err(BatchRejection::CatalogBusy { .. })
    ));
    std::thread::scope(|scope| {
        let third = scope.spawn(|| block_on_wakeup(create("third")));
        std::thread::sleep(std::time::Duration::from_millis(20));
        fill_disk(&node);
        block_on(&mut first).unwrap_err();
        if let Some(lost) = lost {
            assert_eq!(block_on(lost).unwrap_err().code(), Code::OutOfDiskSpace);
            block_on(waiting).unwrap();
        }
        third.join().unwrap().unwrap();
    });
    assert!(node.documents.catalog().find_by_name("db", "lost").is_none());
    assert!(node.documents.catalog().find_by_name("db", "third").is_some());
    node.write("c", vec![insert(&doc! {"_id": 2})]);
}

#[test]
fn oversized_capped_batch_keeps_newest_rows() {
    let node = SequencingNode::new();
    node.create("capped", doc! {"capped": true, "size": 100_000, "max": 3});
    let batch = (0..10).map(|n| insert(&doc! {"_id": n})).collect();
    node.write("capped", batch);
    let rows: Vec<_> = (7..10).map(|n| doc! {"_id": n}).collect();
    assert_eq!(node.rows("capped"), rows);
    let view = node.documents.view();
    let report = view.validate(&node.collection("capped"), None).unwrap();
    assert!(report.is_valid(), "{report:?}");
}

#[test]
fn pending_capped_rows_are_evicted_in_order() {
    let node = SequencingNode::new();
    node.create("capped", doc! {"capped": true, "size": 100_000, "max": 3});
    let mut waiting = Vec::new();
    for n in 0..8 {
        let sequenced = node.sequence("capped", vec![insert(&doc! {"_id": n})]).unwrap();
        waiting.push(node.wait_for(sequenced));
    }
    waiting.into_iter().for_each(|future| drop(block_on(future).unwrap().unwrap()));
    assert_eq!(node.rows("capped"), (5..8).map(|n| doc! {"_id": n}).collect::<Vec<_>>());
}

#[test]
fn timestamps_increase_despite_clock_jumps() {
    let node = node();
    let mut newest = Timestamp::ZERO;
    let (begin, minutes) = (1_000_000_000, [5, 3, 60, -100_000_000, 0, 61]);
    for (id, minute) in (0..).zip(minutes) {
        node.clock.0.store((begin + minute * 60) * 1000, Ordering::Relaxed);
        node.write("c", vec![insert(&doc! {"_id": id})]);
        let revision = node.current("c", id).unwrap().revision;
        assert!(revision > newest, "{revision:?} after {newest:?}");
        assert!(i64::from(revision.seconds()) <= begin + 61 * 60, "{revision:?}");
        newest = revision;
    }
    let range = node.log.first_index().0..=node.log.last_index().0;
    let entries = node.log.read(range, usize::MAX).unwrap();
    assert!(entries.windows(2).all(|pair| pair[0].timestamp < pair[1].timestamp));
}

#[test]
fn full_disk_rejects_writes_until_space_is_freed() {
    let node = node();
    node.write("c", vec![insert(&doc! {"_id": 0})]);
    assert_eq!(node.sequencer.set_disk_space(DiskSpaceLevel::ForDeletions), DiskSpaceLevel::Plenty);
    let rejected = node.sequence("c", vec![insert(&doc! {"_id": 1})]).err().unwrap();
    assert!(matches!(rejected, BatchRejection::Error(e) if e.code() == Code::OutOfDiskSpace));
    assert!(node.current("c", 1).is_none(), "a rejected write must not be pending");
    let seen = node.current("c", 0).unwrap();
    let delete = crate::node::delete(seen);
    assert_eq!(node.sequencer.set_disk_space(DiskSpaceLevel::None), DiskSpaceLevel::ForDeletions);
    assert!(node.sequence("c", vec![delete.clone()]).is_err());
    node.sequencer.set_disk_space(DiskSpaceLevel::ForDeletions);
    node.write("c", vec![delete]);
    node.sequencer.set_disk_space(DiskSpaceLevel::Plenty);
    node.write("c", vec![insert(&doc! {"_id": 1})]);
}

#[test]
fn full_disk_accepts_the_entry_that_allows_eviction() {
    for level in [DiskSpaceLevel::ForDeletions, DiskSpaceLevel::None] {
        let node = node();
        node.sequencer.set_disk_space(level);

        block_on(node.sequencer.require_self_contained_entries()).unwrap();

        assert!(node.documents.requires_self_contained_entries(), "{level:?}");
    }
}

#[test]
fn rejected_proposal_leaves_no_pending_state() {
    let options = quire_consensus::ReplicaOptions { queue_entries_max: 1, ..Default::default() };
    let node = SequencingNode::start(crate::node::CrashRemains::nothing(), options);
    node.create("c", doc! {});
    let (_, first) = sequence(&node, vec![insert(&doc! {"_id": 1})]);
    let (_, second) = sequence(&node, vec![insert(&doc! {"_id": 2})]);
    let rejected = node.sequence("c", vec![insert(&doc! {"_id": 3})]).err().unwrap();
    let code = Code::IngressRequestRateLimitExceeded;
    assert!(matches!(rejected, BatchRejection::Error(e) if e.code() == code));
    assert!(node.current("c", 3).is_none());
    assert!(node.current("c", 2).is_some());
    block_on(first).unwrap();
    block_on(second).unwrap();
    node.write("c", vec![insert(&doc! {"_id": 3})]);
}

#[test]
fn retried_apply_takes_effect_exactly_once() {
    let node = node();
    for effect in
        [quire_engine::FailedCallEffect::Complete, quire_engine::FailedCallEffect::Unsynced]
    {
        let failed = EngineFault::once(EngineCall::Write, 1, EngineError::Io("planned".into()));
        node.data_faults.fail(EngineFault { effect, ..failed.clone() });
        node.data_faults.fail(EngineFault { nth: 2, ..failed });
        let id = node.rows("c").len() as i32;
        let sequenced = node.sequence("c", vec![insert(&doc! {"_id": id})]).unwrap();
        let error = block_on(node.wait_for(sequenced)).unwrap_err();
        assert_eq!(error.code(), Code::InternalError);
        node.data_faults.heal();
        block_on(node.sequencer.caught_up());
        assert_eq!(node.rows("c").len() as i32, id + 1);
    }
    let report = node.documents.view().validate(&node.collection("c"), None).unwrap();
    assert!(report.is_valid(), "{report:?}");
}
