//! Scan cache tests, including comparison with an uncached engine.

use super::cached_scan::GapReader;
use super::lookup::{LOOKUPS_PER_PAGE, LOOKUPS_PER_WRITE, QUIET_LOOKUPS};
use super::*;
use crate::conformance::model::{Change, batch_of};
use crate::rocks::{RocksEngine, RocksOptions, Store};
use crate::{Direction, Durability, Engine, EngineError, MemoryEngine, Read};
use proptest::collection::vec;
use proptest::prelude::*;
use std::ops::{Bound, ControlFlow, Range};
use std::sync::atomic::AtomicBool;
use tempfile::TempDir;

const SPACES: &[&str] = &["rows", "index"];
const ROWS: Space = Space(0);
const INDEX: Space = Space(1);
/// Collection ids for the tests. The first two map to the same cache shard.
const IDS: [u32; 3] = [5, 5 + AREAS as u32, 6];

type Entries = Vec<(Vec<u8>, Vec<u8>)>;

fn engine(directory: &TempDir, page_bytes: usize) -> RocksEngine {
    let options = RocksOptions::data(directory.path().join("data"), SPACES);
    let memory = RocksOptions { cache_bytes: 4 << 20, memtable_bytes: 1 << 20, ..options };
    RocksEngine::open(RocksOptions { page_bytes, ..memory }).unwrap()
}

fn key(id: u32, rest: &[u8]) -> Vec<u8> {
    [&id.to_be_bytes(), rest].concat()
}

fn put_rows(engine: &dyn Engine, rows: Range<u32>) {
    let mut batch = Batch::new();
    for row in rows {
        batch.put(ROWS, &key(IDS[0], &row.to_be_bytes()), &[row as u8; 100]);
    }
    engine.write(&batch, Durability::Unsynced).unwrap();
}

fn scanned(
    reader: &dyn Read,
    space: Space,
    range: KeyRange<'_>,
    direction: Direction,
    limit: usize,
) -> Entries {
    let mut entries = Entries::new();
    let mut keep = |key: &[u8], value: &[u8]| {
        entries.push((key.to_vec(), value.to_vec()));
        if entries.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    reader.scan(space, range, direction, &mut keep).unwrap();
    entries
}

fn looked_up(reader: &dyn Read, space: Space, keys: &[Vec<u8>]) -> Vec<Option<Vec<u8>>> {
    let (keys, mut values): (Vec<&[u8]>, _) =
        (keys.iter().map(Vec::as_slice).collect(), Vec::new());
    let mut keep = |position: usize, value: Option<&[u8]>| {
        assert_eq!(position, values.len());
        values.push(value.map(<[u8]>::to_vec));
    };
    reader.get_many(space, &keys, &mut keep).unwrap();
    values
}

fn scan_all(engine: &RocksEngine) -> usize {
    let (from, to) = (key(IDS[0], &[]), key(IDS[0] + 1, &[]));
    let range = KeyRange::between(&from, &to);
    scanned(&*engine.snapshot(), ROWS, range, Direction::Forward, usize::MAX).len()
}

fn found_in_pages(engine: &RocksEngine, direction: Direction) -> (usize, bool) {
    let (from, to) = (key(IDS[0], &[]), key(IDS[0] + 1, &[]));
    let mut found = 0;
    let now = engine.store.db.latest_sequence_number();
    let walk = engine.store.pages.walk(ROWS, KeyRange::between(&from, &to), now).unwrap();
    let mut count = |_: &[u8], _: &[u8]| {
        found += 1;
        ControlFlow::Continue(())
    };
    let fail: &GapReader<'_> = &|_, _| Err(EngineError::Io("asked".to_owned()));
    let is_whole = walk.run(direction, &mut count, fail).is_ok();
    (found, is_whole)
}

fn found_around_gap(engine: &RocksEngine) -> usize {
    let before = found_in_pages(engine, Direction::Forward);
    let after = found_in_pages(engine, Direction::Backward);
    assert!(!before.1 && !after.1, "expected a gap between cached pages");
    before.0 + after.0
}

#[test]
fn repeated_scan_is_served_from_cache() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(&directory, 4 << 10);
    put_rows(&engine, 0..1000);
    assert_eq!(found_in_pages(&engine, Direction::Forward), (0, false));
    assert_eq!(scan_all(&engine), 1000);
    assert_eq!(found_in_pages(&engine, Direction::Forward), (1000, true));
    assert_eq!(found_in_pages(&engine, Direction::Backward), (1000, true));
}

