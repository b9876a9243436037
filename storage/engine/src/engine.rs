//! The storage engine traits.
//!
//! Scans use internal iteration (the engine calls a visitor), so no iterator borrows from a
//! snapshot and an idle reader pins no iterator resources.

use crate::{Batch, CompactionBacklog, EngineResult, Prefetcher};
use std::cell::Cell;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// Identifies a key space (column family) by its index in the list passed when the store was
/// opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Space(pub u8);

/// Keys that are grouped by collection or index: each consists of `prefix`, a four-byte id, and at least one more byte.
#[derive(Clone, Copy, Debug)]
pub struct KeysById {
    pub space: Space,
    pub prefix: &'static [u8],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Forward,
    Backward,
}

#[derive(Clone, Copy, Debug)]
pub struct KeyRange<'a> {
    pub lower: Bound<&'a [u8]>,
    pub upper: Bound<&'a [u8]>,
}

impl<'a> KeyRange<'a> {
    pub const ALL: KeyRange<'static> =
        KeyRange { lower: Bound::Unbounded, upper: Bound::Unbounded };

    /// Returns the half-open range `[lower, upper)`.
    pub fn between(lower: &'a [u8], upper: &'a [u8]) -> KeyRange<'a> {
        KeyRange { lower: Bound::Included(lower), upper: Bound::Excluded(upper) }
    }

    /// Returns true if the range can contain no key, including when its bounds are reversed.
    pub fn is_empty(&self) -> bool {
        match (self.lower, self.upper) {
            (_, Bound::Excluded([])) => true,
            (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
            (Bound::Included(lower), Bound::Included(upper)) => lower > upper,
            (Bound::Included(lower), Bound::Excluded(upper))
            | (Bound::Excluded(lower), Bound::Included(upper)) => lower >= upper,
            // The immediate successor of `lower` is `lower` followed by a zero byte.
            (Bound::Excluded(lower), Bound::Excluded(upper)) => {
                lower >= upper || upper.strip_prefix(lower) == Some(&[0])
            }
        }
    }
}

/// The durability of a write when the call returns. After a crash, the surviving batches are always
/// a prefix of those written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// The batch and all earlier batches survive a power failure.
    Synced,
    /// The batch is in memory only and becomes durable with the next flush, atomically and in write
    /// order.
    Unsynced,
}

/// Scan callback that receives each key and value. Returning `Break` stops the scan.
pub type EntryVisitor<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// A progress callback that periodically receives the current key while a scan skips entries that
/// its reader cannot see. Returning `Break` stops the scan.
pub type ScanProgressVisitor<'a> = dyn FnMut(&[u8]) -> ControlFlow<()> + 'a;

/// Read access to the live engine or to a snapshot of it.
pub trait Read: Send + Sync {
    /// Calls `visit` with the value of `key`. Returns false if the key does not exist.
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool>;

    /// Batched point lookup. Calls `visit` once per key, in order, with the key's index in `keys`.
    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()>;

    /// Scans `range` until the visitor breaks. The scan sees a consistent state, unaffected by
    /// concurrent writes, including the visitor's own.
    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()>;

    /// Like `scan`, but calls a progress callback while skipping entries that are invisible to this
    /// reader, so that the caller can interrupt the scan. The callback receives the current key;
    /// all visible entries up to that key have been visited.
    fn scan_with_progress(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
        _: &mut ScanProgressVisitor<'_>,
    ) -> EngineResult<()> {
        self.scan(space, range, direction, visit)
    }

