//! Test node over an in-memory engine and log, with fault injection and restart after a simulated
//! crash.

use parking_lot::Mutex;
use quire_bson::{DocBuf, Document, RawValue, doc};
use quire_consensus::{Replica, ReplicaOptions};
use quire_documents::{
    Collection, Direction, Documents, Effect, IndexEntryBatch, Layout, Namespace, Range, keys_of,
};
use quire_engine::{Engine, Faulty, FaultyEngine, MemoryEngine};
use quire_execution::wait::Signal;
use quire_execution::{
    BatchOptions, BatchRejection, ChangeVerdict, Clock, CommitDeadline, CurrentRow, LogShare,
    NotifyingStateMachine, RetryableWriteRecord, RowChange, Sequenced, Sequencer,
};
use quire_keys::KeySpace;
use quire_log::{MemorySegments, SegmentLog};
use std::future::Future;
use std::ops::ControlFlow;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Log segment size, small enough that a test run spans several segments.
const SEGMENT_BYTES: u64 = 16 << 10;

pub type AwaitedBatch =
    Pin<Box<dyn Future<Output = quire_errors::Result<Option<Vec<ChangeVerdict>>>>>>;

pub struct CrashRemains {
    pub data: MemoryEngine,
    pub log: MemorySegments,
}

impl CrashRemains {
    pub fn nothing() -> CrashRemains {
        let data = MemoryEngine::new(KeySpace::ALL.len());
        CrashRemains { data, log: MemorySegments::default() }
    }
}

#[derive(Default)]
pub struct ManualTestClock(pub AtomicI64);

impl Clock for ManualTestClock {
    fn now_millis(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}

pub struct SequencingNode {
    pub sequencer: Arc<Sequencer>,
    pub documents: Arc<Documents>,
    pub replica: Arc<Replica>,
    pub log: Arc<SegmentLog>,
    pub clock: Arc<ManualTestClock>,
    pub log_files: Arc<MemorySegments>,
    pub data_faults: Arc<FaultyEngine>,
    pub data_memory: Arc<MemoryEngine>,
}

impl SequencingNode {
    pub fn new() -> SequencingNode {
        SequencingNode::start(CrashRemains::nothing(), ReplicaOptions::default())
    }

    pub fn start(remains: CrashRemains, options: ReplicaOptions) -> SequencingNode {
        let data_memory = Arc::new(remains.data);
        let data_faults: Arc<FaultyEngine> =
            Arc::new(Faulty::new(data_memory.clone() as Arc<dyn Engine>));
        let log_files = Arc::new(remains.log);
        let documents = Arc::new(Documents::open(data_faults.clone()).unwrap());
        let log = Arc::new(SegmentLog::open(log_files.clone(), SEGMENT_BYTES).unwrap());
        let applied = Arc::new(Signal::default());
        let machine = Arc::new(NotifyingStateMachine::new(documents.clone(), applied.clone()));
        let replica = Arc::new(Replica::open(log.clone(), machine, options).unwrap());
        let clock = Arc::new(ManualTestClock(AtomicI64::new(1_000_000_000_000)));
        let sequencer = Sequencer::new(documents.clone(), replica.clone(), clock.clone(), applied);
        let sequencer = Arc::new(sequencer);
        SequencingNode {
            sequencer,
            documents,
            replica,
            log,
            clock,
            log_files,
            data_faults,
            data_memory,
        }
    }

    pub fn create(&self, name: &str, options: Document) {
        let created = self.sequencer.change_catalog(|catalog| {
            let ids = catalog.next_ids();
            let create = Effect::CreateCollection {
                id: ids.collection,
                namespace: Namespace::new("db", name).unwrap(),
                uuid: [7; 16],
                options: DocBuf::from(&options),
                layout: Layout::ByRecordId,
                id_index: ids.index,
            };
            Ok((vec![create], ()))
        });
        block_on(created).unwrap();
    }

    /// Creates and fills an index. There must be no concurrent writes.
    pub fn index(&self, name: &str, spec: &Document) -> quire_errors::Result<()> {
        block_on(self.indexing(name, spec))
    }

    pub fn indexing(
        &self,
        name: &str,
        spec: &Document,
    ) -> impl Future<Output = quire_errors::Result<()>> {
        let collection = self.collection(name);
        let view = self.documents.view();
        self.sequencer.change_catalog(move |catalog| {
            let (collection, index) = (collection.id, catalog.next_ids().index);
            let create = Effect::CreateIndex { collection, id: index, spec: DocBuf::from(spec) };
            let mut created = catalog.clone();
            created.change(&create).unwrap();
            let target = created.collection(collection).unwrap();
            let mut entries = IndexEntryBatch::default();
            view.scan_rows(collection, &Range::ALL, Direction::Forward, &mut |key, row| {
                let keys = keys_of(target.index(index).unwrap(), row.doc).unwrap();
                entries.push_row(&keys, key);
                ControlFlow::Continue(())
            })
            .unwrap();
            let fill = Effect::IndexEntries { collection, index, entries };
            Ok((vec![create, fill, Effect::IndexReady { collection, index }], ()))
        })
    }

