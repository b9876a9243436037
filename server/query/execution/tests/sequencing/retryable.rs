//! Tests of retryable write records: their contents and validity.

use crate::node::{SequencingNode, block_on, block_on_wakeup, insert, node, poll, replace};
use quire_bson::doc;
use quire_documents::{SessionKey, SessionRecord, StatementResult};
use quire_engine::{EngineCall, EngineError, EngineFault};
use quire_errors::{Code, CommandError, Result};
use quire_execution::{
    BatchRejection, ChangeVerdict, CommitGate, LogShare, RetryableWriteRecord, RowChange,
    Sequenced, StatementRecord,
};
use quire_log::FileFault;
use std::io::ErrorKind;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};

const SESSION: SessionKey = SessionKey { id: [1; 16], user: [2; 32] };

/// A commit hook that counts its calls, and fails the commit if `closed` is set.
#[derive(Default)]
struct Gate {
    calls: AtomicU32,
    closed: bool,
}

impl CommitGate for Gate {
    fn pass(&self) -> Result<()> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        match self.closed {
            true => Err(CommandError::new(Code::HostUnreachable, "closed")),
            false => Ok(()),
        }
    }
}

fn current_epoch(node: &SequencingNode) -> u64 {
    node.sequencer.session_status(&SESSION).unwrap().epoch
}

fn sequence_retryable(
    node: &SequencingNode,
    first: i32,
    changes: Vec<RowChange>,
    epoch: u64,
    gate: &Gate,
) -> std::result::Result<Sequenced, BatchRejection> {
    let ids = first..;
    let statements = ids.zip(&changes).map(|(id, _)| (id, StatementResult::Inserted)).collect();
    let gate: Option<&dyn CommitGate> = Some(gate);
    let record = StatementRecord { session: SESSION, txn_number: 1, epoch, statements };
    let recording = RetryableWriteRecord { record, gate };
    block_on(node.sequence_as(&LogShare::default(), "c", changes, false, Some(recording)))
}

fn record(node: &SequencingNode) -> Option<SessionRecord> {
    let view = node.documents.view();
    let header = view.session_header(&SESSION).unwrap()?;
    Some(view.session_record(&SESSION, header).unwrap())
}

fn recorded_ids(node: &SequencingNode) -> Vec<i32> {
    let Some(record) = record(node) else { return Vec::new() };
    (0..20).filter(|id| record.result(*id).is_some()).collect()
}

#[test]
fn only_accepted_statements_are_recorded() {
    let node = node();
    node.write("c", vec![insert(&doc! {"_id": 2})]);
    let changes = (1..=4).map(|id| insert(&doc! {"_id": id})).collect();
    let gate = Gate::default();
    let sequenced = sequence_retryable(&node, 0, changes, current_epoch(&node), &gate).unwrap();
    let verdicts = block_on(node.wait_for(sequenced)).unwrap().unwrap();
    assert!(matches!(verdicts[1], ChangeVerdict::Duplicate(_)), "{verdicts:?}");
    assert_eq!(recorded_ids(&node), [0, 2, 3]);
    assert_eq!(gate.calls.load(Ordering::Relaxed), 1, "one batch must pass the gate once");
    let sequenced =
        sequence_retryable(&node, 4, vec![insert(&doc! {"_id": 2})], current_epoch(&node), &gate)
            .unwrap();
    block_on(node.wait_for(sequenced)).unwrap();
    assert_eq!(recorded_ids(&node), [0, 2, 3]);
    assert_eq!(gate.calls.load(Ordering::Relaxed), 1, "nothing was committed");
}

#[test]
fn gate_rejection_writes_and_records_nothing() {
    let node = node();
    let gate = Gate { closed: true, ..Gate::default() };
    let rejected =
        sequence_retryable(&node, 0, vec![insert(&doc! {"_id": 1})], current_epoch(&node), &gate);
    let rejected = rejected.err().unwrap();
    assert!(matches!(rejected, BatchRejection::Error(e) if e.code() == Code::HostUnreachable));
    assert!(node.current("c", 1).is_none(), "a rejected write must not be pending");
    assert_eq!(recorded_ids(&node), [0; 0]);
    node.write("c", vec![insert(&doc! {"_id": 1})]);
}