    /// Scans several ranges, which must be disjoint and ordered in `direction`. Each range is read
    /// from a consistent state.
    fn scan_ranges(
        &self,
        space: Space,
        ranges: &[KeyRange<'_>],
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
        on_progress: &mut ScanProgressVisitor<'_>,
    ) -> EngineResult<()> {
        let flow = Cell::new(ControlFlow::Continue(()));
        let noted = |next: ControlFlow<()>| {
            flow.set(next);
            next
        };
        for range in ranges {
            let visit: &mut EntryVisitor<'_> = &mut |key, value| noted(visit(key, value));
            self.scan_with_progress(space, *range, direction, visit, &mut |key| {
                noted(on_progress(key))
            })?;
            if flow.get().is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Returns the engine's prefetcher while reads miss the cache and wait for a slow disk. A reader
    /// that wraps another one forwards this call.
    fn prefetcher(&self) -> Option<&dyn Prefetcher> {
        None
    }

    fn get(&self, space: Space, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        let mut found = None;
        self.get_with(space, key, &mut |value| found = Some(value.to_vec()))?;
        Ok(found)
    }
}

/// The size from which an engine may store a value apart from its key. Such values are read one at
/// a time, without readahead, so smaller ones would be slow to scan from disk.
pub const LARGE_VALUE_BYTES: u64 = 64 << 10;

pub trait Engine: Read {
    /// Returns a snapshot of the current state, unaffected by later writes.
    fn snapshot(&self) -> Arc<dyn Read>;

    fn write(&self, batch: &Batch, durability: Durability) -> EngineResult<()>;

    /// Makes all earlier writes durable.
    fn flush(&self) -> EngineResult<()>;

    /// Returns the value of `key` that would survive a power failure now. An engine that cannot
    /// distinguish durable from unsynced data flushes first.
    fn get_durable(&self, space: Space, key: &[u8]) -> EngineResult<Option<Vec<u8>>>;

    /// Estimates the size of `range` on disk and in memtables. May omit values of at least
    /// [`LARGE_VALUE_BYTES`].
    fn approximate_bytes(&self, space: Space, range: KeyRange<'_>) -> u64;

    /// Reclaims the disk space of deleted and overwritten values in `range`. Slow, but does not
    /// block reads or writes.
    fn compact(&self, space: Space, range: KeyRange<'_>) -> EngineResult<()>;

    /// Reads every live block from disk, bypassing caches, and verifies its checksum. The error
    /// names the corrupt file.
    fn verify_checksums(&self) -> EngineResult<()>;

    /// Atomically and durably replaces the whole store with `content`, without reading its files.
    /// Returns false, and does nothing, if the engine does not support this.
    fn reset(&self, _content: &Batch) -> EngineResult<bool> {
        Ok(false)
    }

    /// Limits the read caches to `bytes`, or to their configured capacity if that is less, and evicts
    /// the excess.
    fn limit_caches(&self, _bytes: usize) {}

    /// Returns `None` if the engine needs no compactions.
    fn compaction_backlog(&self) -> Option<CompactionBacklog> {
        None
    }

    fn stats(&self) -> EngineStats;
}

/// Engine statistics for `serverStatus` and metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EngineStats {
    pub name: &'static str,
    /// Total size of all live data files.
    pub disk_bytes: u64,
    /// The part of `disk_bytes` that holds large values, including obsolete ones.
    pub blob_bytes: u64,
    pub memtable_bytes: u64,
    pub cache_bytes: u64,
    pub cache_capacity_bytes: u64,
    pub pending_compaction_bytes: u64,
    /// True while the engine stops or throttles writes so that flushes and compactions can catch
    /// up.
    pub write_stalled: bool,
    pub background_errors: u64,
    pub bucket: Option<BucketStats>,
}

/// Statistics of a store whose table files are in a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BucketStats {
    /// `None` while the store is moving back to the local disk.
    pub capacity_bytes: Option<u64>,
    pub local_bytes: u64,
    pub remote_bytes: u64,
    /// The part of `local_bytes` that is not in the bucket.
    pub pending_bytes: u64,
    /// File reads, other than those of compactions, that the local disk has served.
    pub hits: u64,
    pub misses: u64,
    pub requests: u64,
    pub failed_requests: u64,
    pub downloaded_bytes: u64,
    pub uploaded_bytes: u64,
    pub damaged_tables: u64,
    pub is_available: bool,
}
