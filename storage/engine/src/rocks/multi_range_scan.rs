//! Multi-range scans that reuse one RocksDB iterator.
//!
//! Creating an iterator is expensive, while a seek to a nearby key usually stays in the current
//! block. The iterator's position after one range can also show that the following ranges are
//! empty.
//!
//! The drawback is that the shared iterator runs past the end of a range to the next live key,
//! possibly over many tombstones. If it skips too many, or if a range is long, the scan reads the
//! rest of that range with a dedicated iterator. The same happens when it misses the block cache.

use super::Store;
use super::errors::{is_cache_miss, skipped_too_many, to_engine_error};
use super::tombstone_scan::{SKIPPED_MAX, lower_key, upper_key};
use crate::cold_reads::{CacheMiss, Prefetcher, check_may_wait};
use crate::{Direction, EngineResult, EntryVisitor, KeyRange, Space};
use quire_allocator::ExternalMemory;
use rocksdb::{DB, DBRawIteratorWithThreadMode, ReadOptions};
use std::ops::{Bound, RangeBounds};

/// After the shared iterator has read this many entries of one range, a dedicated iterator reads
/// the rest of that range.
const SHORT_RANGE: usize = 256;

/// On a slow disk, the first entries of up to this many ranges are loaded in parallel.
const PREFETCHED_MAX: usize = 128;

/// Callback that scans one range with a dedicated iterator.
pub(super) type SingleRangeScanner<'s> =
    dyn Fn(KeyRange<'_>, &mut EntryVisitor<'_>) -> EngineResult<()> + 's;

/// How the shared iterator's scan of one range ended.
enum RangeEnd {
    Passed,
    /// All ranges are exhausted, or the visitor stopped the scan.
    Last,
    /// The shared iterator stopped after this many entries of the range. The rest of the range has
    /// not been read.
    Within(usize),
}

