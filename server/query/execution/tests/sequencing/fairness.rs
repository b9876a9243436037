//! Tests of how writers share the log.

use crate::node::{SequencingNode, block_on, block_on_unless, block_on_wakeup, node, poll};
use crate::statements::{Attempts, TestIdentities, TestStatement};
use quire_bson::{DocBuf, Document, doc};
use quire_documents::Namespace;
use quire_engine::{EngineCall, EngineError, EngineFault};
use quire_errors::{Code, Result};
use quire_execution::writes::{CommitBacklog, InsertOptions, InsertOutcome, WriteContext, insert};
use quire_execution::{BatchRejection, CommitDeadline, LogShare, Sequenced, set_blocking_hook};
use quire_memory::Tenant;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

/// Keeps the log from advancing until the result is dropped.
fn block_log(node: &SequencingNode) -> Sequenced {
    node.create("blocker", doc! {});
    let propose = |id: i32| {
        let sequenced =
            node.sequence("blocker", vec![crate::node::insert(&doc! {"_id": id})]).unwrap();
        if sequenced.blocks_commits() {
            return Some(sequenced);
        }
        block_on(node.wait_for(sequenced)).unwrap();
        None
    };
    (0..100_000).find_map(propose).unwrap()
}

fn documents(writer: i32, count: i32, bytes: usize) -> Vec<Document> {
    vec![doc! {"writer": writer, "text": "x".repeat(bytes)}; count as usize]
}

async fn insert_many(
    node: &SequencingNode,
    documents: Vec<Document>,
    deadline: &CommitDeadline,
) -> Result<InsertOutcome> {
    let writer = WriteContext {
        sequencer: &node.sequencer,
        transaction: None,
        watch: &Attempts::default(),
        identities: &TestIdentities,
        namespace: &Namespace::new("db", "c").unwrap(),
        required_uuid: None,
        constants: &Arc::default(),
        bypass_validation: false,
        deadline,
        backlog: None,
        more_follows: true,
        retryable: None,
    };
    let encoded: Vec<DocBuf> = documents.iter().map(DocBuf::from).collect();
    let raw: Vec<_> = encoded.iter().map(DocBuf::as_raw).collect();
    let options = InsertOptions { ordered: true, keep_empty_timestamps: false, validate: None };
    insert(&writer, &raw, options).await
}

/// Starts the writers in order while the log is blocked. Returns each row's writer, in log order.
fn log_order(writers: impl Iterator<Item = Vec<Document>>) -> Vec<i32> {
    log_order_of_tenants(writers.map(|documents| (Tenant::current(), documents)))
}

fn log_order_of_tenants(writers: impl Iterator<Item = (Tenant, Vec<Document>)>) -> Vec<i32> {
    let node = node();
    let deadline = CommitDeadline::unlimited();
    let blocker = block_log(&node);

    std::thread::scope(|scope| {
        for (tenant, documents) in writers {
            let mut writer = Box::pin(insert_many(&node, documents, &deadline));
            assert!(tenant.enter(|| poll(&mut writer)).is_none());
            scope.spawn(move || tenant.enter(|| block_on_wakeup(writer)).unwrap());
        }
        drop(blocker);
    });
    node.rows("c").iter().map(|row| row.get_i32("writer").unwrap()).collect()
}

#[test]
fn short_write_overtakes_bulk_writers() {
    let bulk = (1..=4).map(|writer| documents(writer, 3000, 1000));
    let order = log_order(bulk.chain([documents(0, 1, 0)]));

    assert_eq!(order.len(), 12_001);
    assert!(order[..=3000].contains(&0));
}

