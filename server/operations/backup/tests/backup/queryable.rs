//! Tests of queryable backups, which read a backup in place without restoring it.

use crate::fixture::{COLLECTION, MemoryDestination, TestMember};
use quire_backup::QueryableBackup;
use quire_backup::RestoreTarget::{self, Latest, Millis};
use quire_documents::{Documents, Effect};
use quire_engine::Direction::{self, Backward, Forward};
use quire_engine::{
    Batch, DiskScheduler, Durability, Engine, KeyRange, MemoryEngine, Read, Space, ValueBound,
};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

const ROWS: Space = Space(1);
const CACHE_BYTES: usize = 4096;

/// A disk scheduler that counts blocking reads. Without parallel transfers, each such read
/// downloads exactly one chunk.
#[derive(Default)]
struct DownloadCounter {
    count: AtomicUsize,
}

impl DiskScheduler for DownloadCounter {
    fn wait(&self, _bound: ValueBound, read: &mut dyn FnMut()) {
        self.count.fetch_add(1, Relaxed);
        read();
    }
}

struct OpenBackup {
    engine: Arc<dyn Engine>,
    counter: Arc<DownloadCounter>,
}

impl OpenBackup {
    fn downloads(&self) -> usize {
        self.counter.count.load(Relaxed)
    }
}

fn open(destination: &MemoryDestination, target: RestoreTarget) -> OpenBackup {
    let repository = destination.repository();
    let changes = Arc::new(MemoryEngine::new(4));
    let counter = Arc::new(DownloadCounter::default());

    let backup = QueryableBackup::open(repository, target, changes, counter.clone(), CACHE_BYTES);
    OpenBackup { engine: backup.expect("a backup").engine, counter }
}

/// Starts a member, inserts `rows` documents, and takes a base backup of them.
fn back_up(destination: &MemoryDestination, rows: usize) -> TestMember {
    let member = TestMember::new(destination, 1);
    member.insert(rows);
    member.take_base();
    member
}

#[derive(Debug, PartialEq)]
struct Row {
    key: Vec<u8>,
    value: Vec<u8>,
}

fn scan(store: &dyn Read, range: KeyRange<'_>, order: Direction, limit: usize) -> Vec<Row> {
    let mut rows = Vec::new();
    let outcome = store.scan(ROWS, range, order, &mut |key, value| {
        rows.push(Row { key: key.to_vec(), value: value.to_vec() });
        if rows.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    outcome.expect("a scan");
    rows
}

fn all_rows(store: &dyn Read) -> Vec<Row> {
    scan(store, KeyRange::ALL, Forward, usize::MAX)
}

#[test]
fn state_equals_a_full_restore() {
    let destination = MemoryDestination::encrypted();
    let member = back_up(&destination, 200);
    let at_first_base = destination.now();
    let between_bases = member.insert(30).millis;
    member.take_base();
    let after_second_base = member.insert(5).millis;
    member.commit(|_| Effect::DropCollection { id: COLLECTION });
    let after_drop = destination.now();
    member.run(1);

    let objects = destination.bucket.objects();
    let times = [at_first_base, between_bases, after_second_base, after_drop];
    for target in times.into_iter().map(Millis).chain([Latest]) {
        let documents = Documents::open(open(&destination, target).engine).unwrap();
        assert_eq!(documents.state_hash().unwrap(), destination.restore(target).unwrap());
    }
    assert_eq!(destination.bucket.objects(), objects);
}

#[test]
fn point_reads_and_drops_download_few_chunks() {
    let destination = MemoryDestination::encrypted();
    let member = back_up(&destination, 1000);
    let backup = open(&destination, Latest);
    assert!(backup.downloads() <= 2);

    let rows = all_rows(&*backup.engine);
    let after_scan = backup.downloads();
    assert!(after_scan > 50);

    // The full scan has evicted the middle row's chunk. Reading that row twice downloads it once.
    let Row { key, value } = &rows[500];
    for _ in 0..2 {
        assert_eq!(backup.engine.get(ROWS, key).unwrap().as_ref(), Some(value));
        assert_eq!(backup.downloads(), after_scan + 1);
    }

    // Replaying the drop of a collection does not download the collection's documents.
    member.commit(|_| Effect::DropCollection { id: COLLECTION });
    member.run(1);
    assert!(open(&destination, Latest).downloads() <= 4);
}

/// A linear congruential generator of reproducible test inputs.
struct Random {
    state: u64,
}

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.state >> 33) as usize % limit
    }

    fn key<'a>(&mut self, rows: &'a [Row]) -> &'a [u8] {
        &rows[self.below(rows.len())].key
    }

    fn range<'a>(&mut self, rows: &'a [Row]) -> KeyRange<'a> {
        let lower = self.key(rows);
        let upper = self.key(rows);
        KeyRange { lower: self.bound(lower), upper: self.bound(upper) }
    }

    fn bound<'a>(&mut self, key: &'a [u8]) -> Bound<&'a [u8]> {
        [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][self.below(3)]
    }

    /// Returns a batch with one random put, delete or range delete on the keys of `rows`.
    fn change(&mut self, rows: &[Row]) -> Batch {
        let position = self.below(rows.len());
        let key = &rows[position].key;

        let mut batch = Batch::new();
        match self.below(3) {
            0 => batch.put(ROWS, key, &vec![7; self.below(3)]),
            1 => batch.delete(ROWS, key),
            _ => {
                let end = (position + self.below(15)) % rows.len();
                batch.delete_range(ROWS, key, &rows[end].key);
            }
        }
        batch
    }
}

fn memory_engine_with(rows: &[Row]) -> MemoryEngine {
    let mut batch = Batch::new();
    for row in rows {
        batch.put(ROWS, &row.key, &row.value);
    }

    let engine = MemoryEngine::new(4);
    engine.write(&batch, Durability::Unsynced).expect("a write");
    engine
}

#[test]
fn random_changes_match_the_memory_engine() {
    let destination = MemoryDestination::encrypted();
    back_up(&destination, 100);
    let mut random = Random { state: 1 };

    for _ in 0..30 {
        let engine = open(&destination, Latest).engine;
        let rows = all_rows(&*engine);
        assert_eq!(rows.len(), 100);
        let model = memory_engine_with(&rows);
        let snapshot = engine.snapshot();

        for _ in 0..60 {
            let change = random.change(&rows);
            engine.write(&change, Durability::Unsynced).unwrap();
            model.write(&change, Durability::Unsynced).unwrap();

            let range = random.range(&rows);
            let limit = random.below(rows.len());
            for order in [Forward, Backward] {
                assert_eq!(scan(&*engine, range, order, limit), scan(&model, range, order, limit));
            }

            let key = random.key(&rows);
            assert_eq!(engine.get(ROWS, key).unwrap(), model.get(ROWS, key).unwrap());
        }

        // A snapshot from before the changes still returns the original rows.
        assert_eq!(all_rows(&*snapshot), rows);
    }
}