impl Store {
    /// Scans disjoint ranges, given in scan order. The read options and the `scan_single` callback
    /// must use the same snapshot.
    pub(super) fn scan_ranges(
        &self,
        options: impl Fn() -> ReadOptions,
        (space, ranges, direction): (Space, &[KeyRange<'_>], Direction),
        visit: &mut EntryVisitor<'_>,
        scan_single: &SingleRangeScanner<'_>,
    ) -> EngineResult<()> {
        let family = self.family(space)?;
        let sentinels = self.sentinels(space);
        let visit = &mut sentinels.hide(visit);
        let ranges = ranges.iter().map(|range| sentinels.exclude(*range));
        let ranges: Vec<KeyRange<'_>> = ranges.filter(|range| !range.is_empty()).collect();

        let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else { return Ok(()) };
        let span = match direction {
            Direction::Forward => KeyRange { lower: first.lower, upper: last.upper },
            Direction::Backward => KeyRange { lower: last.lower, upper: first.upper },
        };
        let open = || {
            let mut reads = options();
            if let Some(from) = lower_key(span) {
                reads.set_iterate_lower_bound(from);
            }
            if let Some(to) = upper_key(span) {
                reads.set_iterate_upper_bound(to);
            }
            reads.set_max_skippable_internal_keys(SKIPPED_MAX);
            self.db.raw_iterator_cf_opt(family, self.disk.cache_only(reads))
        };

        // Only `scan_single` can enter a deleted range.
        let may_be_deleted = self.may_be_deleted(space, span);
        let mut shared = None;
        let mut last_key = Vec::new();
        let mut prefetched_to = 0;
        for (position, range) in ranges.iter().enumerate() {
            let end = match may_be_deleted {
                true => RangeEnd::Within(0),
                false => {
                    walk(shared.get_or_insert_with(open), (range, direction), &mut last_key, visit)?
                }
            };
            match end {
                RangeEnd::Passed => {}
                RangeEnd::Last => return Ok(()),
                RangeEnd::Within(count) => {
                    // The rest of the range may wait for the disk, during which no blocks should be pinned.
                    shared = None;

                    let has_missed_early = count < SHORT_RANGE && !may_be_deleted;
                    if has_missed_early && position >= prefetched_to && self.disk.is_slow() {
                        prefetched_to = position + PREFETCHED_MAX;
                        let miss =
                            |range: &KeyRange<'_>| self.range_miss(space, *range, direction, false);
                        let ahead = ranges.iter().skip(position).take(PREFETCHED_MAX);
                        let misses: Vec<CacheMiss> = ahead.map(miss).collect();
                        check_may_wait(&misses)?;
                        self.load(&misses);
                    }
                    let last = (count > 0).then_some(last_key.as_slice());
                    let mut has_stopped = false;
                    scan_single(remaining_range(*range, last, direction), &mut |key, value| {
                        let flow = visit(key, value);
                        has_stopped = flow.is_break();
                        flow
                    })?;
                    if has_stopped {
                        return Ok(());
                    }
                }
            }
        }
        Ok(())
    }
}

/// Visits the entries of a range, seeking only if necessary. Stores the last visited key in
/// `last_key`.
fn walk(
    entries: &mut DBRawIteratorWithThreadMode<'_, DB>,
    (range, direction): (&KeyRange<'_>, Direction),
    last_key: &mut Vec<u8>,
    visit: &mut EntryVisitor<'_>,
) -> EngineResult<RangeEnd> {
    let (begin, end) = match direction {
        Direction::Forward => ((range.lower, Bound::Unbounded), (Bound::Unbounded, range.upper)),
        Direction::Backward => ((Bound::Unbounded, range.upper), (range.lower, Bound::Unbounded)),
    };
    let is_in = |bounds: &(Bound<&[u8]>, Bound<&[u8]>), key: &[u8]| {
        RangeBounds::<[u8]>::contains(bounds, key)
    };
    if !entries.key().is_some_and(|key| is_in(&begin, key)) {
        seek(entries, range, direction);
    }
    for count in 0..SHORT_RANGE {
        let Some((key, value)) = entries.item() else {
            // An iterator also becomes invalid on error, so check its status.
            return match entries.status() {
                Ok(()) => Ok(RangeEnd::Last),
                Err(error) if skipped_too_many(&error) || is_cache_miss(&error) => {
                    Ok(RangeEnd::Within(count))
                }
                Err(error) => Err(to_engine_error(error)),
            };
        };
        if !is_in(&end, key) {
            return Ok(RangeEnd::Passed);
        }
        let _pinned = ExternalMemory::borrowed(value.len());
        if visit(key, value).is_break() {
            return Ok(RangeEnd::Last);
        }
        last_key.clear();
        last_key.extend_from_slice(key);
        match direction {
            Direction::Forward => entries.next(),
            Direction::Backward => entries.prev(),
        }
    }
    Ok(RangeEnd::Within(SHORT_RANGE))
}

fn seek(
    entries: &mut DBRawIteratorWithThreadMode<'_, DB>,
    range: &KeyRange<'_>,
    direction: Direction,
) {
    match (direction, range.lower, range.upper) {
        (Direction::Forward, Bound::Unbounded, _) => entries.seek_to_first(),
        (Direction::Forward, Bound::Included(key), _) => entries.seek(key),
        (Direction::Forward, Bound::Excluded(key), _) => {
            entries.seek(key);
            if entries.key() == Some(key) {
                entries.next();
            }
        }
        (Direction::Backward, _, Bound::Unbounded) => entries.seek_to_last(),
        (Direction::Backward, _, Bound::Included(key)) => entries.seek_for_prev(key),
        (Direction::Backward, _, Bound::Excluded(key)) => {
            entries.seek_for_prev(key);
            if entries.key() == Some(key) {
                entries.prev();
            }
        }
    }
}

/// Returns the part of `range` after the last visited key, or all of it if no key was visited.
pub(super) fn remaining_range<'r>(
    range: KeyRange<'r>,
    last: Option<&'r [u8]>,
    direction: Direction,
) -> KeyRange<'r> {
    match (last, direction) {
        (None, _) => range,
        (Some(last), Direction::Forward) => KeyRange { lower: Bound::Excluded(last), ..range },
        (Some(last), Direction::Backward) => KeyRange { upper: Bound::Excluded(last), ..range },
    }
}
