//! Limits the number of iterators that stay open while their visitors run.
//!
//! An iterator pins index and data blocks of every sorted run, which no operation is charged for, and a
//! visitor can wait for a CPU for long. A scan beyond the limit therefore copies a batch of entries, closes
//! its iterator, and visits the copies.

use super::Store;
use super::deleted_ranges::ScanSource;
use super::multi_range_scan::remaining_range;
use crate::cold_reads::is_cache_only;
use crate::{Direction, EngineResult, EntryVisitor, KeyRange, Space};
use std::borrow::Cow;
use std::ops::{ControlFlow, RangeBounds};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// What one iterator can pin in a store with long keys and a backlog of compactions.
const SLOT_BYTES: usize = 16 << 20;
const SLOTS_MIN: usize = 4;

/// The first batch has one entry, because many scans need no more. Later ones grow by this factor.
const BATCH_GROWTH: usize = 4;
const BATCH_ENTRIES_MAX: usize = 1024;
const BATCH_BYTES_MAX: usize = 128 << 10;
const COPIED_VALUE_BYTES_MAX: usize = 2 << 20;

pub(super) struct IteratorSlots {
    used: AtomicUsize,
    limit: usize,
}

/// The right to keep one iterator open while a visitor runs.
pub(super) struct IteratorSlot<'a>(&'a IteratorSlots);

impl IteratorSlots {
    pub(super) fn new(reader_bytes: usize) -> IteratorSlots {
        let limit = (reader_bytes / SLOT_BYTES).max(SLOTS_MIN);
        IteratorSlots { used: AtomicUsize::new(0), limit }
    }

    /// A cache-only reader always gets a slot. It does not wait, and reading ahead could make it miss the cache.
    pub(super) fn try_acquire(&self) -> Option<IteratorSlot<'_>> {
        let used = self.used.fetch_add(1, Relaxed);
        let slot = IteratorSlot(self);
        (used < self.limit || is_cache_only()).then_some(slot)
    }
}

impl Drop for IteratorSlot<'_> {
    fn drop(&mut self) {
        self.0.used.fetch_sub(1, Relaxed);
    }
}

/// Copies of consecutive entries.
#[derive(Default)]
struct EntryBatch {
    bytes: Vec<u8>,
    lengths: Vec<EntryLengths>,
}

struct EntryLengths {
    key: usize,
    value: usize,
}

impl EntryBatch {
    fn push(&mut self, key: &[u8], value: &[u8]) {
        self.bytes.reserve(key.len() + value.len());
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        self.lengths.push(EntryLengths { key: key.len(), value: value.len() });
    }

    /// Visits the entries until the visitor breaks, and removes all of them.
    fn drain(&mut self, visit: &mut EntryVisitor<'_>) -> ControlFlow<()> {
        let mut rest = self.bytes.as_slice();
        let flow = self.lengths.drain(..).try_for_each(|lengths| {
            let (entry, after) = rest.split_at(lengths.key + lengths.value);
            rest = after;
            let (key, value) = entry.split_at(lengths.key);
            visit(key, value)
        });

        self.bytes.clear();
        flow
    }
}

