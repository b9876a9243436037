//! Integration tests of index builds beside concurrent writes, lost proposals and crashes.

use crate::node::{CrashRemains, SequencingNode, block_on, insert, node};
use parking_lot::Mutex;
use quire_bson::{DocBuf, Document, doc};
use quire_consensus::ReplicaOptions;
use quire_documents::{
    Direction, Effect, Effects, EngineError, IndexId, IndexState, Layout, Namespace, Range,
};
use quire_errors::{Code, CommandError, Result};
use quire_execution::index_build::{self, IndexBuildRegistry};
use quire_execution::{RowChange, Watch, local_failure};
use quire_log::{EntryKind, FileFault, LogIndex, LogStore, StateMachine};
use quire_memory::{MemoryBudget, MemoryCharge, MemoryUser};
use quire_query::interruption::{Supervisor, supervised};
use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Calls a hook whenever the builder checks for interruption: before each time slice of the scan
/// and before each log entry. The hook receives the number of rows scanned so far.
struct HookedWatch<F> {
    hook: Mutex<F>,
    scanned: AtomicU64,
}

impl<F: FnMut(u64) + Send> Watch for HookedWatch<F> {
    fn check(&self) -> Result<()> {
        self.hook.lock()(self.scanned.load(Ordering::Relaxed));
        Ok(())
    }

    fn examined(&self, _: u64, docs: u64) {
        self.scanned.fetch_add(docs, Ordering::Relaxed);
    }
}

struct LimitedMemory(Arc<MemoryBudget>);

impl Supervisor for LimitedMemory {
    fn on_start(&self) -> Result<()> {
        Ok(())
    }

    fn on_tick(&self) -> Result<()> {
        Ok(())
    }

    fn on_end(&self) {}

    fn memory(&self) -> Option<&Arc<MemoryBudget>> {
        Some(&self.0)
    }
}

/// Returns a document whose keys are in no order, with `padding` bytes in its `a` field.
fn document(id: i32, version: i32, padding: usize) -> Document {
    let a = format!("{}{:05}", "p".repeat(padding), (id * 7919 + version) % 10_007);
    doc! { "_id": id, "a": a, "tags": [id % 7 + version, -id] }
}

fn loaded(rows: i32, padding: usize) -> SequencingNode {
    let node = node();
    node.write("c", (0..rows).map(|id| insert(&document(id, 0, padding))).collect());
    node
}

fn create_indexes(node: &SequencingNode, fields: &[&str]) -> Vec<IndexId> {
    let collection = node.collection("c").id;
    let created = node.sequencer.change_catalog(|catalog| {
        let ids: Vec<_> = (catalog.next_ids().index.0..).take(fields.len()).map(IndexId).collect();
        let effects = fields.iter().zip(&ids).map(|(&field, &id)| {
            let spec = DocBuf::from(&doc! { "v": 2, "name": field, "key": { field: 1 } });
            Effect::CreateIndex { collection, id, spec }
        });
        Ok((effects.collect(), ids))
    });
    block_on(created).unwrap()
}

/// Runs a build, and returns the number of rows that it scanned.
fn build(node: &SequencingNode, indexes: &[IndexId], hook: impl FnMut(u64) + Send) -> Result<u64> {
    let registry = IndexBuildRegistry::default();
    let watch = HookedWatch { hook: Mutex::new(hook), scanned: AtomicU64::new(0) };
    let guard = registry.register(node.collection("c").id, indexes.to_vec(), &watch).unwrap();
    block_on(index_build::build(&node.sequencer, guard))?;
    Ok(watch.scanned.load(Ordering::Relaxed))
}

/// Returns a hook that runs `action` once, after `rows` rows have been scanned.
fn after_scan(rows: u64, action: impl FnOnce() + Send) -> impl FnMut(u64) + Send {
    let mut action = Some(action);
    move |scanned| {
        if let Some(action) = action.take_if(|_| scanned >= rows) {
            action();
        }
    }
}

fn row_keys(node: &SequencingNode) -> Vec<Vec<u8>> {
    let mut keys = Vec::new();
    let mut visit = |key: &[u8], _: quire_documents::Row<'_>| {
        keys.push(key.to_vec());
        ControlFlow::Continue(())
    };
    let (view, collection) = (node.documents.view(), node.collection("c").id);
    view.scan_rows(collection, &Range::ALL, Direction::Forward, &mut visit).unwrap();
    keys
}

/// Returns the change that replaces a row's document, or deletes the row if `doc` is `None`.
fn change(node: &SequencingNode, row_key: &[u8], doc: Option<Document>) -> RowChange {
    let seen = node.sequencer.current(&node.collection("c"), row_key).unwrap().unwrap();
    let row_key = row_key.to_vec();
    match doc.map(|doc| Arc::new(DocBuf::from(&doc))) {
        Some(doc) => RowChange::Replace { row_key, seen, doc, partial: Vec::new() },
        None => RowChange::Delete { row_key, seen },
    }
}

