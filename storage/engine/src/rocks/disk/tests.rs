//! Tests of reads that miss the block cache, on a fast and on a slow disk.

use super::{LOAD_STEP, LOAD_THREADS_MAX, SAMPLE_MICROS_MAX, SLOW_MICROS};
use crate::{
    Batch, Direction, DiskScheduler, Durability, Engine, EngineResult, KeyRange, LARGE_VALUE_BYTES,
    Overlay, Read, RocksEngine, RocksOptions, Space, TableFiles, TableRead, TableReader,
    ValueBound, cache_only, prefetch, prefetch_with_priority,
};
use quire_allocator::MemoryAccount;
use rocksdb::Cache;
use std::fs::File;
use std::io;
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const ROWS: Space = Space(0);
const KEYS: u32 = 4_000;
/// Keys this far apart are in different blocks.
const APART: usize = 40;

/// A slow disk that counts its calls. No read finishes before `together` reads have started.
#[derive(Default)]
struct SlowDisk {
    waits: AtomicUsize,
    reads: AtomicUsize,
    together: AtomicUsize,
    largest_bound: AtomicUsize,
    cache: OnceLock<Cache>,
    most_pinned_bytes: AtomicUsize,
}

impl DiskScheduler for SlowDisk {
    fn wait(&self, bound: ValueBound, read: &mut dyn FnMut()) {
        self.largest_bound.fetch_max(bound.0, SeqCst);
        self.waits.fetch_add(1, SeqCst);
        self.most_pinned_bytes
            .fetch_max(self.cache.get().map_or(0, Cache::get_pinned_usage), SeqCst);
        read();
    }

    fn before_read(&self) {
        self.reads.fetch_add(1, SeqCst);
        let started = Instant::now();
        loop {
            std::thread::sleep(Duration::from_micros(2 * SLOW_MICROS));
            if self.reads.load(SeqCst) >= self.together.load(SeqCst) {
                return;
            }
            assert!(started.elapsed() < Duration::from_secs(60), "the reads were not parallel");
        }
    }
}

fn key(number: u32) -> [u8; 8] {
    u64::from(number).to_be_bytes()
}

/// Every tenth value is empty, which must not be mistaken for a miss.
fn value(number: u32) -> Vec<u8> {
    number.to_be_bytes().repeat(if number % 10 == 5 { 0 } else { 250 })
}

/// Returns a reopened store, whose cache is empty.
fn cold_engine(disk: Option<&Arc<SlowDisk>>) -> (RocksEngine, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let mut options = RocksOptions::data(directory.path().join("data"), &["rows"]);
    let mut batch = Batch::new();
    (0..KEYS).for_each(|number| batch.put(ROWS, &key(number), &value(number)));
    RocksEngine::open(options.clone()).unwrap().write(&batch, Durability::Synced).unwrap();
    options.disk_scheduler = disk.map(|disk| disk.clone() as Arc<dyn DiskScheduler>);
    let engine = RocksEngine::open(options).unwrap();
    if disk.is_some() {
        engine.store.disk.average_micros.store(SAMPLE_MICROS_MAX, SeqCst);
        engine.store.disk.waiting.store(1, SeqCst);
    }
    (engine, directory)
}

fn check_get_many(reader: &dyn Read, numbers: impl Iterator<Item = u32>) {
    let numbers: Vec<u32> = numbers.collect();
    let keys: Vec<[u8; 8]> = numbers.iter().copied().map(key).collect();
    let keys: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
    let mut found = Vec::new();
    reader.get_many(ROWS, &keys, &mut |_, value| found.push(value.map(<[u8]>::to_vec))).unwrap();
    let expected: Vec<_> = numbers.iter().map(|n| (*n < KEYS).then(|| value(*n))).collect();
    assert!(found == expected);
}