impl Store {
    pub(super) fn scan_source(
        &self,
        source: ScanSource<'_>,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        self.scan_within_limit(&[range], direction, visit, |rest, visit| match rest {
            [rest] => self.scan_in_place(source, space, *rest, direction, visit),
            _ => Ok(()),
        })
    }

    /// Scans disjoint ranges, given in scan order. `scan_in_place` is called with the ranges that remain, once
    /// for each batch, and must read a snapshot.
    pub(super) fn scan_within_limit(
        &self,
        ranges: &[KeyRange<'_>],
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
        scan_in_place: impl Fn(&[KeyRange<'_>], &mut EntryVisitor<'_>) -> EngineResult<()>,
    ) -> EngineResult<()> {
        let mut batch = EntryBatch::default();
        let mut entries_max = 1;
        let mut last_key: Option<Vec<u8>> = None;
        loop {
            let rest = remaining_ranges(ranges, last_key.as_deref(), direction);
            if let Some(_slot) = self.iterator_slots.try_acquire() {
                return scan_in_place(&rest, visit);
            }

            let mut resume_after = None;
            let copied = scan_in_place(&rest, &mut |key, value| {
                // A copy would cost more than the iterator. The reader is charged for such a value,
                // which limits the number of these scans.
                if value.len() > COPIED_VALUE_BYTES_MAX {
                    batch.drain(visit)?;
                    return visit(key, value);
                }

                batch.push(key, value);
                if batch.lengths.len() < entries_max && batch.bytes.len() < BATCH_BYTES_MAX {
                    return ControlFlow::Continue(());
                }
                resume_after = Some(key.to_vec());
                ControlFlow::Break(())
            });
            drop(rest);

            // An error matters only if the visitor needs the entries after it.
            if batch.drain(visit).is_break() {
                return Ok(());
            }
            if copied.is_err() || resume_after.is_none() {
                return copied;
            }

            last_key = resume_after;
            entries_max = (entries_max * BATCH_GROWTH).min(BATCH_ENTRIES_MAX);
        }
    }
}

/// Returns the parts of `ranges` after the last visited key, or all of them if no key was visited.
fn remaining_ranges<'r>(
    ranges: &'r [KeyRange<'r>],
    last: Option<&'r [u8]>,
    direction: Direction,
) -> Cow<'r, [KeyRange<'r>]> {
    let Some(key) = last else { return Cow::Borrowed(ranges) };
    let has_key =
        |range: &KeyRange<'_>| RangeBounds::<[u8]>::contains(&(range.lower, range.upper), key);

    let mut rest = ranges.iter().copied().skip_while(|range| !has_key(range));
    let current = rest.next().map(|range| remaining_range(range, last, direction));
    debug_assert!(current.is_some(), "a scan has left its ranges");
    current.into_iter().chain(rest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Batch, Durability, Engine, MemoryEngine, Read, RocksEngine, RocksOptions};
    use tempfile::TempDir;

    const ROWS: Space = Space(0);

    fn engine_with(directory: &TempDir, batch: &Batch) -> RocksEngine {
        let options = RocksOptions::data(directory.path(), &["rows"]);
        let engine = RocksEngine::open(RocksOptions { page_bytes: 0, ..options }).unwrap();
        engine.write(batch, Durability::Synced).unwrap();
        engine
    }

    fn take_all_slots(engine: &RocksEngine) -> Vec<IteratorSlot<'_>> {
        std::iter::from_fn(|| engine.store.iterator_slots.try_acquire()).collect()
    }

    /// Returns entries of very different sizes, with a run of tombstones.
    fn untidy_entries() -> Batch {
        let mut batch = Batch::new();
        for number in 0_u16..3000 {
            let value_bytes = match number {
                3 | 2997 => COPIED_VALUE_BYTES_MAX + 1,
                30..33 => BATCH_BYTES_MAX,
                _ => usize::from(number % 7),
            };
            match number {
                500..700 => batch.delete(ROWS, &number.to_be_bytes()),
                _ => batch.put(ROWS, &number.to_be_bytes(), &vec![number as u8; value_bytes]),
            }
        }
        batch
    }

    fn scan(reader: &dyn Read, direction: Direction, visit: &mut EntryVisitor<'_>) {
        let mut ranges = [KeyRange::between(&[0], &[8]), KeyRange::between(&[9, 1], &[99])];
        if direction == Direction::Backward {
            ranges.reverse();
        }
        reader
            .scan_ranges(ROWS, &ranges, direction, visit, &mut |_| ControlFlow::Continue(()))
            .unwrap();
    }

    fn first_entries(reader: &dyn Read, direction: Direction, limit: usize) -> Vec<[Vec<u8>; 2]> {
        let mut entries = Vec::new();
        scan(reader, direction, &mut |key, value| {
            entries.push([key.to_vec(), value.to_vec()]);
            if entries.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        entries
    }

    #[test]
    fn batched_scans_match_the_memory_engine() {
        let directory = tempfile::tempdir().unwrap();
        let engine = engine_with(&directory, &untidy_entries());
        let model = MemoryEngine::new(1);
        model.write(&untidy_entries(), Durability::Unsynced).unwrap();

        let _taken = take_all_slots(&engine);
        for direction in [Direction::Forward, Direction::Backward] {
            for limit in (1..40).chain([501, 2000, usize::MAX]) {
                let is_equal = first_entries(&engine, direction, limit)
                    == first_entries(&model, direction, limit);
                assert!(is_equal, "{direction:?}, {limit} entries");
            }
        }
    }

    #[test]
    fn scan_beyond_the_limit_pins_no_blocks() {
        let directory = tempfile::tempdir().unwrap();
        let engine = engine_with(&directory, &untidy_entries());
        let idle = engine.store.cache.get_pinned_usage();
        let pinned_by_scan = || {
            let mut pinned = 0;
            scan(&engine, Direction::Forward, &mut |_, _| {
                pinned = engine.store.cache.get_pinned_usage();
                ControlFlow::Break(())
            });
            pinned.saturating_sub(idle)
        };
        assert!(pinned_by_scan() > 0);

        let _taken = take_all_slots(&engine);
        assert_eq!(pinned_by_scan(), 0);
    }
}
