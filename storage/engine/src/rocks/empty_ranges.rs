//! A cache of key ranges that are known to hold no live key.
//!
//! `tombstone_scan` records a range here after stepping over its tombstones, and later scans seek
//! past it. These rules guarantee that a scan never misses a key:
//!
//! - A writer cuts the keys that it puts out of every range before they become visible.
//! - A range is registered as a *probe* before it is read, at a moment when no write is in
//!   progress. Writers shorten the probe, so no key can be put into it unnoticed.
//! - A range applies only to snapshots that are at least as new as the state that was read.

use super::read::successor;
use crate::{Batch, BatchOperation, Direction, KeyRange, Space};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Bound;

/// Maximum number of ranges per key space. All are discarded if there would be more, which happens
/// mainly when many keys are inserted into a range.
const RANGES_MAX: usize = 4096;
/// A range with a longer bound is not cached.
const KEY_BYTES_MAX: usize = 1024;
/// Adjacent ranges are merged whenever their number has doubled and grown by this much.
const UNMERGED_MAX: usize = 8;

/// The half-open key range `[from, to)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KeyInterval {
    pub(super) from: Vec<u8>,
    pub(super) to: Vec<u8>,
}

impl KeyInterval {
    pub(super) fn is_empty(&self) -> bool {
        self.from >= self.to
    }

    pub(super) fn as_range(&self) -> KeyRange<'_> {
        KeyRange::between(&self.from, &self.to)
    }

    /// Keeps the keys that a scan reaches before `key`.
    pub(super) fn end_before(&mut self, key: &[u8], direction: Direction) {
        match direction {
            Direction::Forward if key < self.to.as_slice() => self.to = key.to_vec(),
            Direction::Backward if key >= self.from.as_slice() => self.from = successor(key),
            Direction::Forward | Direction::Backward => {}
        }
    }

    /// Keeps `key` and the keys that a scan reaches after it.
    pub(super) fn start_at(&mut self, key: &[u8], direction: Direction) {
        match direction {
            Direction::Forward if key > self.from.as_slice() => self.from = key.to_vec(),
            Direction::Backward if key < self.to.as_slice() => self.to = successor(key),
            Direction::Forward | Direction::Backward => {}
        }
    }

    /// Keeps the keys that a scan reaches after `key`.
    pub(super) fn start_after(&mut self, key: &[u8], direction: Direction) {
        match direction {
            Direction::Forward => self.from = successor(key),
            Direction::Backward => self.to = key.to_vec(),
        }
    }
}

#[derive(Clone)]
struct EmptyRange {
    to: Vec<u8>,
    /// The sequence number from which the whole range is known to be empty.
    since: u64,
    /// The sequence number from which the oldest part of the range is known to be empty.
    oldest: u64,
}

#[derive(Default)]
struct SpaceRanges {
    /// Disjoint ranges, by their first key.
    ranges: BTreeMap<Vec<u8>, EmptyRange>,
    /// The number of ranges after the last merge.
    merged: usize,
    probe: Option<(KeyInterval, Direction)>,
}

#[derive(Default)]
struct State {
    spaces: BTreeMap<Space, SpaceRanges>,
    /// The number of writes in progress.
    writing: usize,
}

#[derive(Default)]
pub(super) struct EmptyRanges {
    state: Mutex<State>,
}

impl EmptyRanges {
    /// Removes the keys that a batch puts from all ranges. Must be called before the batch is
    /// written, and be followed by [`EmptyRanges::end_write`].
    pub(super) fn begin_write(&self, batch: &Batch) {
        let mut state = self.state.lock();
        state.writing += 1;
        if state.spaces.is_empty() {
            return;
        }
        for (space, operation) in batch.iter() {
            if let BatchOperation::Put { key, .. } = operation
                && let Some(known) = state.spaces.get_mut(&space)
            {
                known.exclude(key);
            }
        }
    }

    pub(super) fn end_write(&self) {
        self.state.lock().writing -= 1;
    }

    /// Removes and returns the next part of `rest` that a scan must read at sequence number
    /// `snapshot`. The part is empty if there is none.
    pub(super) fn next_part(
        &self,
        (space, direction): (Space, Direction),
        rest: &mut KeyInterval,
        snapshot: u64,
    ) -> KeyInterval {
        let mut part = rest.clone();
        if let Some(known) = self.state.lock().spaces.get(&space) {
            known.narrow(&mut part, direction, snapshot);
        }
        match direction {
            Direction::Forward => rest.from.clone_from(&part.to),
            Direction::Backward => rest.to.clone_from(&part.from),
        }
        part
    }

