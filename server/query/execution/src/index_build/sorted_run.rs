//! A sorted run: the index entries of a range of rows, held in memory until they are logged.
//!
//! Entries are sorted in small segments as they arrive and merged as they are read, so no single
//! step takes long.

use crate::sequencer::ChangedRows;
use quire_documents::IndexKeys;
use quire_errors::{CommandError, Result};
use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

/// A segment of this size fits in the CPU cache and is sorted in about a millisecond.
const SEGMENT_BYTES: usize = 1 << 20;

/// Collects the entries of a run. Rows must be added in ascending key order.
#[derive(Default)]
pub(super) struct RunBuilder {
    rows: RunRows,
    sorted: Vec<RunSegment>,
    sorted_bytes: usize,
    open: RunSegment,
}

/// The rows that have entries in a run, and which of them have changed since they were read.
#[derive(Default)]
pub(super) struct RunRows {
    bytes: Vec<u8>,
    /// The start and end of each row's key in `bytes`.
    keys: Vec<(u32, u32)>,
    is_changed: Vec<bool>,
}

#[derive(Default)]
pub(super) struct RunSegment {
    /// The key and then the types of each entry.
    bytes: Vec<u8>,
    slots: Vec<Slot>,
}

/// The location of an entry in its segment.
struct Slot {
    /// The index's position and the first 15 bytes of the key, which decide most comparisons.
    prefix: u128,
    start: u32,
    key_end: u32,
    end: u32,
    row: u32,
}

/// An entry of a run.
#[derive(Clone, Copy)]
pub(super) struct RunEntry<'r> {
    /// The position of the entry's index among those being built.
    pub(super) index: u8,
    pub(super) key: &'r [u8],
    pub(super) types: &'r [u8],
    row: u32,
}

impl RunBuilder {
    /// Adds a row's entries in one index.
    pub(super) fn add(&mut self, index: u8, keys: &IndexKeys, row_key: &[u8]) -> Result<()> {
        let row = self.rows.add(row_key)?;
        for key in keys.iter() {
            let RunSegment { bytes, slots } = &mut self.open;
            let start = offset(bytes.len())?;
            bytes.extend_from_slice(key);
            bytes.extend_from_slice(row_key);
            let key_end = offset(bytes.len())?;
            let prefix = prefix_of(index, part(bytes, start, key_end));
            bytes.extend_from_slice(keys.types());
            slots.push(Slot { prefix, start, key_end, end: offset(bytes.len())?, row });
        }
        if self.open.size() >= SEGMENT_BYTES {
            self.sort_segment();
        }
        Ok(())
    }

    /// Returns the memory that the run uses.
    pub(super) fn bytes(&self) -> usize {
        let rows = self.rows.bytes.capacity() + self.rows.keys.capacity() * size_of::<(u32, u32)>();
        self.sorted_bytes + self.open.size() + rows + self.rows.is_changed.capacity()
    }

    pub(super) fn finish(mut self) -> (RunRows, Vec<RunSegment>) {
        self.sort_segment();
        (self.rows, self.sorted)
    }

    fn sort_segment(&mut self) {
        let RunSegment { mut bytes, mut slots } = std::mem::take(&mut self.open);
        let key = |slot: &Slot| part(&bytes, slot.start, slot.key_end);
        slots.sort_unstable_by(|a, b| a.prefix.cmp(&b.prefix).then_with(|| key(a).cmp(key(b))));
        bytes.shrink_to_fit();
        slots.shrink_to_fit();
        let segment = RunSegment { bytes, slots };
        self.sorted_bytes += segment.size();
        self.sorted.push(segment);
    }
}

impl RunSegment {
    fn size(&self) -> usize {
        self.bytes.len() + self.slots.len() * size_of::<Slot>()
    }
}

