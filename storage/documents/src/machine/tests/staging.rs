//! Tests that multi-entry transactions apply atomically across restarts, snapshots and failures,
//! and that a large batch does not block readers.

use super::super::{BLOCKING_BYTES_MAX, BLOCKING_OPERATIONS_MAX};
use super::{
    COLLECTION, Done, applied, assert_valid, create, create_index, delete, dump, entry, insert,
    memory, ready, replace, rows,
};
use crate::{
    CollectionId, Documents, Effect, Layout, ReadView, SessionKey, Statements, TransactionPart,
};
use parking_lot::Mutex;
use quire_bson::{Document, doc};
use quire_engine::{
    Batch, Direction, Durability, Engine, EngineCall, EngineError, EngineFault, EngineResult,
    EngineStats, EntryVisitor, FaultyEngine, KeyRange, MemoryEngine, Read, Space,
};
use quire_keys::KeySpace;
use quire_log::{Bytes, Entry, EntryKind, StateMachine, Timestamp};
use std::sync::{Arc, Once};

const SESSION: SessionKey = SessionKey { id: [1; 16], user: [2; 32] };

fn part(index: u64, effects_before: u64, mut effects: Vec<Effect>) -> Entry {
    effects.push(Effect::StagePart(TransactionPart {
        session: SESSION,
        txn_number: 1,
        commit: Timestamp(10_000),
        effects_before,
        operations_before: effects_before,
        time_before: Timestamp::ZERO,
    }));
    entry(index, effects)
}

fn commit(index: u64, parts: u32) -> Entry {
    let (revision, statements) = (Timestamp(index * 100), Statements::commit_marker());
    let record = Effect::RecordStatements { session: SESSION, txn_number: 1, revision, statements };
    entry(index, vec![Effect::PublishParts { parts }, record])
}

fn store() -> Store {
    applied(vec![
        create(COLLECTION, "c", Layout::ById),
        create_index(doc! { "key": { "a": 1 }, "name": "a" }),
        ready(),
        insert(400, doc! { "_id": 1, "a": 1 }),
        insert(500, doc! { "_id": 2, "a": 1 }),
    ])
}

fn transaction() -> [Entry; 3] {
    [
        part(6, 0, vec![insert(701, doc! { "_id": 3, "a": 1 }), delete(1)]),
        part(
            7,
            2,
            vec![
                replace(702, doc! { "_id": 3, "a": 2 }),
                insert(703, doc! { "_id": 4, "a": 3 }),
                replace(704, doc! { "_id": 2, "a": 3 }),
            ],
        ),
        commit(8, 2),
    ]
}

fn rows_after_commit() -> [Document; 3] {
    [doc! { "_id": 2, "a": 3 }, doc! { "_id": 3, "a": 2 }, doc! { "_id": 4, "a": 3 }]
}

fn waiting(engine: &MemoryEngine) -> usize {
    dump(engine, KeySpace::Meta).iter().filter(|(key, _)| key[0] == 0x06).count()
}

fn is_recorded(documents: &Documents) -> bool {
    documents.view().session_header(&SESSION).unwrap().is_some()
}

type Store = (Arc<MemoryEngine>, Documents);

type MemberEvent = fn(Store) -> Store;

fn restarted((engine, documents): Store) -> Store {
    drop(documents);
    let documents = Documents::open(Arc::clone(&engine) as _).unwrap();
    (engine, documents)
}

fn copied((_, from): Store) -> Store {
    let engine = memory();
    let documents = Documents::open(Arc::clone(&engine) as _).unwrap();
    let mut export = from.export().unwrap();
    documents.begin_install().unwrap();
    while let Some(chunk) = export.next_chunk(200).unwrap() {
        documents.install_chunk(&chunk).unwrap();
    }
    documents.finish_install().unwrap();
    documents.log_restarted().unwrap();
    (engine, documents)
}