#[test]
fn record_from_earlier_epoch_is_rejected() {
    let node = node();
    let before = current_epoch(&node);
    let sequenced = node.sequence("c", vec![insert(&doc! {"_id": 1})]).unwrap();
    node.log_files.fail(FileFault::once(1, ErrorKind::StorageFull));
    block_on(node.wait_for(sequenced)).unwrap_err();
    let gate = Gate::default();
    let rejected =
        sequence_retryable(&node, 0, vec![insert(&doc! {"_id": 2})], before, &gate).err().unwrap();
    let code = Code::InterruptedDueToReplStateChange;
    assert!(matches!(rejected, BatchRejection::Error(e) if e.code() == code));
    let now = current_epoch(&node);
    let sequenced =
        sequence_retryable(&node, 0, vec![insert(&doc! {"_id": 2})], now, &gate).unwrap();
    block_on(node.wait_for(sequenced)).unwrap();
    assert_eq!(recorded_ids(&node), [0]);
}

#[test]
fn abandoned_write_resolves_at_last_proposed_position() {
    let node = node();
    let mut first = node.wait_for(node.sequence("c", vec![insert(&doc! {"_id": 1})]).unwrap());
    let gate = Gate::default();
    let epoch = current_epoch(&node);
    drop(sequence_retryable(&node, 0, vec![insert(&doc! {"_id": 2})], epoch, &gate).unwrap());
    let position = node.sequencer.proposed_position();
    assert!(!node.sequencer.has_passed(position));
    assert_eq!(recorded_ids(&node), [0; 0]);
    {
        let mut passed = pin!(node.sequencer.passed(position));
        assert!(poll(&mut passed).is_none());
        block_on(&mut first).unwrap();
        block_on_wakeup(passed);
    }
    assert!(node.sequencer.has_passed(position));
    assert_eq!(recorded_ids(&node), [0]);
}

#[test]
fn delayed_apply_is_awaited() {
    let node = node();
    let failed = EngineFault::once(EngineCall::Write, 1, EngineError::Io("planned".into()));
    node.data_faults.fail(EngineFault { nth: 1, ..failed.clone() });
    node.data_faults.fail(EngineFault { nth: 2, ..failed });
    let gate = Gate::default();
    let epoch = current_epoch(&node);
    let sequenced =
        sequence_retryable(&node, 0, vec![insert(&doc! {"_id": 1})], epoch, &gate).unwrap();
    let error = block_on(node.wait_for(sequenced)).unwrap_err();
    assert_eq!(error.code(), Code::InternalError);
    let position = node.sequencer.proposed_position();
    node.data_faults.heal();
    block_on(node.sequencer.passed(position));
    assert_eq!(recorded_ids(&node), [0]);
    assert_eq!(node.rows("c"), [doc! {"_id": 1}]);
}

#[test]
fn every_update_of_hot_row_is_recorded() {
    let node = node();
    node.write("c", vec![insert(&doc! {"_id": 1, "n": 0})]);
    let gate = Gate::default();
    let mut waiting = Vec::new();
    for id in 0..10 {
        let seen = node.current("c", 1).unwrap();
        let change = replace(1, seen, &doc! {"_id": 1, "n": id + 1});
        let epoch = current_epoch(&node);
        let statements = vec![(id, StatementResult::Updated)];
        let record = StatementRecord { session: SESSION, txn_number: 1, epoch, statements };
        let recording = RetryableWriteRecord { record, gate: Some(&gate) };
        let share = LogShare::default();
        let sequenced =
            block_on(node.sequence_as(&share, "c", vec![change], true, Some(recording)));
        waiting.push(node.wait_for(sequenced.unwrap()));
    }
    waiting.into_iter().for_each(|future| drop(block_on(future).unwrap().unwrap()));
    assert_eq!(recorded_ids(&node), (0..10).collect::<Vec<_>>());
}
