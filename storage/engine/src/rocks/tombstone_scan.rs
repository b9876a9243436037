//! Range scans that seek past long runs of tombstones.
//!
//! A queue deletes at the head of an index and scans from that head again. RocksDB steps over every
//! tombstone until a compaction removes it, so each scan would be slower than the last. An iterator
//! therefore gives up after a few tombstones. The scan then reads only the parts of its range that
//! `empty_ranges` does not know to be empty, and records the runs that it finds there.
//!
//! A long run, also of versions that are newer than the snapshot, is crossed in steps. Between them, the
//! scan can yield or be aborted.
//!
//! An iterator also gives up when it misses the block cache, so that the scan can wait for the disk.
//! Invisible entries can be large, so a read from a slow disk skips only a few of them.

#[cfg(test)]
mod tests;

use super::Store;
use super::deleted_ranges::{ScanSource, ignoring_range_tombstones};
use super::disk::LARGE_LOAD_STEP;
use super::empty_ranges::KeyInterval;
use super::errors::{is_cache_miss, skipped_too_many, to_engine_error};
use super::multi_range_scan::remaining_range;
use super::read::successor;
use crate::cold_reads::{ValueBound, check_may_wait};
use crate::read_restriction::assert_readable;
use crate::{Direction, EngineResult, EntryVisitor, KeyRange, Space};
use quire_allocator::{ExternalMemory, infallible};
use quire_file_hook::{SeekEnd, partial_seek, with_opening_downloads, without_opening_downloads};
use rocksdb::{DB, DBRawIteratorWithThreadMode, ReadOptions};
use std::ops::{Bound, ControlFlow};
use std::time::Instant;

/// An iterator gives up after skipping this many consecutive tombstones and invisible versions,
/// which costs about as much as creating a few iterators.
pub(super) const SKIPPED_MAX: u64 = 64;
/// The limit grows by this factor whenever a scan reaches it again, so that a scan over many runs
/// needs few iterators.
const LIMIT_GROWTH: u64 = 8;
/// The limit stops growing at this number of entries, which take about a millisecond.
const LONG_RUN: u64 = 4096;
/// The number of entries in one step through a long run.
pub(super) const STEP_ENTRIES: u64 = 4 * LONG_RUN;
/// RocksDB's value for an iterator that never gives up.
const NO_LIMIT: u64 = 0;

/// How an iterator's pass over a range ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PassEnd {
    /// The visitor stopped the scan.
    Stopped,
    Exhausted,
    /// The iterator reached its limit of skipped entries.
    Interrupted,
    /// A cache-only iterator needs the disk.
    Missed,
}

impl Store {
    /// Scans a range, and keeps an iterator open while the visitor runs.
    pub(super) fn scan_in_place(
        &self,
        source: ScanSource<'_>,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        let sentinels = self.sentinels(space);
        let range = sentinels.exclude(range);
        let visit = &mut sentinels.hide(visit);
        if range.is_empty() {
            return self.family(space).map(|_| ());
        }
        let scan = (space, direction);
        let mut pass = |range: KeyRange<'_>, limit| self.pass(source, limit, scan, range, visit);
        // Only copies of a whole key space have no upper bound.
        let Some(to) = upper_key(range) else { return pass(range, NO_LIMIT).map(|_| ()) };
        let (PassEnd::Interrupted, last) = pass(range, SKIPPED_MAX)? else { return Ok(()) };
        let mut rest = interval_to(range, to);
        last.iter().for_each(|last| rest.start_after(last, direction));
        let mut limit = SKIPPED_MAX;
        loop {
            let mut part = self.empty.next_part(scan, &mut rest, source.snapshot.sequence_number());
            if part.is_empty() {
                return Ok(());
            }
            let (end, last) = pass(part.as_range(), limit)?;
            match end {
                PassEnd::Stopped => return Ok(()),
                // Close the hole that a key left between two empty ranges.
                PassEnd::Exhausted if last.is_none() && !rest.is_empty() => self.probe(scan, &part),
                PassEnd::Exhausted => {}
                PassEnd::Interrupted | PassEnd::Missed => {
                    last.iter().for_each(|last| part.start_after(last, direction));

                    let before = part.clone();
                    if limit >= LONG_RUN {
                        (self.options.on_long_read)();
                        self.skip_one_step(source, scan, &mut part)?;
                    }
                    self.probe(scan, &before);

                    // If the step failed, a longer pass reports the error.
                    if part == before {
                        limit = limit.saturating_mul(LIMIT_GROWTH);
                    }
                    match direction {
                        Direction::Forward => rest.from = part.from,
                        Direction::Backward => rest.to = part.to,
                    }
                }
            }
        }
    }