impl RunRows {
    /// Adds a row unless it is the last one added, and returns its number.
    fn add(&mut self, row_key: &[u8]) -> Result<u32> {
        if self.keys.last().is_none_or(|&(start, end)| part(&self.bytes, start, end) != row_key) {
            let start = offset(self.bytes.len())?;
            self.bytes.extend_from_slice(row_key);
            self.keys.push((start, offset(self.bytes.len())?));
            self.is_changed.push(false);
        }
        offset(self.keys.len() - 1)
    }

    /// Marks rows as changed. Returns whether any of them is in the run.
    pub(super) fn mark(&mut self, changed: &ChangedRows) -> bool {
        let RunRows { bytes, keys, is_changed } = self;
        let find =
            |key: &[u8]| keys.binary_search_by(|&(start, end)| part(bytes, start, end).cmp(key));
        let tracked = is_changed.len();
        if let Some(untracked) = &changed.untracked_from {
            let (Ok(first) | Err(first)) = find(untracked);
            is_changed.truncate(first);
        }
        let mut is_affected = is_changed.len() < tracked;
        for row in changed.keys.iter().filter_map(|key| find(key).ok()) {
            if let Some(is_changed) = is_changed.get_mut(row) {
                *is_changed = true;
                is_affected = true;
            }
        }
        is_affected
    }

    /// Returns whether the entry's row is known to be unchanged.
    pub(super) fn is_current(&self, entry: &RunEntry<'_>) -> bool {
        self.is_changed.get(entry.row as usize) == Some(&false)
    }
}

/// A k-way merge of sorted segments. Yields the entries by index, and in key order within each.
pub(super) struct RunMerge<'r>(BinaryHeap<Cursor<'r>>);

/// The unread part of a segment.
struct Cursor<'r> {
    bytes: &'r [u8],
    first: &'r Slot,
    rest: &'r [Slot],
}

impl<'r> RunMerge<'r> {
    pub(super) fn of(segments: &'r [RunSegment]) -> RunMerge<'r> {
        let cursors = segments.iter().filter_map(|RunSegment { bytes, slots }| {
            slots.split_first().map(|(first, rest)| Cursor { bytes, first, rest })
        });
        RunMerge(cursors.collect())
    }
}

impl<'r> Iterator for RunMerge<'r> {
    type Item = RunEntry<'r>;

    fn next(&mut self) -> Option<RunEntry<'r>> {
        let mut least = self.0.peek_mut()?;
        let (key, slot) = (least.key(), least.first);
        let types = part(least.bytes, slot.key_end, slot.end);
        match least.rest.split_first() {
            Some((first, rest)) => *least = Cursor { bytes: least.bytes, first, rest },
            None => _ = PeekMut::pop(least),
        }
        let [index, ..] = slot.prefix.to_be_bytes();
        Some(RunEntry { index, key, types, row: slot.row })
    }
}

impl<'r> Cursor<'r> {
    fn key(&self) -> &'r [u8] {
        part(self.bytes, self.first.start, self.first.key_end)
    }
}

impl Ord for Cursor<'_> {
    /// The order is reversed, because the heap returns its greatest element.
    fn cmp(&self, other: &Self) -> Ordering {
        other.first.prefix.cmp(&self.first.prefix).then_with(|| other.key().cmp(self.key()))
    }
}

impl PartialOrd for Cursor<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Cursor<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Cursor<'_> {}

fn prefix_of(index: u8, key: &[u8]) -> u128 {
    let mut prefix = [0; 16];
    let [first, rest @ ..] = &mut prefix;
    *first = index;
    rest.iter_mut().zip(key).for_each(|(byte, of_key)| *byte = *of_key);
    u128::from_be_bytes(prefix)
}

fn part(bytes: &[u8], start: u32, end: u32) -> &[u8] {
    &bytes[start as usize..end as usize]
}

fn offset(position: usize) -> Result<u32> {
    u32::try_from(position)
        .map_err(|_| CommandError::internal("a sorted run of an index build exceeds 4 GiB"))
}