#[test]
fn lookups_create_pages_only_if_they_outnumber_writes() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(&directory, 4096);
    put_rows(&engine, 0..1000);
    let rows: Vec<u32> = (0..1100).map(|row| row * 37 % 1100).collect();
    let keys: Vec<_> = rows.iter().map(|row| key(IDS[0], &row.to_be_bytes())).collect();
    let expected: Vec<_> =
        rows.iter().map(|row| (*row < 1000).then(|| vec![*row as u8; 100])).collect();
    let look_up_between = |writes: usize| {
        for _ in 0..50 {
            (0..writes).for_each(|_| put_rows(&engine, 0..1));
            assert_eq!(looked_up(&*engine.snapshot(), ROWS, &keys), expected);
        }
    };
    look_up_between(keys.len() / LOOKUPS_PER_WRITE + 1);
    assert_eq!(engine.store.pages.bytes(), 0);
    look_up_between(1);
    assert!(engine.store.pages.bytes() > 50_000);
    for _ in 0..2000 {
        assert_eq!(looked_up(&*engine.snapshot(), ROWS, &keys), expected);
    }
    assert_eq!(found_in_pages(&engine, Direction::Forward), (1000, true));
}

#[test]
fn keys_with_equal_heads_are_distinguished() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(&directory, 4096);
    let late = |first: u8, last: u8| key(IDS[0], &[first, 0, 0, 0, 0, 0, last]);
    let keys: Vec<_> = (0..4).flat_map(|first| (0..9).map(move |last| late(first, last))).collect();
    let mut batch = Batch::new();
    keys.iter().step_by(2).for_each(|key| batch.put(ROWS, key, key));
    engine.write(&batch, Durability::Unsynced).unwrap();
    let stored = looked_up(&*engine.snapshot(), ROWS, &keys);
    scan_all(&engine);
    assert_eq!(found_in_pages(&engine, Direction::Forward), (18, true));
    assert_eq!(looked_up(&*engine.snapshot(), ROWS, &keys), stored);
}

#[test]
fn write_invalidates_only_its_page() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(&directory, 4 << 10);
    put_rows(&engine, 0..1000);
    scan_all(&engine);
    put_rows(&engine, 500..501);
    assert!((950..1000).contains(&found_around_gap(&engine)));
    scan_all(&engine);
    assert_eq!(found_in_pages(&engine, Direction::Forward), (1000, true));
}

#[test]
fn concurrent_scan_caches_unmodified_ranges() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(&directory, 4 << 10);
    put_rows(&engine, 0..1000);
    let (from, to) = (key(IDS[0], &[]), key(IDS[0] + 1, &[]));
    let scan = |reader: &dyn Read, limit| {
        scanned(reader, ROWS, KeyRange::between(&from, &to), Direction::Forward, limit).len()
    };
    // Create one page first: written keys are recorded only in cache shards that have pages.
    scan(&*engine.snapshot(), 1);
    let snapshot = engine.snapshot();
    put_rows(&engine, 500..501);
    assert_eq!(scan(&*snapshot, usize::MAX), 1000);
    assert!((900..1000).contains(&found_around_gap(&engine)));
}

#[test]
fn resumed_scans_do_not_fragment_pages() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(&directory, 4 << 10);
    put_rows(&engine, 0..1000);
    let (mut from, to) = (Bound::Included(key(IDS[0], &[])), key(IDS[0] + 1, &[]));
    let snapshot = engine.snapshot();
    loop {
        let lower = from.as_ref().map(Vec::as_slice);
        let range = KeyRange { lower, upper: Bound::Excluded(to.as_slice()) };
        let slice = scanned(&*snapshot, ROWS, range, Direction::Forward, 3);
        let Some((last, _)) = slice.last() else { break };
        from = Bound::Excluded(last.clone());
    }
    assert_eq!(found_in_pages(&engine, Direction::Forward), (1000, true));
    let pages = engine.store.pages.queue.lock().iter().filter(|one| one.strong_count() > 0).count();
    assert!(pages < 100, "{pages} pages of 4 KiB for 110 KB");
}