    /// Like [`visit_all`], but continues with a new iterator after each cache miss, so it never
    /// returns [`PassEnd::Missed`]. Skips at most `limit` consecutive entries.
    fn pass(
        &self,
        source: ScanSource<'_>,
        limit: u64,
        scan @ (space, direction): (Space, Direction),
        range: KeyRange<'_>,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<(PassEnd, Option<Vec<u8>>)> {
        let options = |limit| {
            let mut reads = source.options();
            reads.set_max_skippable_internal_keys(limit);
            reads
        };
        // This limit also grows if steps make no progress, and `NO_LIMIT` remains as it is.
        let cold_limit = limit.div_ceil(LONG_RUN) * SKIPPED_MAX;

        let mut entries = self.iterator(self.disk.cache_only(options(limit)), scan, range)?;
        let (mut last, mut has_loaded) = (None, false);
        loop {
            let (end, reached) =
                without_opening_downloads(|| visit_all(entries, direction, visit))?;
            let has_advanced = reached.is_some();
            last = reached.or(last);
            if end != PassEnd::Missed {
                return Ok((end, last));
            }
            let rest = remaining_range(range, last.as_deref(), direction);
            if rest.is_empty() {
                return Ok((PassEnd::Exhausted, last));
            }
            let with_disk = |limit| self.disk.measure(|| self.iterator(options(limit), scan, rest));
            if !self.disk.is_slow() {
                entries = with_disk(limit)?;
                continue;
            }
            let miss = self.range_miss(space, rest, direction, has_advanced);
            check_may_wait(std::slice::from_ref(&miss))?;
            entries = if has_loaded && !has_advanced {
                // The cache did not keep the loaded data, so read the rest directly. If the load has
                // reached its limit instead, so does this read.
                self.disk.wait(miss.value_bound(), || with_disk(cold_limit))?
            } else {
                // Only load the data during the wait, because the visitor needs a CPU.
                self.disk.wait(miss.value_bound(), || self.load_one(|| options(cold_limit), &miss));
                self.iterator(self.disk.cache_only(options(limit)), scan, rest)?
            };
            has_loaded = true;
        }
    }

    /// Removes a bounded number of invisible entries from the start of `keys`.
    fn skip_one_step(
        &self,
        source: ScanSource<'_>,
        scan @ (space, direction): (Space, Direction),
        keys: &mut KeyInterval,
    ) -> EngineResult<()> {
        let options = || source.options();
        match self.seek(self.without_waiting(options()), STEP_ENTRIES, scan, keys) {
            SeekEnd::Failed => {
                let miss = self.range_miss(space, keys.as_range(), direction, false);
                check_may_wait(std::slice::from_ref(&miss))?;
                self.skip_one_cold_step(options, miss.value_bound(), scan, keys);
            }
            end => advance(keys, end, direction),
        }
        Ok(())
    }

    /// Makes one step in several short waits for the disk. Stops early at a visible key or a failed read.
    pub(super) fn skip_one_cold_step(
        &self,
        options: impl Fn() -> ReadOptions,
        bound: ValueBound,
        scan @ (_, direction): (Space, Direction),
        keys: &mut KeyInterval,
    ) {
        let mut skipped = 0;
        let mut seek_during_one_wait = || {
            let started = Instant::now();
            loop {
                let before = keys.clone();
                let end =
                    with_opening_downloads(|| self.seek(options(), SKIPPED_MAX, scan, &before));
                advance(keys, end, direction);
                // Consecutive seeks overlap, and together must load all that a cache-only step needs.
                skipped += SKIPPED_MAX / 2;

                if skipped >= STEP_ENTRIES || keys.is_empty() || *keys == before {
                    return ControlFlow::Break(());
                }
                if started.elapsed() >= LARGE_LOAD_STEP {
                    return ControlFlow::Continue(());
                }
            }
        };

        while self.disk.wait(bound, &mut seek_during_one_wait).is_continue() {
            (self.options.on_long_read)();
        }
    }

    /// Seeks the first live key of `keys` in the current state, and records the range that it crosses as
    /// empty. Errors are ignored, because the scan reports any that affect its snapshot.
    fn probe(&self, scan: (Space, Direction), keys: &KeyInterval) {
        let Some(keys) = self.empty.begin_probe(scan, keys) else { return };

        // A probe that never ends would prevent all later ones.
        infallible(|| {
            let reads = self.without_waiting(ignoring_range_tombstones());
            let end = self.seek(reads, STEP_ENTRIES, scan, &keys);

            // The iterator's state is no newer than this.
            let since = self.db.latest_sequence_number();
            let found = match &end {
                SeekEnd::At(key) => Some((since, Some(key.as_slice()))),
                SeekEnd::Exhausted => Some((since, None)),
                SeekEnd::Failed => None,
            };
            self.empty.end_probe(scan.0, found);
        });
    }