#[test]
fn staged_parts_survive_restarts_and_snapshots() {
    let events: [MemberEvent; 3] = [|same| same, restarted, copied];
    let mut hashes = Vec::new();
    for event in events {
        let mut store = store();
        let before = rows(&store.1.view());
        for (waits, entry) in (1..).zip(transaction()) {
            assert_eq!(rows(&store.1.view()), before);
            assert!(!is_recorded(&store.1));
            assert_valid(&store.1);
            let index = entry.index;
            store.1.apply(&[entry]).unwrap();
            store = event(store);
            assert_eq!(store.1.applied().index, index);
            assert_eq!(waiting(&store.0), if waits < 3 { waits } else { 0 });
        }
        let (_, documents) = store;
        assert_eq!(rows(&documents.view()), rows_after_commit());
        assert!(is_recorded(&documents));
        assert_valid(&documents);
        hashes.push(documents.state_hash().unwrap());
    }
    let (_, at_once) = store();
    at_once.apply(&transaction()).unwrap();
    hashes.push(at_once.state_hash().unwrap());
    assert!(hashes.windows(2).all(|pair| pair[0] == pair[1]));
}

#[test]
fn unrelated_entry_aborts_staged_transaction() {
    let term = Entry { kind: EntryKind::TermStart, payload: Bytes::new(), ..entry(7, vec![]) };
    let other = entry(7, vec![insert(700, doc! { "_id": 9 })]);
    for (next, more) in [(term, 0), (other, 1)] {
        let (engine, documents) = store();
        let [first, _, _] = transaction();
        documents.apply(&[first, next]).unwrap();
        assert_eq!(waiting(&engine), 0);
        // The unrelated entry aborted the transaction, so committing it is reported as corruption.
        super::assert_corrupt(&documents, commit(8, 2));
        assert_eq!(rows(&documents.view()).len(), 2 + more);
        assert!(!is_recorded(&documents));
        assert_valid(&documents);
    }
}

#[test]
fn new_transaction_replaces_abandoned_one() {
    let (engine, documents) = store();
    let lost = part(6, 0, vec![delete(1), delete(2)]);
    let other = part(7, 0, vec![insert(700, doc! { "_id": 9 })]);
    documents.apply(&[lost, other]).unwrap();
    assert_eq!(waiting(&engine), 1);
    documents.apply(&[commit(8, 1)]).unwrap();
    assert_eq!(rows(&documents.view()).len(), 3);
}

#[test]
fn retried_commit_applies_once() {
    for effect in [Done::Nothing, Done::Complete] {
        let engine = Arc::new(FaultyEngine::new(memory()));
        let documents = Documents::open(Arc::clone(&engine) as _).unwrap();
        let created = entry(1, vec![create(COLLECTION, "c", Layout::ById)]);
        let [first, second] = [(2, 0), (3, 1)]
            .map(|(n, before)| part(n, before, vec![insert(n, doc! { "_id": n as i32 })]));
        documents.apply(&[created, first, second]).unwrap();
        let fault = EngineFault::once(EngineCall::Write, 1, EngineError::NoSpace("full".into()));
        engine.fail(EngineFault { effect, ..fault });
        assert_eq!(
            documents.apply(&[commit(4, 2)]).unwrap_err().kind,
            quire_log::FatalKind::NoSpace
        );
        documents.apply(&[commit(4, 2)]).unwrap();
        assert_eq!(documents.view().counts(COLLECTION).unwrap().documents, 2);
        assert_valid(&documents);
    }
}

#[test]
fn commit_weight_includes_staged_parts() {
    let (_, documents) = store();
    let [first, second, last] = transaction();
    let (small, parts) = (last.payload.len(), first.payload.len() + second.payload.len());
    documents.apply(&[first, second]).unwrap();
    assert_eq!(documents.weight(std::slice::from_ref(&last)), small + parts);
    assert_eq!(documents.weight(&[entry(8, vec![])]), entry(8, vec![]).payload.len());
    documents.apply(std::slice::from_ref(&last)).unwrap();
    assert_eq!(documents.weight(&[last]), small);
}