#[test]
fn cache_respects_budget_and_releases_memory() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(&directory, 4 << 10);
    put_rows(&engine, 0..10_000);
    for _ in 0..20 {
        assert_eq!(scan_all(&engine), 10_000);
    }
    let taken = engine.store.pages.bytes();
    let limit = engine.store.options.cache_capacity() / 4 + (8 << 10);
    assert!(taken > 0 && taken <= limit, "{taken} of {limit} bytes");
    let mut batch = Batch::new();
    batch.delete_range(ROWS, &key(IDS[0], &[]), &key(IDS[0] + 1, &[]));
    engine.write(&batch, Durability::Unsynced).unwrap();
    assert_eq!((engine.store.pages.bytes(), scan_all(&engine)), (0, 0));
}

#[test]
fn lookup_pages_respect_budget() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(&directory, 16 << 10);
    put_rows(&engine, 0..20_000);
    let keys: Vec<_> = (0..20_000_u32).map(|row| key(IDS[0], &row.to_be_bytes())).collect();
    for _ in 0..5 {
        assert!(looked_up(&*engine.snapshot(), ROWS, &keys).iter().all(Option::is_some));
    }
    let taken = engine.store.pages.bytes();
    let limit = engine.store.options.cache_capacity() / 4 + (32 << 10);
    assert!(taken > 0 && taken <= limit, "{taken} of {limit} bytes");
}

#[test]
fn in_progress_write_blocks_caching() {
    let mut batch = Batch::new();
    batch.put(ROWS, &key(IDS[0], &500_u32.to_be_bytes()), &[]);
    for had_pages in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let engine = engine(&directory, 4 << 10);
        put_rows(&engine, 0..1000);
        if had_pages {
            scan_all(&engine);
        }
        engine.store.pages.begin_write(&batch);
        assert_eq!(scan_all(&engine), 1000);
        if had_pages {
            assert!((950..1000).contains(&found_around_gap(&engine)));
        } else {
            assert_eq!(engine.store.pages.bytes(), 0);
        }
    }
}

/// Failed writes must not stop the scan cache from working. They are common when the disk is full,
/// since the same write is retried many times.
#[test]
fn failed_writes_do_not_block_caching() {
    let mut batch = Batch::new();
    batch.put(ROWS, &key(IDS[0], &500_u32.to_be_bytes()), &[]);
    for had_pages in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let mut engine = engine(&directory, 4 << 10);
        put_rows(&engine, 0..1000);
        if had_pages {
            scan_all(&engine);
        }
        // Force failures: RocksDB rejects a synced write when the WAL is disabled.
        Arc::get_mut(&mut engine.store).unwrap().unsynced_writes.set_sync(true);
        for _ in 0..200 {
            engine.write(&batch, Durability::Unsynced).unwrap_err();
        }
        Arc::get_mut(&mut engine.store).unwrap().unsynced_writes.set_sync(false);
        assert_eq!(scan_all(&engine), 1000);
        assert_eq!(found_in_pages(&engine, Direction::Forward), (1000, true));
    }
}

#[test]
fn read_error_is_not_cached_as_empty() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(&directory, 4 << 10);
    assert_eq!(found_in_pages(&engine, Direction::Forward), (0, false));
    assert_eq!(engine.store.pages.bytes(), 0);
}

#[derive(Clone, Debug)]
struct Scan {
    snapshot: usize,
    space: Space,
    range: (Bound<Vec<u8>>, Bound<Vec<u8>>),
    direction: Direction,
    limit: usize,
}

#[derive(Clone, Debug)]
enum Step {
    Write(Vec<(Space, Change)>),
    Snapshot,
    Scan(Scan),
    ScanId(Space, u32),
    /// Looks up keys in the n-th newest snapshot, often enough to create cache pages.
    LookUp(usize, Space, Vec<Vec<u8>>),
}