    /// Starts a probe of the first part of `keys` that is not known to be empty, and returns that
    /// part. The caller must then call [`EmptyRanges::end_probe`]. Returns `None` if there is no
    /// such part, or if a write or another probe is in progress.
    pub(super) fn begin_probe(
        &self,
        (space, direction): (Space, Direction),
        keys: &KeyInterval,
    ) -> Option<KeyInterval> {
        let mut state = self.state.lock();
        if state.writing > 0 {
            return None;
        }
        let known = state.spaces.entry(space).or_default();
        let mut part = keys.clone();
        known.narrow(&mut part, direction, u64::MAX);
        if known.probe.is_some() || part.is_empty() {
            return None;
        }
        known.probe = Some((part.clone(), direction));
        Some(part)
    }

    /// Ends a probe. `found` holds the sequence number of the state that it read, and the first
    /// key that may be live. It is `None` if the read failed.
    pub(super) fn end_probe(&self, space: Space, found: Option<(u64, Option<&[u8]>)>) {
        let mut state = self.state.lock();
        let Some(known) = state.spaces.get_mut(&space) else { return };
        let Some(((mut keys, direction), (since, live))) = known.probe.take().zip(found) else {
            return;
        };
        if let Some(live) = live {
            keys.end_before(live, direction);
        }
        known.insert(keys.from, EmptyRange { to: keys.to, since, oldest: since });
        if known.ranges.len() >= 2 * known.merged + UNMERGED_MAX {
            known.merge(since);
        }
    }
}

impl SpaceRanges {
    /// Returns the range that contains `key`, with its first key.
    fn containing(&self, key: &[u8]) -> Option<(&Vec<u8>, &EmptyRange)> {
        let mut before = self.ranges.range::<[u8], _>((Bound::Unbounded, Bound::Included(key)));
        before.next_back().filter(|(_, range)| key < range.to.as_slice())
    }

    fn insert(&mut self, from: Vec<u8>, range: EmptyRange) {
        if self.ranges.len() >= RANGES_MAX {
            self.ranges.clear();
            self.merged = 0;
        } else if from < range.to && from.len().max(range.to.len()) <= KEY_BYTES_MAX {
            self.ranges.insert(from, range);
        }
    }

    fn exclude(&mut self, key: &[u8]) {
        if let Some((probe, direction)) = &mut self.probe
            && (probe.from.as_slice()..probe.to.as_slice()).contains(&key)
        {
            probe.end_before(key, *direction);
        }
        let Some(from) = self.containing(key).map(|(from, _)| from.clone()) else { return };
        let Some(range) = self.ranges.remove(&from) else { return };
        self.insert(from, EmptyRange { to: key.to_vec(), ..range });
        self.insert(successor(key), range);
    }

    /// Narrows `keys` to its first part, in scan order, that is not known to be empty at sequence
    /// number `snapshot`.
    fn narrow(&self, keys: &mut KeyInterval, direction: Direction, snapshot: u64) {
        if keys.is_empty() {
            return;
        }
        let (mut from, mut to) = (keys.from.as_slice(), keys.to.as_slice());
        let first = self.containing(from).map_or(from, |(first, _)| first.as_slice());
        let overlapping =
            self.ranges.range::<[u8], _>((Bound::Included(first), Bound::Excluded(to)));
        let mut known = overlapping
            .filter(|(_, range)| range.since <= snapshot)
            .map(|(first, range)| (first.as_slice(), range.to.as_slice()));
        match direction {
            Direction::Forward => {
                for (start, end) in known {
                    if start > from {
                        to = start;
                        break;
                    }
                    from = end;
                }
            }
            Direction::Backward => {
                while let Some((start, end)) = known.next_back() {
                    if end < to {
                        from = end;
                        break;
                    }
                    to = start;
                }
            }
        }
        *keys = KeyInterval { from: from.to_vec(), to: to.to_vec() };
    }

    /// Merges adjacent ranges of similar age, as in an exponential histogram. Merging all of them
    /// would make a long range useless to every snapshot that predates its latest extension.
    fn merge(&mut self, now: u64) {
        let mut merged: Vec<(Vec<u8>, EmptyRange)> = Vec::new();
        for (from, range) in std::mem::take(&mut self.ranges) {
            if let Some((_, last)) = merged.last_mut().filter(|(_, last)| last.to == from) {
                let (since, oldest) = (last.since.max(range.since), last.oldest.min(range.oldest));
                if since - oldest <= now.saturating_sub(since) {
                    *last = EmptyRange { to: range.to, since, oldest };
                    continue;
                }
            }
            merged.push((from, range));
        }
        self.merged = merged.len();
        self.ranges = merged.into_iter().collect();
    }
}