/// An engine that reads the store during a write, after the batch has taken effect but before the
/// call returns.
struct ReadDuringWrite {
    inner: MemoryEngine,
    reader: Mutex<Option<Arc<Documents>>>,
    seen: Mutex<Vec<(usize, usize)>>,
}

impl Read for ReadDuringWrite {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        self.inner.get_with(space, key, visit)
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        self.inner.get_many(space, keys, visit)
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        self.inner.scan(space, range, direction, visit)
    }
}

impl Engine for ReadDuringWrite {
    fn snapshot(&self) -> Arc<dyn Read> {
        self.inner.snapshot()
    }

    fn write(&self, batch: &Batch, durability: Durability) -> EngineResult<()> {
        self.inner.write(batch, durability)?;
        if let Some(documents) = &*self.reader.lock() {
            let observe = |view: &ReadView| {
                // This read stands in for a client on another thread.
                let visible_rows = quire_engine::allow_remote_reads(|| rows(view));
                (view.catalog().collections().count(), visible_rows.len())
            };
            let seen = observe(&documents.view());
            assert_eq!(documents.read_latest(observe), seen);
            self.seen.lock().push(seen);
        }
        Ok(())
    }

    fn flush(&self) -> EngineResult<()> {
        self.inner.flush()
    }

    fn get_durable(&self, space: Space, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        self.inner.get_durable(space, key)
    }

    fn approximate_bytes(&self, space: Space, range: KeyRange<'_>) -> u64 {
        self.inner.approximate_bytes(space, range)
    }

    fn compact(&self, space: Space, range: KeyRange<'_>) -> EngineResult<()> {
        self.inner.compact(space, range)
    }

    fn verify_checksums(&self) -> EngineResult<()> {
        self.inner.verify_checksums()
    }

    fn stats(&self) -> EngineStats {
        self.inner.stats()
    }
}

#[test]
fn reader_sees_old_state_during_large_batch() {
    let many_bytes = vec![insert(200, doc! { "_id": 0, "text": "x".repeat(BLOCKING_BYTES_MAX) })];
    let many_rows = (0..BLOCKING_OPERATIONS_MAX).map(|id| insert(200, doc! { "_id": id as i64 }));

    for mut effects in [many_bytes, many_rows.collect()] {
        let engine = Arc::new(ReadDuringWrite {
            inner: MemoryEngine::new(KeySpace::ALL.len()),
            reader: Mutex::default(),
            seen: Mutex::default(),
        });
        let documents = Arc::new(Documents::open(Arc::clone(&engine) as _).unwrap());
        documents.apply(&[entry(1, vec![create(COLLECTION, "c", Layout::ById)])]).unwrap();
        let inserted = effects.len();
        effects.push(create(CollectionId(2), "d", Layout::ById));

        *engine.reader.lock() = Some(Arc::clone(&documents));
        documents.apply(&[entry(2, effects)]).unwrap();
        *engine.reader.lock() = None;

        assert_eq!(*engine.seen.lock(), [(1, 0)]);
        let view = documents.view();
        assert_eq!((view.catalog().collections().count(), rows(&view).len()), (2, inserted));
    }
}

#[test]
fn lookup_is_repeated_if_the_catalog_changes() {
    let documents = Documents::open(Arc::new(MemoryEngine::new(KeySpace::ALL.len()))).unwrap();
    documents.apply(&[entry(1, vec![create(COLLECTION, "c", Layout::ById)])]).unwrap();

    let concurrent = Once::new();
    let seen = documents.read_latest(|view| {
        concurrent.call_once(|| {
            let other = create(CollectionId(2), "d", Layout::ById);
            documents.apply(&[entry(2, vec![other, insert(200, doc! { "_id": 1 })])]).unwrap();
        });
        (view.catalog().collections().count(), rows(view).len())
    });

    assert_eq!(seen, (2, 1));
}