#[test]
fn partly_cached_reads_return_all_data() {
    for disk in [None, Some(Arc::default())] {
        for direction in [Direction::Forward, Direction::Backward] {
            let (engine, _directory) = cold_engine(disk.as_ref());
            for number in (0..KEYS).step_by(300) {
                assert_eq!(engine.get(ROWS, &key(number)).unwrap(), Some(value(number)));
            }
            check_get_many(&engine, (0..KEYS + 500).step_by(75).rev());
            let mut seen = Vec::new();
            let mut visit = |key: &[u8], value: &[u8]| {
                seen.push((key.to_vec(), value.to_vec()));
                // The scan must not see this write, although it continues with a new iterator.
                let mut batch = Batch::new();
                batch.delete(ROWS, &self::key(KEYS / 2));
                engine.write(&batch, Durability::Unsynced).unwrap();
                ControlFlow::Continue(())
            };
            engine.scan(ROWS, KeyRange::ALL, direction, &mut visit).unwrap();
            if direction == Direction::Backward {
                seen.reverse();
            }
            assert!(seen.into_iter().eq((0..KEYS).map(|n| (key(n).to_vec(), value(n)))));
        }
    }
}

#[test]
fn only_misses_on_slow_disk_wait() {
    let disk = Arc::new(SlowDisk::default());
    let (engine, _directory) = cold_engine(Some(&disk));
    engine.store.disk.average_micros.store(0, SeqCst);
    engine.get(ROWS, &key(0)).unwrap();
    assert_eq!((disk.waits.load(SeqCst), disk.reads.load(SeqCst)), (0, 1));
    (1..20).for_each(|n| drop(engine.get(ROWS, &key(n * 100)).unwrap()));
    let waits = disk.waits.load(SeqCst);
    assert!(waits >= 10, "the engine must notice that the disk is slow: {waits}");
    check_get_many(&engine, (0..20).map(|n| n * 100));
    assert_eq!((disk.waits.load(SeqCst), disk.reads.load(SeqCst)), (waits, 20));
}

#[test]
fn waiting_lookup_pins_no_values() {
    let disk = Arc::new(SlowDisk::default());
    let (engine, _directory) = cold_engine(Some(&disk));
    check_get_many(&engine, (0..KEYS).step_by(2 * APART));
    let idle_bytes = engine.store.cache.get_pinned_usage();

    disk.cache.get_or_init(|| engine.store.cache.clone());
    check_get_many(&engine, (0..KEYS).step_by(APART));
    assert_eq!(disk.most_pinned_bytes.load(SeqCst), idle_bytes);
}

#[test]
fn batched_lookups_are_parallel() {
    let spread = || (0..KEYS).step_by(APART).take(16);
    let readers: [&dyn Fn(&RocksEngine); 3] = [
        &|engine| check_get_many(engine, spread()),
        &|engine| {
            let mut overlay = Overlay::over(engine.snapshot());
            let mut batch = Batch::new();
            batch.put(ROWS, b"other", b"");
            overlay.write(&batch).unwrap();
            check_get_many(&overlay, spread());
        },
        &|engine| {
            let bounds: Vec<_> = spread().map(|n| (key(n), key(n + 1))).collect();
            let ranges: Vec<_> = bounds.iter().map(|(a, b)| KeyRange::between(a, b)).collect();
            let mut count = 0;
            let mut visit = |_: &[u8], _: &[u8]| {
                count += 1;
                ControlFlow::Continue(())
            };
            let mut go_on = |_: &[u8]| ControlFlow::Continue(());
            engine.scan_ranges(ROWS, &ranges, Direction::Forward, &mut visit, &mut go_on).unwrap();
            assert_eq!(count, 16);
        },
    ];
    for read in readers {
        let disk = Arc::new(SlowDisk { together: 16.into(), ..SlowDisk::default() });
        let (engine, _directory) = cold_engine(Some(&disk));
        read(&engine);
        assert_eq!((disk.waits.load(SeqCst), disk.reads.load(SeqCst)), (1, 16));
    }
}

