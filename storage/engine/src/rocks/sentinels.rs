//! Sentinel keys, which keep backward scans out of deleted ranges.
//!
//! RocksDB checks an iterator's lower bound only at a key that no range tombstone covers. A backward scan that
//! reaches the start of a collection would therefore step over all keys of a dropped predecessor, in one call that
//! cannot be interrupted. A snapshot can keep these keys for long.
//!
//! Among the [`RocksOptions::keys_by_id`](super::RocksOptions::keys_by_id), deleting the range of
//! an id also writes the next id as a key. This sentinel precedes the keys of the next id, and is deleted with
//! them. Scans do not return it.

use super::{ID_BYTES, Store};
use crate::{EntryVisitor, KeyRange, KeysById, Space};
use std::ops::{Bound, ControlFlow};

/// Recognises the sentinels of one key space.
#[derive(Clone, Copy)]
pub(super) struct Sentinels {
    space: Space,
    keys_by_id: &'static [KeysById],
}

impl Store {
    pub(super) fn sentinels(&self, space: Space) -> Sentinels {
        Sentinels { space, keys_by_id: self.options.keys_by_id }
    }
}

impl Sentinels {
    /// Returns the prefix and the id of a sentinel, or `None` for another key.
    fn parse(self, key: &[u8]) -> Option<(&[u8], u32)> {
        let (prefix, id) = key.split_last_chunk::<ID_BYTES>()?;
        let matches = |keys: &KeysById| keys.space == self.space && keys.prefix == prefix;
        self.keys_by_id.iter().any(matches).then_some((prefix, u32::from_be_bytes(*id)))
    }

    pub(super) fn is_sentinel(self, key: &[u8]) -> bool {
        self.parse(key).is_some()
    }

    /// Returns the sentinel to write for a deleted range that starts at `from`.
    pub(super) fn after_deletion(self, from: &[u8]) -> Option<Vec<u8>> {
        let (prefix, id) = self.parse(from)?;
        Some([prefix, &id.checked_add(1)?.to_be_bytes()].concat())
    }

    /// Moves the lower bound past a sentinel, because an iterator looks beyond each key within its bounds.
    pub(super) fn exclude(self, range: KeyRange<'_>) -> KeyRange<'_> {
        match range.lower {
            Bound::Included(key) if self.is_sentinel(key) => {
                KeyRange { lower: Bound::Excluded(key), ..range }
            }
            _ => range,
        }
    }

    /// Hides the sentinels from a scan across several ids.
    pub(super) fn hide(
        self,
        visit: &mut EntryVisitor<'_>,
    ) -> impl FnMut(&[u8], &[u8]) -> ControlFlow<()> {
        move |key, value| {
            if self.is_sentinel(key) { ControlFlow::Continue(()) } else { visit(key, value) }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::cold_reads::{CacheMiss, Prefetcher};
    use crate::{Batch, Direction, Durability, Engine, KeyRange, KeysById, Read, Space};
    use crate::{MemoryFileSystem, RocksEngine, RocksOptions};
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
        let statistics =
            engine.store.db.property_value("rocksdb.options-statistics").unwrap().unwrap();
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
                .scan_ranges(SPACE, ranges, direction, &mut visit, &mut |_| {
                    ControlFlow::Continue(())
                })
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
        let engine =
            RocksEngine::open(RocksOptions { keys_by_id, memory_files, ..options }).unwrap();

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

        snapshot
            .scan(SPACE, range, Direction::Forward, &mut |_, _| ControlFlow::Break(()))
            .unwrap();
        engine.store.load(&[CacheMiss::of_range(SPACE, range, Direction::Backward, false)]);
        assert!(data_blocks_read(&engine) - before < 50);
    }

    #[test]
    fn backward_scan_stops_before_a_deleted_id() {
        assert!(blocks_read_after_deletion(BY_ID) < 20);
        assert!(blocks_read_after_deletion(&[]) > 200, "RocksDB no longer needs sentinels");
    }
}
