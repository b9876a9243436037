//! Reading a backup in place.

use crate::fixture::{MemoryDestination, TestMember, key};
use quire_backup::QueryableBackup;
use quire_backup::RestoreTarget::{self, Latest, Millis};
use quire_documents::{CollectionId, Documents, Effect};
use quire_engine::Direction::{self, Backward, Forward};
use quire_engine::{Batch, DiskScheduler, Durability, Engine, KeyRange, MemoryEngine, Read, Space};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

const ROWS: Space = Space(1);

/// A single-threaded repository downloads one chunk per wait.
#[derive(Default)]
struct Downloads(AtomicUsize);

impl DiskScheduler for Downloads {
    fn wait(&self, read: &mut dyn FnMut()) {
        self.0.fetch_add(1, Relaxed);
        read();
    }
}

fn open(from: &MemoryDestination, target: RestoreTarget) -> (Arc<dyn Engine>, Arc<Downloads>) {
    let (changes, downloads) = (Arc::new(MemoryEngine::new(4)), Arc::new(Downloads::default()));
    let backup = QueryableBackup::open(from.repository(), target, changes, downloads.clone(), 4096);
    (backup.expect("a backup").engine, downloads)
}

fn backed_up(rows: usize) -> (MemoryDestination, TestMember) {
    let destination = MemoryDestination { key: key(1), ..MemoryDestination::default() };
    let member = TestMember::new(&destination, 1);
    member.insert(rows);
    member.take_base(false);
    (destination, member)
}

fn scan(from: &dyn Read, range: KeyRange<'_>, order: Direction, limit: usize) -> Vec<[Vec<u8>; 2]> {
    let mut found = Vec::new();
    from.scan(ROWS, range, order, &mut |key, value| {
        found.push([key.to_vec(), value.to_vec()]);
        if found.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })
    .expect("a scan");
    found
}

#[test]
fn state_equals_a_full_restore() {
    let (destination, member) = backed_up(200);
    let mut times = vec![member.insert(0).0, member.insert(30).0];
    member.take_base(false);
    times.push(member.insert(5).0);
    member.commit(|_| Effect::DropCollection { id: CollectionId(1) });
    times.push(destination.advance(0));
    member.run(1);
    let objects = destination.bucket.objects();
    for target in times.into_iter().map(Millis).chain([Latest]) {
        let documents = Documents::open(open(&destination, target).0).unwrap();
        assert_eq!(documents.state_hash().unwrap(), destination.restore(target).unwrap());
    }
    assert_eq!(destination.bucket.objects(), objects);
}

#[test]
fn point_reads_and_drops_download_few_chunks() {
    let (destination, member) = backed_up(1000);
    let (engine, downloads) = open(&destination, Latest);
    assert!(downloads.0.load(Relaxed) <= 2);
    let rows = scan(&*engine, KeyRange::ALL, Forward, usize::MAX);
    assert!(downloads.0.swap(0, Relaxed) > 50);
    // The scan has evicted this row's chunk.
    let [key, value] = &rows[500];
    for _ in 0..2 {
        assert_eq!(engine.get(ROWS, key).unwrap().as_ref(), Some(value));
        assert_eq!(downloads.0.load(Relaxed), 1);
    }
    member.commit(|_| Effect::DropCollection { id: CollectionId(1) });
    member.run(1);
    assert!(open(&destination, Latest).1.0.load(Relaxed) <= 4);
}

#[test]
fn random_changes_match_the_memory_engine() {
    let (destination, mut seed) = (backed_up(100).0, 1_u64);
    let mut random = |below: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % below
    };
    for _ in 0..30 {
        let (engine, model) = (open(&destination, Latest).0, MemoryEngine::new(4));
        let (rows, mut batch) = (scan(&*engine, KeyRange::ALL, Forward, usize::MAX), Batch::new());
        rows.iter().for_each(|[key, value]| batch.put(ROWS, key, value));
        model.write(&batch, Durability::Unsynced).unwrap();
        let (snapshot, key) = (engine.snapshot(), |at: usize| &rows[at % 100][0][..]);
        for _ in 0..60 {
            let (mut batch, at) = (Batch::new(), random(100));
            match random(3) {
                0 => batch.put(ROWS, key(at), &vec![7; random(3)]),
                1 => batch.delete(ROWS, key(at)),
                _ => batch.delete_range(ROWS, key(at), key(at + random(15))),
            }
            engine.write(&batch, Durability::Unsynced).unwrap();
            model.write(&batch, Durability::Unsynced).unwrap();
            let [lower, upper] = [key(random(100)), key(random(100))]
                .map(|it| [Bound::Included(it), Bound::Excluded(it), Bound::Unbounded][random(3)]);
            let (range, limit, probe) = (KeyRange { lower, upper }, random(100), key(random(100)));
            for order in [Forward, Backward] {
                assert_eq!(scan(&*engine, range, order, limit), scan(&model, range, order, limit));
            }
            assert_eq!(engine.get(ROWS, probe).unwrap(), model.get(ROWS, probe).unwrap());
        }
        assert_eq!(scan(&*snapshot, KeyRange::ALL, Forward, usize::MAX), rows);
    }
}