    pub fn collection(&self, name: &str) -> Arc<Collection> {
        self.documents.catalog().find_by_name("db", name).unwrap().clone()
    }

    pub fn rows(&self, name: &str) -> Vec<Document> {
        let mut rows = Vec::new();
        let view = self.documents.view();
        let Some(collection) = view.catalog().find_by_name("db", name) else { return rows };
        view.scan_rows(collection.id, &Range::ALL, Direction::Forward, &mut |_, row| {
            rows.push(row.doc.to_document());
            ControlFlow::Continue(())
        })
        .unwrap();
        rows
    }

    pub fn current(&self, name: &str, id: i32) -> Option<CurrentRow> {
        let found = self.sequencer.current_by_id(&self.collection(name), RawValue::Int32(id));
        found.unwrap().map(|(_, row)| row)
    }

    pub fn sequence(
        &self,
        name: &str,
        changes: Vec<RowChange>,
    ) -> Result<Sequenced, BatchRejection> {
        block_on(self.sequence_as(&LogShare::default(), name, changes, true, None))
    }

    pub async fn sequence_as(
        &self,
        share: &LogShare,
        name: &str,
        changes: Vec<RowChange>,
        ordered: bool,
        recording: Option<RetryableWriteRecord<'_>>,
    ) -> Result<Sequenced, BatchRejection> {
        let deadline = &CommitDeadline::unlimited();
        let options =
            BatchOptions { share, deadline, ordered, more_follows: false, is_delayable: false };
        self.sequencer.sequence_with(&self.collection(name), changes, options, recording).await
    }

    pub fn wait_for(&self, sequenced: Sequenced) -> AwaitedBatch {
        let sequencer = self.sequencer.clone();
        Box::pin(async move { sequenced.committed(&sequencer).await })
    }

    pub fn write(&self, name: &str, changes: Vec<RowChange>) {
        let count = changes.len() as u64;
        let accepted = block_on(self.sequencer.sequence_all(&self.collection(name), changes));
        assert_eq!(accepted.unwrap(), count);
    }
}

fn row_key(row: &CurrentRow) -> Vec<u8> {
    row.inserted_at.0.to_be_bytes().to_vec()
}

pub fn delete(seen: CurrentRow) -> RowChange {
    RowChange::Delete { row_key: row_key(&seen), seen }
}

pub fn insert(doc: &Document) -> RowChange {
    RowChange::Insert { doc: Arc::new(DocBuf::from(doc)), partial: Vec::new() }
}

pub fn replace(id: i32, seen: CurrentRow, doc: &Document) -> RowChange {
    assert_eq!(doc.get_i32("_id").ok(), Some(id));
    let (row_key, doc) = (row_key(&seen), Arc::new(DocBuf::from(doc)));
    RowChange::Replace { row_key, seen, doc, partial: Vec::new() }
}

pub fn poll<F: Future + Unpin>(future: &mut F) -> Option<F::Output> {
    match Pin::new(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => Some(value),
        Poll::Pending => None,
    }
}

pub fn block_on<F: Future>(future: F) -> F::Output {
    block_on_unless(|| false, future).expect("the future should complete")
}

pub fn block_on_unless<F: Future>(is_cut: impl Fn() -> bool, future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    let begun = Instant::now();
    loop {
        if let Some(value) = poll(&mut future) {
            return Some(value);
        }
        if is_cut() {
            return None;
        }
        assert!(begun.elapsed() < TIMEOUT, "the future timed out");
        std::thread::sleep(Duration::from_micros(50));
    }
}

pub fn node() -> SequencingNode {
    let node = SequencingNode::new();
    node.create("c", doc! {});
    node
}

pub fn block_on_wakeup<F: Future>(future: F) -> F::Output {
    struct Unpark(std::thread::Thread, Mutex<bool>);
    impl std::task::Wake for Unpark {
        fn wake(self: Arc<Self>) {
            *self.1.lock() = true;
            self.0.unpark();
        }
    }
    let woken = Arc::new(Unpark(std::thread::current(), Mutex::new(true)));
    let waker = Waker::from(woken.clone());
    let mut future = pin!(future);
    let begun = Instant::now();
    loop {
        if std::mem::take(&mut *woken.1.lock())
            && let Poll::Ready(value) = future.as_mut().poll(&mut Context::from_waker(&waker))
        {
            return value;
        }
        assert!(begun.elapsed() < TIMEOUT, "the future was never woken");
        std::thread::park_timeout(Duration::from_millis(10));
    }
}