fn assert_built(node: &SequencingNode) {
    let collection = node.collection("c");
    assert!(collection.indexes.iter().all(|index| index.state == IndexState::Ready));
    let report = node.documents.view().validate(&collection, None).unwrap();
    assert!(report.is_valid(), "{} errors", report.errors);
}

/// Returns the index entries in each log entry after `since` that has any.
fn logged_entries(node: &SequencingNode, since: LogIndex) -> Vec<Vec<(IndexId, Vec<u8>)>> {
    let entries = node.log.read(since.next().0..=node.log.last_index().0, usize::MAX).unwrap();
    let entries = entries.iter().filter(|entry| entry.kind == EntryKind::Effects);
    let logged = entries.map(|entry| {
        let mut keys = Vec::new();
        for effect in Effects::decode(&entry.payload).unwrap().effects {
            if let Effect::IndexEntries { index, entries, .. } = effect {
                entries.for_each(|key, _| keys.push((index, key.to_vec()))).unwrap();
            }
        }
        keys
    });
    logged.filter(|keys| !keys.is_empty()).collect()
}

#[test]
fn small_build_of_several_indexes_takes_one_log_entry() {
    let node = loaded(600, 0);
    let indexes = create_indexes(&node, &["a", "tags"]);
    let since = node.documents.applied().index;
    assert_eq!(build(&node, &indexes, |_| {}).unwrap(), 600);
    assert_eq!(logged_entries(&node, since).len(), 1);
    assert!(node.collection("c").index(indexes[1]).unwrap().is_multikey());
    assert_built(&node);
}

#[test]
fn run_is_logged_in_key_order_and_in_bounded_entries() {
    let node = loaded(1200, 2000);
    let indexes = create_indexes(&node, &["tags", "a"]);
    let since = node.documents.applied().index;
    build(&node, &indexes, |_| {}).unwrap();
    let logged = logged_entries(&node, since);
    assert!((5..=45).contains(&logged.len()), "2.4 MB of keys in entries of 60 to 512 KiB");
    assert!(logged.concat().is_sorted());
    assert_built(&node);
}

#[test]
fn tight_memory_splits_build_into_runs() {
    let node = loaded(5000, 0);
    let indexes = create_indexes(&node, &["a", "tags"]);
    let since = node.documents.applied().index;
    let budget = Arc::new(MemoryBudget::new(1));
    let mut other_requests = MemoryCharge::new(&budget, MemoryUser::Stages);
    other_requests.hold(1).unwrap();
    let mut supervisor = Some(Arc::new(LimitedMemory(budget.clone())) as Arc<dyn Supervisor>);
    let scanned = supervised(&mut supervisor, || build(&node, &indexes, |_| {}));
    assert_eq!(scanned.unwrap(), 5000);
    assert!(!logged_entries(&node, since).concat().is_sorted(), "each time slice must end a run");
    assert_built(&node);
}

#[test]
fn rows_changed_after_the_scan_leave_no_obsolete_entries() {
    let node = loaded(600, 2000);
    let keys = row_keys(&node);
    let indexes = create_indexes(&node, &["a", "tags"]);
    let mut ids = 0..100;
    let hook = |scanned| {
        let Some(id) = (scanned >= 300).then(|| ids.next()).flatten() else { return };
        let key = |n: i32| &keys[usize::try_from(n).unwrap()];
        let changes = vec![
            change(&node, key(id), Some(document(id, 1, 0))),
            change(&node, key(id + 100), Some(document(id + 100, 0, 2000))),
            change(&node, key(id + 200), None),
            insert(&document(id + 1000, 0, 0)),
        ];
        node.write("c", changes);
    };
    build(&node, &indexes, hook).unwrap();
    assert_built(&node);
}

#[test]
fn builds_are_complete_beside_a_continuous_writer() {
    let node = loaded(300, 0);
    let keys = row_keys(&node);
    let is_done = AtomicBool::new(false);
    let write = || {
        for (version, (id, key)) in (1..).zip((0..300).zip(&keys).cycle()) {
            // A write is rejected while the catalog changes.
            let changes = vec![change(&node, key, Some(document(id, version, 0)))];
            if let Ok(sequenced) = node.sequence("c", changes) {
                block_on(node.wait_for(sequenced)).unwrap();
            }
            if is_done.load(Ordering::Relaxed) {
                break;
            }
        }
    };
    let built = std::thread::scope(|scope| {
        scope.spawn(write);
        let fields = ["a", "tags", "tags.0", "tags.1"];
        let built = fields.map(|field| build(&node, &create_indexes(&node, &[field]), |_| {}));
        is_done.store(true, Ordering::Relaxed);
        built
    });
    assert!(built.iter().all(Result::is_ok), "{built:?}");
    assert_built(&node);
}