#[test]
fn neighbouring_keys_share_reads() {
    let disk = Arc::new(SlowDisk::default());
    let (engine, _directory) = cold_engine(Some(&disk));
    check_get_many(&engine, 0..128);
    assert!((1..=24).contains(&disk.reads.load(SeqCst)), "{:?}", disk.reads);
}

#[test]
fn long_load_ends_after_one_step_and_returns_the_rest() {
    let (engine, _directory) = cold_engine(None);
    let items: Vec<usize> = (0..1000).collect();
    let done = parking_lot::Mutex::new(Vec::new());

    let rest = engine.store.disk.in_parallel(ValueBound(0), &items, |item| {
        std::thread::sleep(LOAD_STEP);
        done.lock().push(*item);
    });

    let mut done = done.into_inner();
    done.sort_unstable();
    assert!((1..=LOAD_THREADS_MAX).contains(&done.len()), "{done:?}");
    assert_eq!([&done, rest].concat(), items);
}

#[test]
fn cold_scan_reads_ahead() {
    let disk = Arc::new(SlowDisk::default());
    let (engine, _directory) = cold_engine(Some(&disk));
    let mut visit = |_: &[u8], _: &[u8]| ControlFlow::Continue(());
    engine.scan(ROWS, KeyRange::ALL, Direction::Forward, &mut visit).unwrap();
    // The data has over 200 blocks.
    assert!((10..=20).contains(&disk.reads.load(SeqCst)), "{:?}", disk.reads);
}

#[test]
fn cache_only_read_fails_until_prefetched() {
    let disk = Arc::new(SlowDisk::default());
    let (engine, _directory) = cold_engine(Some(&disk));
    let (result, misses) = cache_only(|| engine.get(ROWS, &key(7)));
    assert!(result.is_err());
    assert_eq!((misses.len(), disk.reads.load(SeqCst)), (1, 0));
    crate::Prefetcher::load(&*engine.store, &misses);
    let (result, misses) = cache_only(|| engine.get(ROWS, &key(7)));
    assert_eq!((result.unwrap(), misses), (Some(value(7)), Vec::new()));
}

#[test]
fn priority_prefetch_does_not_queue_behind_large_reads() {
    let disk = Arc::new(SlowDisk::default());
    let (engine, _directory) = cold_engine(Some(&disk));
    let bound = ValueBound(16 << 20);

    let reads = || {
        let _bound = bound.enter();
        (0..KEYS).step_by(APART).for_each(|number| drop(engine.get(ROWS, &key(number))));
    };
    assert_ne!(cache_only(reads).1, []);
    prefetch_with_priority(&engine, reads);
    assert_eq!(cache_only(reads).1, []);
    assert_eq!(disk.largest_bound.load(SeqCst), 0);
}

#[test]
fn waits_declare_the_size_of_their_values() {
    let readers: [fn(&RocksEngine); 3] = [
        |engine| drop(engine.get(ROWS, &key(7)).unwrap()),
        |engine| check_get_many(engine, (0..KEYS).step_by(APART)),
        |engine| {
            let mut stop = |_: &[u8], _: &[u8]| ControlFlow::Break(());
            engine.scan(ROWS, KeyRange::ALL, Direction::Forward, &mut stop).unwrap();
        },
    ];

    for read in readers {
        let disk = Arc::new(SlowDisk::default());
        let (engine, _directory) = cold_engine(Some(&disk));
        let _bound = ValueBound(16 << 20).enter();
        read(&engine);
        assert_eq!(disk.largest_bound.load(SeqCst), 16 << 20);
    }
}

