//! Which values come into the cache, and that nobody reads a wrong one. Any sequence of calls is tried in
//! `conformance/model`.

use super::*;
use crate::{Durability, Engine, Read, RocksEngine, RocksOptions};
use std::sync::atomic::AtomicBool;
use tempfile::TempDir;

const ROWS: Space = Space(0);
const OTHERS: Space = Space(1);
const MEMORY_BYTES: usize = 32 << 20;

fn open() -> (RocksEngine, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let options = RocksOptions {
        looked_up: &["rows"],
        cache_bytes: MEMORY_BYTES,
        memtable_bytes: 4 << 20,
        ..RocksOptions::data(directory.path().join("data"), &["rows", "others"])
    };
    (RocksEngine::open(options).unwrap(), directory)
}

fn batch_of(space: Space, key: &[u8], value: &[u8]) -> Batch {
    let mut batch = Batch::new();
    batch.put(space, key, value);
    batch
}

fn put(engine: &RocksEngine, space: Space, key: &[u8], value: &[u8]) {
    engine.write(&batch_of(space, key, value), Durability::Unsynced).unwrap();
}

/// Writes a key, finds it, and writes this value.
fn update(engine: &RocksEngine, space: Space, key: &[u8], value: &[u8]) {
    put(engine, space, key, b"before");
    assert!(engine.get(space, key).unwrap().is_some());
    put(engine, space, key, value);
}

fn cached(engine: &RocksEngine, space: Space, key: &[u8]) -> Option<Vec<u8>> {
    let store = &engine.store;
    let cached = store.values.get(space, key, store.db.latest_sequence_number());
    cached.map(|cached| cached.value().to_vec())
}

#[test]
fn a_value_is_cached_when_it_is_updated_and_not_when_it_is_only_written_or_read() {
    let (engine, _directory) = open();
    assert_eq!(engine.get(ROWS, b"key").unwrap(), None);
    put(&engine, ROWS, b"key", b"inserted");
    assert!(engine.get(ROWS, b"key").unwrap().is_some());
    assert_eq!(engine.store.values.bytes(), 0);
    put(&engine, ROWS, b"key", b"updated");
    assert_eq!(cached(&engine, ROWS, b"key").unwrap(), b"updated");

    update(&engine, OTHERS, b"key", b"elsewhere");
    assert_eq!(cached(&engine, OTHERS, b"key"), None);
    put(&engine, ROWS, b"key", &[0; VALUE_BYTES_MAX]);
    assert_eq!(engine.store.values.bytes(), 0, "a long value takes the short one away");
}

#[test]
fn the_store_and_its_snapshots_read_from_the_cache() {
    let (engine, _directory) = open();
    update(&engine, ROWS, b"key", b"cached");
    let store = &engine.store;
    store.db.put_cf(store.family(ROWS).unwrap(), b"key", b"behind its back").unwrap();
    assert_eq!(engine.get(ROWS, b"key").unwrap().unwrap(), b"cached");
    assert_eq!(engine.snapshot().get(ROWS, b"key").unwrap().unwrap(), b"cached");
}

#[test]
fn a_value_is_not_read_before_its_write_has_taken_effect_and_never_when_that_fails() {
    let (engine, _directory) = open();
    update(&engine, ROWS, b"key", b"old");
    let latest = || engine.store.db.latest_sequence_number();
    let written = engine.store.values.write(&batch_of(ROWS, b"key", b"new"), latest, || {
        assert_eq!(engine.get(ROWS, b"key").unwrap().unwrap(), b"old");
        Err(())
    });
    assert!(written.is_err());
    put(&engine, OTHERS, b"with", b"the same sequence number");
    assert_eq!(engine.get(ROWS, b"key").unwrap().unwrap(), b"old");
}

#[test]
fn values_are_cached_again_after_a_range_was_deleted() {
    let (engine, _directory) = open();
    update(&engine, ROWS, b"key", b"deleted");
    let mut batch = Batch::new();
    batch.delete_range(ROWS, b"a", b"z");
    engine.write(&batch, Durability::Unsynced).unwrap();
    assert_eq!(engine.get(ROWS, b"key").unwrap(), None);
    update(&engine, ROWS, b"key", b"anew");
    assert_eq!(cached(&engine, ROWS, b"key").unwrap(), b"anew");
}

#[test]
fn a_key_does_not_get_the_value_of_another_one_with_its_hash() {
    let (engine, _directory) = open();
    update(&engine, ROWS, b"one", b"of one");
    let cache = &engine.store.values;
    let of_one = cache.values.get(&cache.hash(ROWS, b"one")).unwrap();
    cache.values.insert(cache.hash(ROWS, b"two"), of_one);
    assert_eq!(engine.get(ROWS, b"two").unwrap(), None);
}

#[test]
fn values_take_a_bounded_part_of_the_memory_and_blocks_have_so_much_less() {
    let (engine, _directory) = open();
    for number in 0..5000_u32 {
        update(&engine, ROWS, &number.to_be_bytes(), &[7; 1000]);
    }
    let cache = &engine.store.values;
    let (bytes, total) = (cache.bytes(), cache.memory.total());
    assert!((total / MEMORY_PART / 2..=total / MEMORY_PART).contains(&bytes), "{bytes} of {total}");
    assert!(cache.memory.for_blocks() + bytes <= total + BYTES_BETWEEN_SUMS);
}

/// Each batch has one number for a cached key and for one that is not.
#[test]
fn beside_several_writers_a_snapshot_has_one_moment_in_the_cache_and_in_rocksdb() {
    let (engine, _directory) = open();
    let has_ended = AtomicBool::new(false);
    let write = |numbers: std::ops::Range<u32>| {
        for number in numbers {
            let mut batch = batch_of(ROWS, b"key", &number.to_be_bytes());
            batch.put(OTHERS, b"key", &number.to_be_bytes());
            engine.write(&batch, Durability::Unsynced).unwrap();
        }
    };
    let compare = || {
        let snapshot = engine.snapshot();
        assert_eq!(snapshot.get(ROWS, b"key").unwrap(), snapshot.get(OTHERS, b"key").unwrap());
    };
    write(0..1);
    compare();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !has_ended.load(Ordering::Relaxed) {
                compare();
            }
        });
        let writers = [scope.spawn(|| write(1..20_000)), scope.spawn(|| write(20_000..40_000))];
        let ends = writers.map(|writer| writer.join());
        has_ended.store(true, Ordering::Relaxed);
        assert!(ends.iter().all(Result::is_ok));
    });
    compare();
    assert!(cached(&engine, ROWS, b"key").is_some());
}

#[test]
fn a_value_that_the_whole_cache_has_no_room_for_takes_the_older_one_away() {
    let memory = MemoryShares::new(rocksdb::Cache::new_lru_cache(0), MEMORY_PART << 10);
    let cache = ValueCache::new([true].into_iter(), Arc::new(memory));
    cache.note_found(ROWS, b"key");
    let write = |value: &[u8], latest: u64| {
        cache.write(&batch_of(ROWS, b"key", value), || latest, || Ok::<_, ()>(())).unwrap();
    };
    write(b"short", 0);
    assert!(cache.get(ROWS, b"key", 1).is_some());
    write(&[0; 4 << 10], 1);
    assert!(cache.get(ROWS, b"key", 2).is_none());
}