    /// Seeks the first visible key of `keys`, but stops after `limit` invisible entries.
    fn seek(
        &self,
        mut reads: ReadOptions,
        limit: u64,
        (space, direction): (Space, Direction),
        keys: &KeyInterval,
    ) -> SeekEnd {
        reads.set_iterate_range(keys.from.as_slice()..keys.to.as_slice());
        reads.set_max_skippable_internal_keys(limit);
        let Some(family) = self.options.spaces.get(usize::from(space.0)) else {
            return SeekEnd::Failed;
        };
        partial_seek(&self.db, family, &reads, direction == Direction::Forward)
    }

    fn without_waiting(&self, reads: ReadOptions) -> ReadOptions {
        if self.disk.is_slow() { self.disk.cache_only(reads) } else { reads }
    }

    /// Returns an iterator that is positioned at the first entry of `range`, in scan order.
    pub(super) fn iterator(
        &self,
        mut reads: ReadOptions,
        (space, direction): (Space, Direction),
        range: KeyRange<'_>,
    ) -> EngineResult<DBRawIteratorWithThreadMode<'_, DB>> {
        assert_readable(space);

        // With bounds set, RocksDB stops at the end of the range and applies adaptive readahead to
        // long forward scans.
        if let Some(from) = lower_key(range) {
            reads.set_iterate_lower_bound(from);
        }
        if let Some(to) = upper_key(range) {
            reads.set_iterate_upper_bound(to);
        }
        let mut entries = self.db.raw_iterator_cf_opt(self.family(space)?, reads);
        match direction {
            Direction::Forward => entries.seek_to_first(),
            Direction::Backward => entries.seek_to_last(),
        }
        Ok(entries)
    }
}

/// Removes the keys that a seek has crossed.
fn advance(keys: &mut KeyInterval, end: SeekEnd, direction: Direction) {
    match (end, direction) {
        (SeekEnd::At(key), _) => keys.start_at(&key, direction),
        (SeekEnd::Exhausted, Direction::Forward) => keys.from.clone_from(&keys.to),
        (SeekEnd::Exhausted, Direction::Backward) => keys.to.clone_from(&keys.from),
        (SeekEnd::Failed, _) => {}
    }
}

/// Visits an iterator's entries. Also returns the last key after which the visitor continued.
fn visit_all(
    mut entries: DBRawIteratorWithThreadMode<'_, DB>,
    direction: Direction,
    visit: &mut EntryVisitor<'_>,
) -> EngineResult<(PassEnd, Option<Vec<u8>>)> {
    let mut last = None;
    while let Some((key, value)) = entries.item() {
        let _pinned = ExternalMemory::borrowed(value.len());
        if visit(key, value).is_break() {
            return Ok((PassEnd::Stopped, last));
        }
        key.clone_into(last.get_or_insert_default());
        match direction {
            Direction::Forward => entries.next(),
            Direction::Backward => entries.prev(),
        }
    }
    // An iterator also becomes invalid on error, so check its status.
    match entries.status() {
        Ok(()) => Ok((PassEnd::Exhausted, last)),
        Err(error) if skipped_too_many(&error) => Ok((PassEnd::Interrupted, last)),
        Err(error) if is_cache_miss(&error) => Ok((PassEnd::Missed, last)),
        Err(error) => Err(to_engine_error(error)),
    }
}

/// Returns the keys from the start of `range` up to `to`.
pub(super) fn interval_to(range: KeyRange<'_>, to: Vec<u8>) -> KeyInterval {
    KeyInterval { from: lower_key(range).unwrap_or_default(), to }
}

/// Returns the range's inclusive lower bound.
pub(super) fn lower_key(range: KeyRange<'_>) -> Option<Vec<u8>> {
    match range.lower {
        Bound::Included(key) => Some(key.to_vec()),
        Bound::Excluded(key) => Some(successor(key)),
        Bound::Unbounded => None,
    }
}

/// Returns the range's exclusive upper bound.
pub(super) fn upper_key(range: KeyRange<'_>) -> Option<Vec<u8>> {
    match range.upper {
        Bound::Included(key) => Some(successor(key)),
        Bound::Excluded(key) => Some(key.to_vec()),
        Bound::Unbounded => None,
    }
}
