//! Tests of RocksDB-specific behaviour: durability, files and errors.

use super::*;
use crate::Direction;
use crate::conformance::put;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const SPACES: &[&str] = &["rows", "marks"];
const ROWS: Space = Space(0);
const MARKS: Space = Space(1);

fn small(options: RocksOptions) -> RocksOptions {
    RocksOptions { cache_bytes: 1 << 20, memtable_bytes: 1 << 20, ..options }
}

fn data(directory: &TempDir) -> RocksOptions {
    small(RocksOptions::data(directory.path().join("data"), SPACES))
}

fn large_engine(directory: &TempDir) -> RocksEngine {
    let options = data(directory);
    let options = RocksOptions { memtable_bytes: 8 << 20, cache_bytes: 64 << 20, ..options };
    RocksEngine::open(options).unwrap()
}

/// Writes 2 MB, overwriting the same keys on each call.
fn put_two_megabytes(engine: &RocksEngine, byte: u8) {
    let mut batch = Batch::new();
    for number in 0_u32..2048 {
        batch.put(ROWS, &number.to_be_bytes(), &[byte; 1024]);
    }
    engine.write(&batch, Durability::Unsynced).unwrap();
}

fn failure(options: RocksOptions) -> EngineError {
    RocksEngine::open(options).map(|_| ()).unwrap_err()
}

fn tables(options: &RocksOptions) -> Vec<PathBuf> {
    let files = std::fs::read_dir(&options.path).unwrap().map(|file| file.unwrap().path());
    files.filter(|path| path.extension().is_some_and(|kind| kind == "sst")).collect()
}

fn name(path: &Path) -> &str {
    path.file_name().unwrap().to_str().unwrap()
}

fn with_one_table(directory: &TempDir) -> (RocksOptions, PathBuf) {
    let options = data(directory);
    let engine = RocksEngine::open(options.clone()).unwrap();
    let mut batch = Batch::new();
    for number in 0..5000_u32 {
        batch.put(ROWS, &number.to_be_bytes(), &number.wrapping_mul(2_654_435_761).to_be_bytes());
    }
    engine.write(&batch, Durability::Unsynced).unwrap();
    engine.flush().unwrap();
    drop(engine);
    let tables = tables(&options);
    assert_eq!(tables.len(), 1);
    (options, tables[0].clone())
}

#[test]
fn without_wal_only_flush_is_durable() {
    let directory = tempfile::tempdir().unwrap();
    let engine = RocksEngine::open(data(&directory)).unwrap();
    put(&engine, ROWS, b"key", b"1", Durability::Unsynced);
    assert_eq!(engine.get_durable(ROWS, b"key").unwrap(), None);
    engine.flush().unwrap();
    put(&engine, ROWS, b"key", b"2", Durability::Unsynced);
    assert_eq!(engine.get_durable(ROWS, b"key").unwrap(), Some(b"1".to_vec()));
    assert_eq!(engine.get(ROWS, b"key").unwrap(), Some(b"2".to_vec()));
}

#[test]
fn automatic_flush_is_atomic_across_spaces() {
    let directory = tempfile::tempdir().unwrap();
    let engine = RocksEngine::open(data(&directory)).unwrap();
    for number in 0..20_000_u32 {
        let mut batch = Batch::new();
        batch.put(ROWS, &number.to_be_bytes(), &[number as u8; 500]);
        batch.put(MARKS, b"reached", &number.to_be_bytes());
        engine.write(&batch, Durability::Unsynced).unwrap();
    }
    let durable =
        engine.get_durable(MARKS, b"reached").unwrap().expect("expected an automatic flush");
    let reached = u32::from_be_bytes(durable.try_into().unwrap());
    assert!(reached < 19_999, "the last writes must still be unflushed");
    let row = |number: u32| engine.get_durable(ROWS, &number.to_be_bytes()).unwrap();
    assert!(row(reached).is_some(), "row {reached} must be flushed together with its marker");
}

