//! Sentinel keys, which keep backward scans out of deleted ranges.
//!
//! RocksDB checks an iterator's lower bound only at a key that no range tombstone covers. A backward scan that
//! reaches the start of a collection would therefore step over all keys of a dropped predecessor, in one call that
//! cannot be interrupted. A snapshot can keep these keys for long.
//!
//! In the [`RocksOptions::id_prefixed_spaces`](super::RocksOptions::id_prefixed_spaces), deleting the range of
//! an id also writes the next id as a key. This sentinel precedes the keys of the next id, and is deleted with
//! them. Scans do not return it.

use super::Store;
use crate::{EntryVisitor, KeyRange, Space};
use std::ops::{Bound, ControlFlow};

const ID_BYTES: usize = size_of::<u32>();

/// Recognises the sentinels of one key space.
#[derive(Clone, Copy)]
pub(super) struct Sentinels {
    is_enabled: bool,
}

impl Store {
    pub(super) fn sentinels(&self, space: Space) -> Sentinels {
        Sentinels { is_enabled: self.options.id_prefixed_spaces.contains(&space) }
    }
}

impl Sentinels {
    pub(super) fn is_sentinel(self, key: &[u8]) -> bool {
        self.is_enabled && key.len() == ID_BYTES
    }

    /// Returns the sentinel to write for a deleted range that starts at `from`.
    pub(super) fn after_deletion(self, from: &[u8]) -> Option<[u8; ID_BYTES]> {
        let id = u32::from_be_bytes(from.try_into().ok()?);
        self.is_enabled.then_some(id.checked_add(1)?.to_be_bytes())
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
    use crate::{Batch, Direction, Durability, Engine, KeyRange, Read, Space};
    use crate::{MemoryFileSystem, RocksEngine, RocksOptions};
    use std::ops::ControlFlow;
    use std::sync::Arc;

    const SPACE: Space = Space(0);

    fn key(id: u32, number: u32) -> Vec<u8> {
        [id.to_be_bytes(), number.to_be_bytes()].concat()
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

    fn live_keys() -> [Vec<u8>; 3] {
        [key(254, 0), key(256, 1), key(256, 9)]
    }

    /// Returns a store in which id 255 is deleted, and an earlier snapshot. That id starts with a run of tombstones.
    fn with_deleted_id(id_prefixed_spaces: &'static [Space]) -> (RocksEngine, Arc<dyn Read>) {
        let memory_files = Some(MemoryFileSystem::new().unwrap());
        let options = RocksOptions::data("/data", &["index"]);
        let engine =
            RocksEngine::open(RocksOptions { id_prefixed_spaces, memory_files, ..options })
                .unwrap();

        let mut inserts = Batch::new();
        live_keys().iter().for_each(|key| inserts.put(SPACE, key, &[]));
        (0..4000).for_each(|number| inserts.put(SPACE, &key(255, number), &[0; 1000]));
        (0..100).for_each(|number| inserts.delete(SPACE, &key(255, number)));
        engine.write(&inserts, Durability::Unsynced).unwrap();

        let snapshot = engine.snapshot();
        let mut deletion = Batch::new();
        deletion.delete_range(SPACE, &[0, 0, 0, 255], &[0, 0, 1]);
        engine.write(&deletion, Durability::Synced).unwrap();
        (engine, snapshot)
    }

    /// Returns the number of blocks that backward scans of id 256 read.
    fn blocks_read_after_deletion(id_prefixed_spaces: &'static [Space]) -> u64 {
        let (engine, snapshot) = with_deleted_id(id_prefixed_spaces);
        let live = live_keys();
        for direction in [Direction::Forward, Direction::Backward] {
            assert_eq!(scan(&engine, &[KeyRange::ALL], direction), live);
            assert_eq!(scan(&*snapshot, &[KeyRange::ALL], direction).len(), 3903);
        }

        let [start, end] = [256, 257].map(u32::to_be_bytes);
        let middle = key(256, 5);
        let halves = [KeyRange::between(&middle, &end), KeyRange::between(&start, &middle)];
        let before = data_blocks_read(&engine);
        for ranges in [&[KeyRange::between(&start, &end)][..], &halves] {
            assert_eq!(scan(&engine, ranges, Direction::Backward), live[1..]);
        }
        data_blocks_read(&engine) - before
    }

    #[test]
    fn probes_and_prefetches_stop_within_a_deleted_id() {
        let (engine, snapshot) = with_deleted_id(&[SPACE]);
        let [start, end] = [255, 256].map(u32::to_be_bytes);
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
        assert!(blocks_read_after_deletion(&[SPACE]) < 20);
        assert!(blocks_read_after_deletion(&[]) > 200, "RocksDB no longer needs sentinels");
    }
}