fn any_key() -> impl Strategy<Value = Vec<u8>> {
    let rest = vec(prop_oneof![Just(0_u8), Just(1), Just(0x80), Just(0xff)], 0..3);
    prop_oneof![
        12 => (any_id(), rest).prop_map(|(id, rest)| key(id, &rest)),
        1 => vec(prop_oneof![Just(0_u8), Just(5), Just(6), Just(0xff)], 0..6),
    ]
}

fn any_id() -> impl Strategy<Value = u32> {
    (0..IDS.len()).prop_map(|position| IDS[position])
}

fn any_space() -> impl Strategy<Value = Space> {
    prop_oneof![3 => Just(ROWS), 1 => Just(INDEX)]
}

fn any_change() -> impl Strategy<Value = Change> {
    prop_oneof![
        6 => (any_key(), vec(any::<u8>(), 0..40)).prop_map(|(key, value)| Change::Put(key, value)),
        2 => any_key().prop_map(Change::Delete),
        1 => (any_key(), any_key()).prop_map(|(from, to)| Change::DeleteRange(from, to)),
    ]
}

fn any_bound() -> impl Strategy<Value = Bound<Vec<u8>>> {
    prop_oneof![
        8 => any_key().prop_map(Bound::Included),
        8 => any_key().prop_map(Bound::Excluded),
        1 => Just(Bound::Unbounded),
    ]
}

fn any_scan() -> impl Strategy<Value = Scan> {
    let limit = prop_oneof![1_usize..6, Just(usize::MAX)];
    let direction = prop_oneof![2 => Just(Direction::Forward), 1 => Just(Direction::Backward)];
    (0_usize..4, any_space(), (any_bound(), any_bound()), direction, limit).prop_map(
        |(snapshot, space, range, direction, limit)| Scan {
            snapshot,
            space,
            range,
            direction,
            limit,
        },
    )
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => vec((any_space(), any_change()), 1..5).prop_map(Step::Write),
        3 => Just(Step::Snapshot),
        6 => any_scan().prop_map(Step::Scan),
        4 => (any_space(), any_id()).prop_map(|(space, id)| Step::ScanId(space, id)),
        4 => (0_usize..3, any_space(), vec(any_key(), 1..8))
            .prop_map(|(snapshot, space, keys)| Step::LookUp(snapshot, space, keys)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..Default::default() })]

    #[test]
    fn cached_reads_match_uncached_engine(
        steps in vec(any_step(), 1..60), page_bytes in 40_usize..300,
    ) {
        let directory = tempfile::tempdir().unwrap();
        let (paged, plain) = (engine(&directory, page_bytes), MemoryEngine::new(SPACES.len()));
        let mut snapshots = vec![(paged.snapshot(), plain.snapshot())];
        for step in &steps {
            match step {
                Step::Write(changes) => {
                    let batch = batch_of(changes);
                    paged.write(&batch, Durability::Unsynced).unwrap();
                    plain.write(&batch, Durability::Unsynced).unwrap();
                }
                Step::Snapshot => snapshots.push((paged.snapshot(), plain.snapshot())),
                Step::Scan(scan) => {
                    let newest = snapshots.len() - 1;
                    let (paged, plain) = &snapshots[newest.saturating_sub(scan.snapshot)];
                    let lower = scan.range.0.as_ref().map(Vec::as_slice);
                    let range = KeyRange { lower, upper: scan.range.1.as_ref().map(Vec::as_slice) };
                    let show = |reader: &dyn Read| {
                        scanned(reader, scan.space, range, scan.direction, scan.limit)
                    };
                    prop_assert_eq!(show(&**paged), show(&**plain));
                }
                Step::LookUp(snapshot, space, keys) => {
                    let (paged, plain) = &snapshots[(snapshots.len() - 1).saturating_sub(*snapshot)];
                    let expected = looked_up(&**plain, *space, keys);
                    for _ in 0..QUIET_LOOKUPS / LOOKUPS_PER_PAGE + 3 {
                        let often: Vec<_> = keys.iter().cycle().take(LOOKUPS_PER_PAGE).cloned().collect();
                        prop_assert_eq!(&looked_up(&**paged, *space, &often)[..keys.len()], &expected);
                    }
                }
                Step::ScanId(space, id) => {
                    let (paged, plain) = (paged.snapshot(), plain.snapshot());
                    let (from, to) = (key(*id, &[]), key(*id + 1, &[]));
                    let show = |reader: &dyn Read| {
                        let range = KeyRange::between(&from, &to);
                        scanned(reader, *space, range, Direction::Forward, usize::MAX)
                    };
                    prop_assert_eq!(show(&*paged), show(&*plain));
                    prop_assert_eq!(show(&*paged), show(&*plain));
                }
            }
        }
    }
}