#[test]
fn rows_beyond_the_tracking_limit_are_scanned_again() {
    // Rows that are stored by a long `_id` fill the tracker after about 40 changes.
    let node = SequencingNode::new();
    let created = node.sequencer.change_catalog(|catalog| {
        let ids = catalog.next_ids();
        let create = Effect::CreateCollection {
            id: ids.collection,
            namespace: Namespace::new("db", "c").unwrap(),
            uuid: [7; 16],
            options: DocBuf::new(),
            layout: Layout::ById,
            id_index: ids.index,
        };
        Ok((vec![create], ()))
    });
    block_on(created).unwrap();
    let long = |n: usize, a: i32| doc! { "_id": format!("{n:02}{}", "k".repeat(100_000)), "a": a };
    (0..60).for_each(|n| node.write("c", vec![insert(&long(n, 0))]));
    let keys = row_keys(&node);
    let indexes = create_indexes(&node, &["a"]);
    let update = || {
        for (n, key) in keys.iter().enumerate().filter(|(n, _)| n % 10 != 9) {
            node.write("c", vec![change(&node, key, Some(long(n, 1)))]);
        }
    };
    let scanned = build(&node, &indexes, after_scan(60, update)).unwrap();
    assert_eq!(scanned, 60 + 15, "41 changed and 4 unchanged rows stay in the first run");
    assert_built(&node);
}

#[test]
fn lost_write_does_not_exclude_its_row() {
    let node = loaded(10, 0);
    let keys = row_keys(&node);
    let indexes = create_indexes(&node, &["a"]);
    let lose_write = || {
        node.log_files.fail(FileFault::once(1, ErrorKind::StorageFull));
        let sequenced = node.sequence("c", vec![change(&node, &keys[3], None)]).unwrap();
        block_on(node.wait_for(sequenced)).unwrap_err();
    };
    let error = build(&node, &indexes, after_scan(10, lose_write)).unwrap_err();
    assert_eq!(error.code(), Code::InterruptedDueToReplStateChange);
    build(&node, &indexes, |_| {}).unwrap();
    assert_eq!(row_keys(&node), keys);
    assert_built(&node);
}

#[test]
fn dropping_the_index_aborts_its_build() {
    let node = loaded(10, 0);
    let indexes = create_indexes(&node, &["a"]);
    let dropped = Effect::DropIndex { collection: node.collection("c").id, index: indexes[0] };
    let drop_index = || {
        block_on(node.sequencer.change_catalog(|_| Ok((vec![dropped.clone()], ())))).unwrap();
    };
    let error = build(&node, &indexes, after_scan(10, drop_index)).unwrap_err();
    assert_eq!(error.code(), Code::IndexBuildAborted);
    assert_built(&node);
}

#[test]
fn build_resumes_after_a_crash_between_its_log_entries() {
    let node = loaded(200, 8000);
    let keys = row_keys(&node);
    let indexes = create_indexes(&node, &["a"]);
    let (mut crashes, mut ids) = (Vec::new(), (0..100).zip(&keys));
    let hook = |scanned| {
        let Some((id, key)) = (scanned >= 200).then(|| ids.next()).flatten() else { return };
        node.write("c", vec![change(&node, key, (id % 2 == 0).then(|| document(id, 1, 0)))]);
        let seed = crashes.len() as u64;
        let data = node.data_memory.after_crash_seeded(seed);
        let remains = CrashRemains { data, log: node.log_files.after_crash(seed) };
        crashes.push((remains, node.rows("c")));
    };
    build(&node, &indexes, hook).unwrap();
    assert!(crashes.len() >= 4);
    for (remains, rows) in crashes {
        let node = SequencingNode::start(remains, ReplicaOptions::default());
        assert!(node.rows("c") == rows);
        build(&node, &indexes, |_| {}).unwrap();
        assert_built(&node);
    }
}

/// Fails every check with one error code.
struct FailingWatch(Code);

impl Watch for FailingWatch {
    fn check(&self) -> Result<()> {
        Err(CommandError::new(self.0, "planted"))
    }

    fn examined(&self, _: u64, _: u64) {}
}

#[test]
fn build_survives_an_outage_but_not_a_lack_of_memory() {
    let outage = local_failure(EngineError::Unavailable("the bucket".to_owned()));
    for (error, survives) in [(outage, true), (CommandError::overloaded("no memory"), false)] {
        let node = loaded(10, 0);
        let indexes = create_indexes(&node, &["a"]);
        let (registry, watch) = (IndexBuildRegistry::default(), FailingWatch(error.code()));
        let register = || registry.register(node.collection("c").id, indexes.clone(), &watch);

        // An interrupted command may drop its build without polling it again.
        drop(register());
        assert_eq!(registry.is_cancelled(indexes[0]), !survives);

        block_on(index_build::build(&node.sequencer, register().unwrap())).unwrap_err();
        assert_eq!(node.collection("c").index(indexes[0]).is_some(), survives);
    }
}