#[test]
fn range_tombstones_trigger_flush() {
    let directory = tempfile::tempdir().unwrap();
    let engine = large_engine(&directory);
    for number in 0..3000_u32 {
        let mut batch = Batch::new();
        batch.delete_range(ROWS, &number.to_be_bytes(), &(number + 1).to_be_bytes());
        batch.put(MARKS, b"reached", &number.to_be_bytes());
        engine.write(&batch, Durability::Unsynced).unwrap();
    }
    // The flush runs in the background, so poll for it.
    let deadline = Instant::now() + Duration::from_secs(60);
    while engine.get_durable(MARKS, b"reached").unwrap().is_none() {
        assert!(
            Instant::now() < deadline,
            "thousands of range tombstones are still in the memtable"
        );
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn run_of_tombstones_triggers_compaction() {
    let directory = tempfile::tempdir().unwrap();
    let engine = large_engine(&directory);
    let (mut puts, mut deletes) = (Batch::new(), Batch::new());
    for number in 0..10_000_u32 {
        puts.put(ROWS, &number.to_be_bytes(), &[]);
        deletes.delete(ROWS, &number.to_be_bytes());
    }
    engine.write(&puts, Durability::Synced).unwrap();
    engine.write(&deletes, Durability::Synced).unwrap();
    let deadline = Instant::now() + Duration::from_secs(60);
    while engine.stats().disk_bytes > 0 {
        assert!(Instant::now() < deadline, "the tombstones were not compacted");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn small_memtable_budget_avoids_early_flush() {
    const MANY: &[&str] = &["a", "b", "c", "d", "e", "f", "g"];
    let directory = tempfile::tempdir().unwrap();
    let engine = RocksEngine::open(RocksOptions { spaces: MANY, ..data(&directory) }).unwrap();
    for number in 0..50_u32 {
        let mut batch = Batch::new();
        for space in 0..MANY.len() as u8 {
            batch.put(Space(space), &number.to_be_bytes(), &[1; 1000]);
        }
        engine.write(&batch, Durability::Unsynced).unwrap();
    }
    assert_eq!(engine.get_durable(ROWS, &0_u32.to_be_bytes()).unwrap(), None);
    assert_eq!(engine.stats().disk_bytes, 0);
}

#[test]
fn second_open_fails_with_in_use() {
    let directory = tempfile::tempdir().unwrap();
    let first = RocksEngine::open(data(&directory)).unwrap();
    let error = failure(data(&directory));
    assert!(matches!(error, EngineError::InUse(_)), "{error}");
    drop(first);
    RocksEngine::open(data(&directory)).unwrap();
}

#[test]
fn snapshot_keeps_store_open() {
    let directory = tempfile::tempdir().unwrap();
    let engine = RocksEngine::open(data(&directory)).unwrap();
    let snapshot = engine.snapshot();
    drop(engine);
    assert!(matches!(failure(data(&directory)), EngineError::InUse(_)));
    drop(snapshot);
    RocksEngine::open(data(&directory)).unwrap();
}

#[test]
fn corruption_error_names_file() {
    let directory = tempfile::tempdir().unwrap();
    let (options, table) = with_one_table(&directory);
    let engine = RocksEngine::open(options.clone()).unwrap();
    engine.verify_checksums().unwrap();
    // Load everything into the block cache, which could mask the corruption.
    engine
        .scan(ROWS, KeyRange::ALL, Direction::Forward, &mut |_, _| ControlFlow::Continue(()))
        .unwrap();

    let mut bytes = std::fs::read(&table).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&table, bytes).unwrap();

    let error = engine.verify_checksums().unwrap_err();
    assert!(
        matches!(&error, EngineError::Corruption(text) if text.contains(name(&table))),
        "{error}"
    );

    drop(engine);
    let engine = RocksEngine::open(options).unwrap();
    let read =
        engine.scan(ROWS, KeyRange::ALL, Direction::Forward, &mut |_, _| ControlFlow::Continue(()));
    let error = read.unwrap_err();
    assert!(
        matches!(&error, EngineError::Corruption(text) if text.contains(name(&table))),
        "{error}"
    );
}

#[test]
fn missing_sst_file_is_corruption() {
    let directory = tempfile::tempdir().unwrap();
    let (options, table) = with_one_table(&directory);
    std::fs::remove_file(&table).unwrap();
    let error = failure(options);
    assert!(
        matches!(&error, EngineError::Corruption(text) if text.contains(name(&table))),
        "{error}"
    );
}

#[test]
fn truncated_sst_file_is_corruption() {
    let directory = tempfile::tempdir().unwrap();
    let (options, table) = with_one_table(&directory);
    let whole = std::fs::read(&table).unwrap();
    std::fs::write(&table, &whole[..whole.len() / 2]).unwrap();
    let error = failure(options);
    assert!(
        matches!(&error, EngineError::Corruption(text) if text.contains(name(&table))),
        "{error}"
    );
}

#[test]
fn spaces_can_be_added_but_not_removed() {
    const MORE: &[&str] = &["rows", "marks", "future"];
    let directory = tempfile::tempdir().unwrap();
    let options = data(&directory);
    let engine = RocksEngine::open(options.clone()).unwrap();
    put(&engine, ROWS, b"key", b"old", Durability::Synced);
    drop(engine);

    let engine = RocksEngine::open(RocksOptions { spaces: MORE, ..options.clone() }).unwrap();
    assert_eq!(engine.get(ROWS, b"key").unwrap(), Some(b"old".to_vec()));
    put(&engine, Space(2), b"key", b"new", Durability::Synced);
    drop(engine);

    let error = failure(options).to_string();
    assert!(error.contains("newer version") && error.contains("future"), "{error}");
}

#[test]
fn invalid_path_fails_open() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("file");
    std::fs::write(&file, b"").unwrap();
    let error = failure(RocksOptions { path: file, ..data(&directory) });
    assert!(matches!(error, EngineError::Io(_)), "{error}");
}

#[test]
fn in_memory_store_writes_no_files() {
    let directory = tempfile::tempdir().unwrap();
    let files = MemoryFileSystem::new().unwrap();
    let options = RocksOptions { memory_files: Some(files), ..data(&directory) };
    let engine = RocksEngine::open(options).unwrap();
    put(&engine, ROWS, b"key", b"value", Durability::Synced);
    assert_eq!(engine.stats().name, "rocksdb in memory");
    assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 0);
}

#[test]
fn memtable_size_scales_with_memory() {
    let directory = tempfile::tempdir().unwrap();
    let gathered = |memory| data(&directory).with_memory(memory).memtable_bytes;
    assert_eq!(gathered(256 << 20), 64 << 20);
    assert_eq!(gathered(1 << 30), 128 << 20);
    assert_eq!(gathered(64 << 30), 256 << 20);
}

#[test]
fn memtables_are_charged_to_cache() {
    let directory = tempfile::tempdir().unwrap();
    let engine = large_engine(&directory);
    let before = engine.stats().cache_bytes;
    put_two_megabytes(&engine, 7);
    assert!(engine.stats().cache_bytes >= before + (2 << 20));
}

#[test]
fn flush_prepopulates_block_cache() {
    let directory = tempfile::tempdir().unwrap();
    let options = data(&directory);
    let engine = RocksEngine::open(options.clone()).unwrap();
    put(&engine, ROWS, b"key", b"value", Durability::Unsynced);
    engine.flush().unwrap();
    for table in tables(&options) {
        let bytes = std::fs::read(&table).unwrap().len();
        std::fs::write(&table, vec![0; bytes]).unwrap();
    }
    assert_eq!(engine.get(ROWS, b"key").unwrap(), Some(b"value".to_vec()));
}

#[test]
fn compaction_evicts_obsolete_blocks() {
    let directory = tempfile::tempdir().unwrap();
    let engine = large_engine(&directory);
    for round in 0..16 {
        put_two_megabytes(&engine, round);
        engine.flush().unwrap();
    }
    // Wait for the compactions triggered by the flushes. A few files remain, below the compaction
    // trigger.
    let deadline = Instant::now() + Duration::from_secs(60);
    while engine.stats().cache_bytes > 16 << 20 {
        assert!(Instant::now() < deadline, "blocks of deleted SST files are still cached");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Without a delay, RocksDB would rewrite freshly loaded data as soon as the next snapshot is
/// released.
#[test]
fn bottommost_compaction_is_delayed() {
    let directory = tempfile::tempdir().unwrap();
    let options = data(&directory);
    drop(RocksEngine::open(options.clone()).unwrap());
    let files = std::fs::read_dir(&options.path).unwrap().map(|file| file.unwrap().path());
    let taken = files.filter(|path| name(path).starts_with("OPTIONS-")).max().unwrap();
    let taken = std::fs::read_to_string(taken).unwrap();
    let resting = taken.matches("bottommost_file_compaction_delay=600").count();
    assert_eq!(resting, SPACES.len() + 1, "the unused default column family also has the delay");
}

#[test]
fn stats_track_data() {
    let directory = tempfile::tempdir().unwrap();
    let (options, table) = with_one_table(&directory);
    let engine = RocksEngine::open(options).unwrap();
    engine.get(ROWS, &[0; 4]).unwrap();
    let stats = engine.stats();
    assert_eq!(stats.name, "rocksdb");
    assert_eq!(stats.disk_bytes, std::fs::metadata(table).unwrap().len());
    assert!(stats.cache_bytes > 0 && stats.cache_capacity_bytes == 7 << 17);
    assert_eq!(stats.background_errors, 0);
}

#[test]
fn insert_hints_only_for_hot_key_spaces() {
    let directory = tempfile::tempdir().unwrap();
    let options = RocksOptions { hot_key_spaces: &["marks"], ..data(&directory) };
    drop(RocksEngine::open(options.clone()).unwrap());
    let files = std::fs::read_dir(&options.path).unwrap().map(|file| file.unwrap().path());
    let newest = files.filter(|path| name(path).starts_with("OPTIONS")).max().unwrap();
    let settings = std::fs::read_to_string(newest).unwrap();
    let remembering: Vec<&str> = settings
        .split("[CFOptions \"")
        .filter(|space| space.contains("with_hint_prefix_extractor=rocksdb.CappedPrefix"))
        .filter_map(|space| space.split('"').next())
        .collect();
    assert_eq!(remembering, ["marks"]);
}

#[test]
fn limiting_the_caches_evicts_without_further_reads() {
    let directory = tempfile::tempdir().unwrap();
    let engine = large_engine(&directory);
    let mut batch = Batch::new();
    for number in 0_u32..24_000 {
        batch.put(ROWS, &number.to_be_bytes(), &[7; 1024]);
    }
    engine.write(&batch, Durability::Unsynced).unwrap();
    engine.flush().unwrap();
    let count_rows = || {
        let mut rows = 0;
        let mut count = |_: &[u8], _: &[u8]| {
            rows += 1;
            ControlFlow::Continue(())
        };
        engine.scan(ROWS, KeyRange::ALL, Direction::Forward, &mut count).unwrap();
        rows
    };
    let rows = count_rows();
    assert!(engine.stats().cache_bytes > 20 << 20);

    engine.limit_caches(8 << 20);
    assert!(engine.stats().cache_bytes < 12 << 20);

    engine.limit_caches(usize::MAX);
    assert_eq!(count_rows(), rows);
    assert!(engine.stats().cache_bytes > 20 << 20);
}

#[test]
fn index_block_counts_towards_the_size_of_a_table() {
    let directory = tempfile::tempdir().unwrap();
    let engine = large_engine(&directory);
    let rows = engine.store.family(ROWS).unwrap();
    engine.store.db.set_options_cf(rows, &[("target_file_size_base", "1048576")]).unwrap();

    // The keys compress to almost nothing, and pairs differ only at the end, so the index cannot shorten them.
    for _ in 0..2 {
        let mut batch = Batch::new();
        for number in 0..60 {
            batch.put(ROWS, &[&[number / 2; 100_000][..], &[number]].concat(), b"");
        }
        engine.write(&batch, Durability::Unsynced).unwrap();
        engine.flush().unwrap();
    }
    engine.compact(ROWS, KeyRange::ALL).unwrap();
    assert!(tables(&data(&directory)).len() >= 3);
}