#[test]
fn short_write_overtakes_update_many_and_delete_many() {
    const ROWS: i32 = 50_000;
    // The window usually holds about 5,000 rows. A busy machine can enlarge it to 17,000, and one entry can exceed it by as many.
    const QUEUED_ROWS_MAX: usize = 34_000;

    for statement in [TestStatement::Update { multi: true }, TestStatement::Delete { multi: true }]
    {
        let node = node();
        let deadline = CommitDeadline::unlimited();
        block_on(insert_many(&node, documents(1, ROWS, 100), &deadline)).unwrap();
        let unchanged_rows = || {
            let rows = node.rows("c");
            rows.iter().filter(|row| row.contains_key("writer") && !row.contains_key("n")).count()
        };

        // The bulk write proposes as much as it may, and then pauses until the short write is applied.
        let blocker = block_log(&node);
        let backlog = CommitBacklog::default();
        let mut bulk = Box::pin(statement.run(&node, doc! {"writer": 1}, Some(&backlog)));
        assert!((0..200).all(|_| poll(&mut bulk).is_none()));
        let mut short = Box::pin(insert_many(&node, vec![doc! {}], &deadline));
        assert!(poll(&mut short).is_none());
        drop(blocker);
        block_on(short).unwrap();

        let rows_before = ROWS as usize - unchanged_rows();
        assert!((1..=QUEUED_ROWS_MAX).contains(&rows_before), "{statement:?}: {rows_before} rows");
        block_on(bulk).unwrap();
        assert_eq!(unchanged_rows(), 0);
    }
}

#[test]
fn queued_bytes_are_bounded_over_all_writers() {
    let large = (1..=24).map(|writer| documents(writer, 1, 1 << 20));
    let order = log_order(large.chain([documents(0, 1, 0)]));

    assert!(order[..=16].contains(&0), "{order:?}");
    assert!(order.iter().filter(|writer| **writer != 0).is_sorted(), "{order:?}");
}

#[test]
fn entries_are_larger_between_the_expensive_entries_of_another_tenant() {
    let [expensive, other] = ["expensive", "other"].map(Tenant::of_database);
    let documents_before_last = || {
        let writers = [
            (expensive, documents(1, 1, 15 << 20)),
            (other, documents(0, 1, 0)),
            // More than the largest batch of an insert, so that the turn must pay for two entries.
            (other, documents(2, 2000, 100)),
            (expensive, documents(3, 1, 15 << 20)),
        ];
        log_order_of_tenants(writers.into_iter()).iter().position(|writer| *writer == 3)
    };

    // The second entry needs no turn, but the last writer overtakes it if its thread is descheduled.
    assert!((0..20).any(|_| documents_before_last() == Some(2002)));
}

#[test]
fn retry_with_a_larger_document_keeps_its_turn() {
    let node = node();
    let deadline = CommitDeadline::unlimited();
    let share = LogShare::default();
    let attempt = |id: i32, bytes: usize| {
        let change = crate::node::insert(&doc! {"_id": id, "text": "x".repeat(bytes)});
        Box::pin(node.sequence_as(&share, "c", vec![change], true, None))
    };
    block_on(insert_many(&node, vec![doc! {"_id": 1}], &deadline)).unwrap();
    let conflicting = block_on(attempt(1, 1_000_000)).unwrap();
    drop(conflicting);

    let _blocker = block_log(&node);
    let mut others: Vec<_> = (0..24)
        .map(|n| Box::pin(insert_many(&node, documents(n, 1, 1 << 20), &deadline)))
        .collect();
    assert!(others.iter_mut().all(|other| poll(other).is_none()));
    assert!(poll(&mut attempt(2, 1_010_000)).is_some());
}

#[test]
fn queued_batch_is_prepared_again_once_entries_must_be_self_contained() {
    let node = node();
    let deadline = CommitDeadline::unlimited();
    let share = LogShare::bulk();
    let attempt = || {
        let change = crate::node::insert(&doc! {"_id": 1});
        Box::pin(node.sequence_as(&share, "c", vec![change], true, None))
    };

    // The batch is prepared, and then waits behind large writes while the requirement overtakes it.
    let blocker = block_log(&node);
    let mut others: Vec<_> = (0..24)
        .map(|n| Box::pin(insert_many(&node, documents(n, 1, 1 << 20), &deadline)))
        .collect();
    assert!(others.iter_mut().all(|other| poll(other).is_none()));
    let mut queued = attempt();
    assert!(poll(&mut queued).is_none());
    drop((blocker, others));
    block_on(node.sequencer.require_self_contained_entries()).unwrap();

    assert!(matches!(block_on(queued), Err(BatchRejection::CatalogChanged)));
    let sequenced = block_on(attempt()).unwrap();
    block_on(node.wait_for(sequenced)).unwrap();
    assert!(node.current("c", 1).is_some());
}

