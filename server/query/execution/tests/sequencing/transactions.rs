//! Integration tests of transactions on the write path.

use crate::node::{SequencingNode, block_on, insert, node, poll};
use crate::statements::TestIdentities;
use quire_bson::{DocBuf, Document, doc};
use quire_documents::{Namespace, SessionKey};
use quire_errors::{Code, Result};
use quire_execution::writes::{self, InsertOptions, InsertOutcome, WriteContext};
use quire_execution::{BatchRejection, CommitDeadline, OpenTransaction, Watch};
use quire_log::{FileFault, StateMachine};
use quire_memory::{MemoryBudget, MemoryCharge, MemoryUser};
use quire_query::Constants;
use std::io::ErrorKind;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

const SESSION: SessionKey = SessionKey { id: [1; 16], user: [2; 32] };

#[derive(Default)]
struct Called(AtomicBool);

impl Called {
    fn was(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl Watch for Called {
    fn check(&self) -> Result<()> {
        Ok(())
    }

    fn examined(&self, _: u64, _: u64) {}

    fn wrote(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Wake for Called {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn begin(node: &SequencingNode, epoch: u64) -> OpenTransaction {
    let budget = Arc::new(MemoryBudget::default());
    let memory = MemoryCharge::new(&budget, MemoryUser::Transactions);
    let through = node.documents.applied();
    let state = (&node.documents.view(), Some(through));
    OpenTransaction::begin(&node.sequencer, state, (SESSION, 1), epoch, memory).unwrap()
}

fn epoch(node: &SequencingNode) -> u64 {
    node.sequencer.session_status(&SESSION).unwrap().epoch
}

async fn insert_in(
    node: &SequencingNode,
    transaction: &OpenTransaction,
    id: i32,
) -> Result<InsertOutcome> {
    insert_document_in(node, transaction, &doc! {"_id": id}).await
}

async fn insert_document_in(
    node: &SequencingNode,
    transaction: &OpenTransaction,
    document: &Document,
) -> Result<InsertOutcome> {
    let (constants, namespace) =
        (Arc::new(Constants::default()), Namespace::new("db", "c").unwrap());
    let (watch, deadline) = (Called::default(), CommitDeadline::unlimited());
    let writer = WriteContext {
        sequencer: &node.sequencer,
        transaction: Some(transaction),
        watch: &watch,
        identities: &TestIdentities,
        namespace: &namespace,
        required_uuid: None,
        constants: &constants,
        bypass_validation: false,
        deadline: &deadline,
        backlog: None,
        more_follows: false,
        retryable: None,
    };
    let doc = DocBuf::from(document);
    let options = InsertOptions { ordered: true, keep_empty_timestamps: false, validate: None };
    let inserted = writes::insert(&writer, &[doc.as_raw()], options).await;
    assert!(!watch.was(), "nothing may be logged before the commit");
    inserted
}

fn inserted_in(node: &SequencingNode, transaction: &OpenTransaction, id: i32) {
    let inserted = block_on(insert_in(node, transaction, id)).unwrap();
    assert_eq!(inserted.count, 1, "{:?}", inserted.errors);
}

#[test]
fn write_conflict_waits_for_conflicting_write() {
    let node = node();
    let transaction = begin(&node, epoch(&node));
    let winner = node.sequence("c", vec![insert(&doc! {"_id": 1})]).unwrap();
    let mut winner = node.wait_for(winner);
    let mut result = pin!(insert_in(&node, &transaction, 1));
    assert!(poll(&mut result).is_none(), "the conflicting write is not applied yet");
    block_on(&mut winner).unwrap();
    let errors = block_on(result).unwrap().errors;
    assert_eq!(errors[0].1.code(), Code::WriteConflict);
}

/// A commit that may have succeeded must not get the label that makes drivers rerun the
/// transaction.
#[test]
fn unknown_commit_outcome_counts_as_write() {
    let node = node();
    let transaction = begin(&node, epoch(&node));
    inserted_in(&node, &transaction, 1);
    node.log_files.fail(FileFault::once(1, ErrorKind::StorageFull));
    let watch = Called::default();
    let result = block_on(transaction.commit(&watch, &CommitDeadline::unlimited())).unwrap_err();
    assert!(watch.was());
    assert_eq!(result.labels(), ["RetryableWriteError"], "the client must retry the commit");
}

#[test]
fn waiter_is_woken_only_by_its_transaction() {
    let node = node();
    let (first, second) = (begin(&node, epoch(&node)), begin(&node, epoch(&node)));
    inserted_in(&node, &first, 1);
    inserted_in(&node, &second, 2);
    let rejected = node.sequence("c", vec![insert(&doc! {"_id": 1})]).err().unwrap();
    let BatchRejection::Locked { by, .. } = rejected else { panic!("{rejected:?}") };
    let woken = Arc::new(Called::default());
    let waker = Waker::from(woken.clone());
    let mut over = pin!(node.sequencer.wait_for_transaction(by));
    assert!(over.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
    drop(second);
    assert!(!woken.was());
    drop(first);
    assert!(woken.was());
    assert!(over.as_mut().poll(&mut Context::from_waker(&waker)).is_ready());
}

#[test]
fn transaction_from_earlier_epoch_is_aborted() {
    let node = node();
    let before = epoch(&node);
    assert!(begin(&node, before).is_alive());
    let sequenced = node.sequence("c", vec![insert(&doc! {"_id": 1})]).unwrap();
    node.log_files.fail(FileFault::once(1, ErrorKind::StorageFull));
    block_on(node.wait_for(sequenced)).unwrap_err();
    assert!(!begin(&node, before).is_alive());
    assert!(begin(&node, epoch(&node)).is_alive());
}

/// A client may stop waiting for one large transaction commit and immediately submit another. The
/// server must still queue only one large commit at a time.
#[test]
fn large_commits_are_queued_one_at_a_time() {
    let node = node();
    let large = || begin(&node, epoch(&node));
    let transactions = [(large(), [1, 2]), (large(), [3, 4])];
    for (transaction, ids) in &transactions {
        for id in ids {
            // A log entry can hold only one document of this size.
            let document = doc! {"_id": *id, "text": "x".repeat(9 << 20)};
            let inserted = block_on(insert_document_in(&node, transaction, &document)).unwrap();
            assert_eq!(inserted.count, 1, "{:?}", inserted.errors);
        }
    }
    let [(first, _), (second, _)] = &transactions;
    // Until the test awaits this write, it keeps later commits from reaching the log.
    let ahead = node.sequence("c", vec![insert(&doc! {"_id": 0})]).unwrap();
    let (watches, endless) = ([(); 2].map(|()| Called::default()), CommitDeadline::unlimited());
    let mut one = pin!(first.commit(&watches[0], &endless));
    let mut other = pin!(second.commit(&watches[1], &endless));
    assert!(poll(&mut one).is_none() && poll(&mut other).is_none());
    assert_eq!(watches.each_ref().map(Called::was), [true, false]);
    block_on(node.wait_for(ahead)).unwrap();
    block_on(one).unwrap();
    block_on(other).unwrap();
    assert_eq!(node.rows("c").len(), 5);
}