#[test]
fn level_0_counts_for_a_scan_unless_its_keys_are_known_to_be_short() {
    let write = |engine: &RocksEngine, key: &[u8], durability| {
        let mut batch = Batch::new();
        batch.put(ROWS, key, b"");
        engine.write(&batch, durability).unwrap();
    };
    let scan_mib = |engine: &RocksEngine| {
        let miss = || engine.store.range_miss(ROWS, KeyRange::ALL, Direction::Forward, false);
        MemoryAccount::default().enter(miss).value_bound().0 >> 20
    };

    for is_reopened in [false, true] {
        let (engine, _directory) = cold_engine(None);
        let family = engine.store.family(ROWS).unwrap();
        engine.store.db.set_options_cf(family, &[("disable_auto_compactions", "true")]).unwrap();
        (0..9).for_each(|number| write(&engine, &key(number), Durability::Synced));
        assert_eq!(scan_mib(&engine), 4);

        if is_reopened {
            engine.store.note_existing_files();
        } else {
            write(&engine, &[0; 1000], Durability::Unsynced);
        }
        assert_eq!(scan_mib(&engine), 14);
    }
}

#[test]
fn cache_only_scan_crosses_cached_tombstones() {
    let (engine, _directory) = cold_engine(Some(&Arc::default()));
    let mut batch = Batch::new();
    (KEYS..50_000).for_each(|number| batch.delete(ROWS, &key(number)));
    engine.write(&batch, Durability::Unsynced).unwrap();

    let (from, to) = (key(KEYS), key(60_000));
    let range = KeyRange::between(&from, &to);
    let scan = || engine.scan(ROWS, range, Direction::Forward, &mut |_, _| unreachable!());
    cache_only(scan).0.unwrap();
}