/// The total number of steps: two writes of three steps each.
const STEPS: usize = 6;
const POSITIONS: usize = STEPS + 1;

/// Executes the steps of `Store::write` for two writes in a chosen interleaving.
struct SteppedWrites<'e> {
    store: &'e Store,
    writes: [(Batch, ScanCacheWrite, usize); 2],
    /// The interleaving of the two writes: bit `n` selects which write advances at step `n`.
    order: u32,
    done: usize,
}

impl SteppedWrites<'_> {
    fn advance_to(&mut self, position: usize) {
        while self.done < position {
            let writer = (self.order >> self.done) & 1;
            let (batch, paged, steps) = &mut self.writes[writer as usize];
            match *steps {
                0 => *paged = self.store.pages.begin_write(batch),
                1 => {
                    let translated = self.store.translate(batch).unwrap();
                    self.store.db.write_opt(translated, &self.store.unsynced_writes).unwrap();
                }
                _ => self.store.pages.end_write(paged, self.store.db.latest_sequence_number()),
            }
            *steps += 1;
            self.done += 1;
        }
    }
}

fn rows_with(value: u32, id: u32, rows: &[u32]) -> Batch {
    let mut batch = Batch::new();
    for row in rows {
        batch.put(ROWS, &key(id, &row.to_be_bytes()), &value.to_be_bytes());
    }
    batch
}

/// Compares a cached scan with an unbounded scan, which always bypasses the cache.
fn check_against_store(reader: &dyn Read) {
    let (from, to) = (key(IDS[0], &[]), key(IDS[0] + 1, &[]));
    let scan = |range| scanned(reader, ROWS, range, Direction::Forward, usize::MAX);
    let mut stored = scan(KeyRange::ALL);
    stored.retain(|(key, _)| key.starts_with(&from));
    assert_eq!(scan(KeyRange::between(&from, &to)), stored);
}

/// Runs a scan interleaved with writes. The array gives the number of write steps completed before
/// each scan phase: taking the snapshot, looking for cached pages, and caching a page.
fn scan_during_writes(
    engine: &RocksEngine,
    mut writes: SteppedWrites<'_>,
    [taken, looks, ends]: [usize; 3],
) {
    let (from, to) = (key(IDS[0], &[]), key(IDS[0] + 1, &[]));
    writes.advance_to(taken);
    let snapshot = engine.snapshot();
    writes.advance_to(looks);
    let mut go_on = |_: &[u8], _: &[u8]| {
        writes.advance_to(ends);
        ControlFlow::Continue(())
    };
    let range = KeyRange::between(&from, &to);
    snapshot.scan(ROWS, range, Direction::Forward, &mut go_on).unwrap();
    for position in ends..=STEPS {
        writes.advance_to(position);
        check_against_store(&*engine.snapshot());
        check_against_store(&*snapshot);
    }
}

