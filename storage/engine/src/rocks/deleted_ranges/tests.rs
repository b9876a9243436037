//! The cost and the results of scans in and beside deleted ranges.

use super::DELAYED_TOMBSTONES_MAX;
use crate::cold_reads::{CacheMiss, Prefetcher};
use crate::{Batch, Direction, Durability, Engine, KeyRange, KeysById, Read, Space};
use crate::{MemoryFileSystem, RocksEngine, RocksOptions};
use proptest::collection::vec;
use proptest::prelude::*;
use rocksdb::WaitForCompactOptions;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

const SPACE: Space = Space(0);
const PREFIX: &[u8] = &[9, 1];
const BY_ID: &[KeysById] =
    &[KeysById { space: Space(1), prefix: &[] }, KeysById { space: SPACE, prefix: PREFIX }];

fn start_of(id: u32) -> Vec<u8> {
    [PREFIX, &id.to_be_bytes()].concat()
}

fn key(id: u32, number: u32) -> Vec<u8> {
    [&start_of(id)[..], &number.to_be_bytes()].concat()
}

fn data_blocks_read(engine: &RocksEngine) -> u64 {
    let statistics = engine.store.db.property_value("rocksdb.options-statistics").unwrap().unwrap();
    let count = |name| {
        let prefix = format!("rocksdb.block.cache.data.{name} COUNT : ");
        statistics.lines().find_map(|line| line.strip_prefix(&prefix)?.parse::<u64>().ok())
    };
    count("hit").unwrap() + count("miss").unwrap()
}