fn scanned_keys(
    reader: &dyn Read,
    direction: Direction,
    count: usize,
) -> EngineResult<Vec<Vec<u8>>> {
    let mut found = Vec::new();
    reader.scan(ROWS, KeyRange::between(&key(0), &key(KEYS)), direction, &mut |key, _| {
        found.push(key.to_vec());
        if found.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    found.sort();
    Ok(found)
}

/// Returns a cold store in which tombstones in the memtable hide all keys but the `live` ones.
fn cold_engine_with_only(live: &[u32]) -> (RocksEngine, TempDir) {
    let (engine, directory) = cold_engine(Some(&Arc::default()));
    let mut batch = Batch::new();
    for number in (0..KEYS).filter(|number| !live.contains(number)) {
        batch.delete(ROWS, &key(number));
    }
    engine.write(&batch, Durability::Unsynced).unwrap();
    (engine, directory)
}

#[test]
fn cold_runs_of_any_length_hide_no_key() {
    let mut live = vec![500];
    for gap in (1..70).chain([600]) {
        live.push(live.last().unwrap() + gap);
    }
    let expected = Vec::from_iter(live.iter().map(|number| key(*number)));

    for direction in [Direction::Forward, Direction::Backward] {
        let (engine, _directory) = cold_engine_with_only(&live);
        assert_eq!(scanned_keys(&engine, direction, usize::MAX).unwrap(), expected);
    }
}

#[test]
fn prefetch_crosses_a_cold_run() {
    for direction in [Direction::Forward, Direction::Backward] {
        let (engine, _directory) = cold_engine_with_only(&[KEYS / 2]);
        let first = || scanned_keys(&engine, direction, 1);
        assert!(cache_only(first).0.is_err());

        prefetch(&engine, || drop(first()));
        assert_eq!(cache_only(first).0.unwrap(), [key(KEYS / 2)]);
    }
}

/// Table files that are never local. Calls `during_download`, once it is set, in each other read.
#[derive(Clone, Default)]
struct RemoteFiles {
    during_download: Arc<OnceLock<Box<dyn Fn() + Send + Sync>>>,
    /// Whether each new file is resident.
    added: Arc<parking_lot::Mutex<Vec<bool>>>,
}

struct RemoteFile {
    files: RemoteFiles,
    content: File,
}

impl TableFiles for RemoteFiles {
    fn open(&self, path: &Path) -> io::Result<Box<dyn TableReader>> {
        Ok(Box::new(RemoteFile { files: self.clone(), content: File::open(path)? }))
    }

    fn add(&self, _: &Path, is_resident: bool) -> io::Result<()> {
        self.added.lock().push(is_resident);
        Ok(())
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn has_remote_data(&self) -> bool {
        true
    }
}

impl TableReader for RemoteFile {
    fn read(&self, offset: u64, buffer: &mut [u8], kind: TableRead) -> io::Result<usize> {
        if kind == TableRead::LocalOnly {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        if let Some(during_download) = self.files.during_download.get() {
            during_download();
        }
        self.content.read_at(buffer, offset)
    }
}

/// Returns a store with one SST and one blob file in each space, of which RocksDB has opened only a few.
fn engine_with_unopened_files(files: &RemoteFiles, spaces: &[Space]) -> (RocksEngine, TempDir) {
    const NAMES: &[&str] = &["a", "b", "c", "d", "e", "f", "g", "h"];
    let directory = tempfile::tempdir().unwrap();
    let mut options = RocksOptions::data(directory.path(), NAMES);
    options.large_value_spaces = NAMES;
    options.open_files_max = 20;
    options.page_bytes = 0;

    let mut batch = Batch::new();
    for space in spaces {
        batch.put(*space, &key(0), &[0]);
        batch.put(*space, &key(1), &vec![1; LARGE_VALUE_BYTES as usize]);
    }
    RocksEngine::open(options.clone()).unwrap().write(&batch, Durability::Synced).unwrap();

    options.table_files = Some(Arc::new(files.clone()));
    (RocksEngine::open(options).unwrap(), directory)
}

#[test]
fn output_of_flushes_and_compactions_is_marked_as_resident() {
    let directory = tempfile::tempdir().unwrap();
    let files = RemoteFiles::default();
    let mut options = RocksOptions::data(directory.path(), &["resident", "evictable"]);
    options.resident_spaces = &[Space(0)];
    options.table_files = Some(Arc::new(files.clone()));
    let engine = RocksEngine::open(options).unwrap();

    for (space, is_resident) in [(Space(0), true), (Space(1), false)] {
        for value in 0..2 {
            let mut batch = Batch::new();
            batch.put(space, &key(0), &[value]);
            engine.write(&batch, Durability::Synced).unwrap();
        }
        engine.compact(space, KeyRange::ALL).unwrap();

        let added = std::mem::take(&mut *files.added.lock());
        assert!(added.len() >= 3, "two flushes and a compaction: {added:?}");
        assert!(!added.contains(&!is_resident), "{added:?}");
    }
}

#[test]
fn cache_only_read_never_waits_for_the_download_of_another() {
    let spaces = [0, 1, 2, 3, 4, 5, 6, 7].map(Space);
    let cold_reads: [fn(&RocksEngine, Space); 3] = [
        |engine, space| assert!(engine.get(space, &key(1)).unwrap().is_some()),
        |engine, space| {
            let mut count = 0;
            let mut visit = |_: &[u8], _: &[u8]| {
                count += 1;
                ControlFlow::Continue(())
            };
            engine.scan(space, KeyRange::ALL, Direction::Forward, &mut visit).unwrap();
            assert_eq!(count, 2);
        },
        |engine, space| {
            assert!(engine.approximate_bytes(space, KeyRange::between(&key(1), &key(2))) > 0)
        },
    ];

    for cold_read in cold_reads {
        let files = RemoteFiles::default();
        let (engine, _directory) = engine_with_unopened_files(&files, &spaces);
        let engine = Arc::new(engine);

        let reader = Arc::downgrade(&engine);
        let read_on_another_thread = move || {
            let engine = reader.upgrade().unwrap();
            let (finished, has_finished) = mpsc::channel();
            thread::spawn(move || {
                drop(cache_only(|| spaces.map(|space| engine.get(space, &key(1)))));
                drop(engine);
                finished.send(()).unwrap();
            });
            has_finished.recv_timeout(Duration::from_secs(60)).expect("the read waits for a lock");
        };
        files.during_download.get_or_init(|| Box::new(read_on_another_thread));

        for space in spaces {
            cold_read(&engine, space);
        }
    }
}