#[test]
fn no_interleaving_leaves_stale_page() {
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(&directory, 4 << 10);
    let mut value = 0;
    for order in (0_u32..1 << STEPS).filter(|order| order.count_ones() == 3) {
        for position in 0..POSITIONS.pow(3) {
            let positions = [
                position / POSITIONS / POSITIONS,
                position / POSITIONS % POSITIONS,
                position % POSITIONS,
            ];
            if !positions.is_sorted() {
                continue;
            }
            // A cache shard tracks writes only if it holds a page, so test with and without one.
            for has_page in [false, true] {
                value += 1;
                for id in [IDS[0], IDS[1]] {
                    let before = rows_with(value, id, &[1, 2, 3]);
                    engine.write(&before, Durability::Unsynced).unwrap();
                }
                if has_page {
                    let (from, to) = (key(IDS[1], &[]), key(IDS[1] + 1, &[]));
                    let range = KeyRange::between(&from, &to);
                    scanned(&*engine.snapshot(), ROWS, range, Direction::Forward, usize::MAX);
                }
                value += 1;
                let write = |row| (rows_with(value, IDS[0], &[row]), ScanCacheWrite::default(), 0);
                let writes = [write(1), write(3)];
                let writes = SteppedWrites { store: &engine.store, writes, order, done: 0 };
                scan_during_writes(&engine, writes, positions);
            }
        }
    }
    assert!(engine.store.pages.bytes() > 0);
}

/// Each write sets two rows with distant keys to the same new value. A reader has hit a stale
/// cached page if it sees an old value, or if the two rows differ.
#[test]
fn concurrent_readers_see_no_stale_or_torn_state() {
    const ROWS_OF_EACH: u32 = 32;
    const WRITERS: u32 = 2;
    const WRITES: u64 = 2000;
    let directory = tempfile::tempdir().unwrap();
    let engine = engine(&directory, 256);
    let (scans, writers_left) = (AtomicU64::new(0), AtomicUsize::new(WRITERS as usize));
    let written: Vec<AtomicU64> = (0..WRITERS * ROWS_OF_EACH).map(|_| AtomicU64::new(0)).collect();
    let failed = AtomicBool::new(false);
    let row = |half: u8, number: u32| key(IDS[0], &[&[half][..], &number.to_be_bytes()].concat());
    let write = |writer: u32| {
        for number in 1..=WRITES {
            let position = writer * ROWS_OF_EACH + (number as u32).wrapping_mul(7) % ROWS_OF_EACH;
            let mut batch = Batch::new();
            for half in [0, 1] {
                batch.put(ROWS, &row(half, position), &number.to_be_bytes());
            }
            engine.write(&batch, Durability::Unsynced).unwrap();
            written[position as usize].store(number, Ordering::SeqCst);
            // Periodically pause for a full scan, so that pages get created.
            let seen = scans.load(Ordering::SeqCst);
            while number.is_multiple_of(8)
                && scans.load(Ordering::SeqCst) < seen + 2
                && !failed.load(Ordering::SeqCst)
            {
                std::thread::yield_now();
            }
        }
        writers_left.fetch_sub(1, Ordering::SeqCst);
    };
    let read = || {
        let (from, to) = (key(IDS[0], &[]), key(IDS[0] + 1, &[]));
        while writers_left.load(Ordering::SeqCst) > 0 {
            let least: Vec<u64> = written.iter().map(|one| one.load(Ordering::SeqCst)).collect();
            let snapshot = engine.snapshot();
            let mut halves = [vec![0; written.len()], vec![0; written.len()]];
            let range = KeyRange::between(&from, &to);
            for (key, value) in scanned(&*snapshot, ROWS, range, Direction::Forward, usize::MAX) {
                let position = u32::from_be_bytes(key[5..].try_into().unwrap());
                let number = u64::from_be_bytes(value.try_into().unwrap());
                halves[usize::from(key[4])][position as usize] = number;
            }
            let is_sound =
                halves[0] == halves[1] && halves[0].iter().zip(&least).all(|(seen, is)| seen >= is);
            // Signal the writers before panicking, or they would wait forever for the next scan.
            failed.fetch_or(!is_sound, Ordering::SeqCst);
            assert!(is_sound, "{halves:?}, at least {least:?}");
            scans.fetch_add(1, Ordering::SeqCst);
        }
    };
    std::thread::scope(|threads| {
        for writer in 0..WRITERS {
            threads.spawn(move || write(writer));
        }
        for _ in 0..2 {
            threads.spawn(read);
        }
    });
    scan_all(&engine);
    assert!(engine.store.pages.bytes() > 0);
}