fn scan(reader: &dyn Read, ranges: &[KeyRange<'_>], direction: Direction) -> Vec<Vec<u8>> {
    let mut found = Vec::new();
    let mut visit = |key: &[u8], _: &[u8]| {
        found.push(key.to_vec());
        ControlFlow::Continue(())
    };
    match ranges {
        [range] => reader.scan(SPACE, *range, direction, &mut visit).unwrap(),
        _ => reader
            .scan_ranges(SPACE, ranges, direction, &mut visit, &mut |_| ControlFlow::Continue(()))
            .unwrap(),
    }
    found.sort();
    found
}

/// The first two keys have the lengths of sentinels.
fn live_keys() -> [Vec<u8>; 5] {
    [vec![7; 4], vec![7; 6], key(254, 0), key(256, 1), key(256, 9)]
}

/// Returns a store in which id 255 is deleted, and an earlier snapshot. That id starts with a run of tombstones.
fn with_deleted_id(keys_by_id: &'static [KeysById]) -> (RocksEngine, Arc<dyn Read>) {
    let memory_files = Some(MemoryFileSystem::new().unwrap());
    let options = RocksOptions::data("/data", &["index"]);
    let engine = RocksEngine::open(RocksOptions { keys_by_id, memory_files, ..options }).unwrap();

    let mut inserts = Batch::new();
    live_keys().iter().for_each(|key| inserts.put(SPACE, key, &[]));
    (0..4000).for_each(|number| inserts.put(SPACE, &key(255, number), &[0; 1000]));
    (0..100).for_each(|number| inserts.delete(SPACE, &key(255, number)));
    engine.write(&inserts, Durability::Unsynced).unwrap();

    let snapshot = engine.snapshot();
    let mut deletion = Batch::new();
    deletion.delete_range(SPACE, &start_of(255), &[PREFIX, &[0, 0, 1]].concat());
    engine.write(&deletion, Durability::Synced).unwrap();
    (engine, snapshot)
}

/// Returns the number of blocks that backward scans of id 256 read.
fn blocks_read_after_deletion(keys_by_id: &'static [KeysById]) -> u64 {
    let (engine, snapshot) = with_deleted_id(keys_by_id);
    let live = live_keys();
    for direction in [Direction::Forward, Direction::Backward] {
        assert_eq!(scan(&engine, &[KeyRange::ALL], direction), live);
        assert_eq!(scan(&*snapshot, &[KeyRange::ALL], direction).len(), 3905);
    }

    let [start, end] = [256, 257].map(start_of);
    let middle = key(256, 5);
    let halves = [KeyRange::between(&middle, &end), KeyRange::between(&start, &middle)];
    let before = data_blocks_read(&engine);
    for ranges in [&[KeyRange::between(&start, &end)][..], &halves] {
        assert_eq!(scan(&engine, ranges, Direction::Backward), live[3..]);
    }
    data_blocks_read(&engine) - before
}

#[test]
fn probes_and_prefetches_stop_within_a_deleted_id() {
    let (engine, snapshot) = with_deleted_id(BY_ID);
    let [start, end] = [255, 256].map(start_of);
    let range = KeyRange::between(&start, &end);
    let before = data_blocks_read(&engine);

    snapshot.scan(SPACE, range, Direction::Forward, &mut |_, _| ControlFlow::Break(())).unwrap();
    engine.store.load(&[CacheMiss::of_range(SPACE, range, Direction::Backward, false)]);
    assert!(data_blocks_read(&engine) - before < 50);
}

#[test]
fn backward_scan_stops_before_a_deleted_id() {
    assert!(blocks_read_after_deletion(BY_ID) < 20);
    assert!(blocks_read_after_deletion(&[]) > 200, "RocksDB no longer needs sentinels");
}

/// Returns the number of blocks that short scans in the middle of the deleted id read.
fn blocks_read_within_deletion(keys_by_id: &'static [KeysById]) -> u64 {
    let (engine, snapshot) = with_deleted_id(keys_by_id);
    let keys = [2000, 2001, 3000, 3001].map(|number| key(255, number));
    let mut ranges = [KeyRange::between(&keys[0], &keys[1]), KeyRange::between(&keys[2], &keys[3])];

    let before = data_blocks_read(&engine);
    for direction in [Direction::Forward, Direction::Backward] {
        for ranges in [&ranges[..1], &ranges] {
            assert!(scan(&engine, ranges, direction).is_empty());
            assert_eq!(scan(&*snapshot, ranges, direction).len(), ranges.len());
        }
        ranges.reverse();
    }
    data_blocks_read(&engine) - before
}

#[test]
fn scan_within_a_deleted_id_keeps_to_its_bounds() {
    assert!(blocks_read_within_deletion(BY_ID) < 100);
    assert!(blocks_read_within_deletion(&[]) > 200, "RocksDB no longer needs verified scans");
}

#[test]
fn many_tombstones_are_compacted_when_their_snapshot_is_released() {
    let (engine, snapshot) = with_deleted_id(BY_ID);
    let mut deletions = Batch::new();
    for id in (1000..).take(DELAYED_TOMBSTONES_MAX.try_into().unwrap()) {
        deletions.delete_range(SPACE, &start_of(id), &start_of(id + 1));
    }
    engine.write(&deletions, Durability::Synced).unwrap();
    engine.compact(SPACE, KeyRange::ALL).unwrap();

    let db = &engine.store.db;
    let tombstones = || db.live_files().unwrap().iter().map(|file| file.num_deletions).sum::<u64>();
    assert!(tombstones() > DELAYED_TOMBSTONES_MAX);

    // RocksDB considers only the files that are older than the latest write.
    let mut later = Batch::new();
    later.put(SPACE, &key(1, 1), &[]);
    engine.write(&later, Durability::Unsynced).unwrap();
    drop(snapshot);
    db.wait_for_compact(&WaitForCompactOptions::default()).unwrap();
    assert_eq!(tombstones(), 0);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn verified_scans_match_a_model(steps in vec((0..3, 0..200_u32, 0..150_u32, any::<bool>()), 1..12)) {
        let memory_files = Some(MemoryFileSystem::new().unwrap());
        let options = RocksOptions::data("/data", &["sessions"]);
        let options = RocksOptions { range_deleted_spaces: &[SPACE], memory_files, ..options };
        let engine = RocksEngine::open(options).unwrap();

        let mut model = BTreeSet::new();
        let mut history = Vec::new();
        for (kind, first, count, flushes) in steps {
            let keys: BTreeSet<_> = (first..first + count).map(|number| key(1, number)).collect();
            let mut batch = Batch::new();
            match kind {
                0 => keys.iter().for_each(|key| batch.put(SPACE, key, &[])),
                1 => keys.iter().for_each(|key| batch.delete(SPACE, key)),
                _ => batch.delete_range(SPACE, &key(1, first), &key(1, first + count)),
            }
            model = if kind == 0 { &model | &keys } else { &model - &keys };

            let durability = if flushes { Durability::Synced } else { Durability::Unsynced };
            engine.write(&batch, durability).unwrap();
            history.push((engine.snapshot(), Vec::from_iter(model.clone())));
        }

        let [start, end] = [1, 2].map(start_of);
        for (snapshot, expected) in &history {
            for direction in [Direction::Forward, Direction::Backward] {
                prop_assert_eq!(&scan(&**snapshot, &[KeyRange::between(&start, &end)], direction), expected);
            }
        }
    }
}