#[test]
fn cancelled_writer_passes_its_turn_on() {
    let node = node();
    let deadline = CommitDeadline::unlimited();
    let blocker = block_log(&node);
    let mut cancelled = Box::pin(insert_many(&node, documents(1, 20, 1 << 20), &deadline));
    let mut next = Box::pin(insert_many(&node, documents(2, 1, 1 << 20), &deadline));
    assert!(poll(&mut cancelled).is_none() && poll(&mut next).is_none());

    drop(cancelled);
    drop(blocker);

    assert_eq!(block_on_wakeup(next).unwrap().count, 1);
}

#[test]
fn write_concern_timeout_ends_the_wait_for_a_stalled_log() {
    let node = node();
    let deadline = CommitDeadline::of(
        Duration::ZERO,
        Box::new(|_| Box::pin(quire_execution::wait::yield_now())),
    );
    let _blocker = block_log(&node);

    let outcome = block_on(insert_many(&node, documents(1, 14, 1 << 20), &deadline)).unwrap();

    assert_eq!(outcome.count, 14);
    assert!(deadline.has_expired());
}

#[test]
fn ordered_insert_in_several_entries_stops_at_its_first_error() {
    let node = SequencingNode::new();
    node.create("c", doc! {"validator": {"invalid": {"$exists": false}}});
    node.index("c", &doc! {"key": {"tags": 1}, "name": "tags"}).unwrap();
    let mut all = vec![doc! {"tags": Vec::from_iter(0..200)}; 400];
    all[150].insert("invalid", true);

    let outcome = block_on(insert_many(&node, all, &CommitDeadline::unlimited())).unwrap();

    assert_eq!((outcome.count, outcome.errors.len()), (150, 1));
    assert_eq!(node.rows("c").len(), 150);
}

#[test]
fn waiting_writer_fails_if_the_log_cannot_be_applied() {
    let node = node();
    let deadline = CommitDeadline::unlimited();
    let blocker = block_log(&node);
    let mut writer = Box::pin(insert_many(&node, documents(1, 20, 1 << 20), &deadline));
    assert!(poll(&mut writer).is_none());

    let fault = EngineFault::once(EngineCall::Write, 0, EngineError::NoSpace("test".to_owned()));
    node.data_faults.fail(EngineFault { persistent: true, ..fault });
    drop(blocker);

    assert_eq!(block_on_wakeup(writer).unwrap_err().code(), Code::OutOfDiskSpace);
}

#[test]
fn long_wait_for_the_lock_blocks_no_other_task() {
    const WAITER: &str = "waiter";
    static HAS_PASSED_ON: AtomicBool = AtomicBool::new(false);
    set_blocking_hook(|work| {
        HAS_PASSED_ON.fetch_or(thread::current().name() == Some(WAITER), Ordering::SeqCst);
        work();
    });

    let node = node();
    let collection = node.collection("c").id;
    let mut holds =
        Vec::from_iter((0..3).map(|_| block_on(node.sequencer.hold_collection(collection))));
    thread::scope(|scope| {
        // A catalog change is planned under the sequencer's lock.
        let hold_lock = node.sequencer.change_catalog(|_| {
            let (waiter, hold) = (thread::Builder::new().name(WAITER.to_owned()), holds.pop());
            waiter.spawn_scoped(scope, move || drop(hold)).unwrap();

            let has_passed_on = || HAS_PASSED_ON.load(Ordering::SeqCst);
            block_on_unless(has_passed_on, std::future::pending::<()>());

            // Later writers wait without a thread. Releases and monitoring do not wait at all.
            holds.clear();
            assert!(poll(&mut Box::pin(node.sequencer.wait_for_long_hold())).is_none());
            assert_eq!(node.sequencer.fsync_lock_count(), 0);
            assert!(node.sequencer.lock_time() > Duration::ZERO);
            assert!(node.sequencer.has_passed(node.sequencer.proposed_position()));
            Ok((Vec::new(), ()))
        });
        block_on(hold_lock).unwrap();
    });
    node.write("c", vec![crate::node::insert(&doc! {"_id": 1})]);
}
