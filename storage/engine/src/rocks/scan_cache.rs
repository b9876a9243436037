//! The scan cache: contiguous copies of recently scanned key ranges.
//!
//! A RocksDB iterator merges several files and memtables, which costs about 0.3 µs per entry even
//! when all data is in memory. Long snapshot scans therefore copy their entries into cache pages,
//! which later scans read sequentially. The cache is transparent to callers.
//!
//! ```text
//!   keys of a collection   a ·········· f ·········· m ·········· r ····· z
//!   pages                  [ a b c d e ][ f g ... l ]              [ r ... ]
//!   a scan                 ── page ─────── page ─────► RocksDB ───► page ──►
//!                                                      └─ copied into new pages
//! ```
//!
//! A page covers a key range completely, so it also proves that other keys in the range are absent.
//! A write invalidates the pages covering its keys before it takes effect; see `area` for why stale
//! pages are never read. Scans of the live store and whole-store copies bypass the cache.
//!
//! Batched lookups in a snapshot also use pages, and create them for ranges that are rarely
//! written.
//!
//! Pages borrow memory from the block cache. When the budget is exhausted, only a fraction of new
//! pages is admitted, each evicting a page that was not read recently, so that one full scan cannot
//! flush the cache.

mod area;
mod area_set;
mod budget;
mod cached_scan;
mod first_key;
mod lookup;
mod page;
mod recent_writes;
mod recorder;
#[cfg(test)]
mod tests;

pub(super) use lookup::PageLookup;
pub(super) use page::PageLookupResult;

use crate::{Batch, KeyRange, Space};
use area::PageArea;
use area_set::{AREAS, AreaSet, MAX_CACHED_SPACES, area_of};
use budget::ScanCacheBudget;
use cached_scan::CachedScan;
use page::{ScanPage, ScanPageBuilder};
use parking_lot::Mutex;
use quire_allocator::unattributed;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

/// When the scan cache is full, only one in every `ADMISSION_INTERVAL` new pages is admitted,
/// evicting an existing page.
const ADMISSION_INTERVAL: usize = 8;
/// Maximum number of pages examined per eviction.
const MAX_EVICTION_PROBES: usize = 16;
/// A page counts for at least the page size divided by this, because its small allocations can each pin a slab.
const CHARGE_MIN_DIVISOR: usize = 4;

pub(super) struct ScanCache {
    /// Page size limit. Zero disables the cache.
    page_bytes: usize,
    /// The cache shards of all key spaces, indexed by `space * AREAS + shard`.
    areas: Vec<PageArea>,
    budget: ScanCacheBudget,
    /// Eviction queue (second chance). May contain pages that were already invalidated.
    queue: Mutex<VecDeque<Weak<ScanPage>>>,
    attempts_while_full: AtomicUsize,
    writes: AtomicU64,
}

/// The scan cache shards that an in-progress write batch affects.
#[derive(Default)]
pub(super) struct ScanCacheWrite {
    number: u64,
    /// The affected shards that have cached pages. Only these track the written keys.
    tracked: AreaSet,
    others: AreaSet,
}

impl ScanCache {
    /// Creates a scan cache that shares `total` bytes with the RocksDB block cache `blocks`.
    pub(super) fn new(
        page_bytes: usize,
        spaces: usize,
        blocks: rocksdb::Cache,
        total: usize,
    ) -> ScanCache {
        let spaces = if page_bytes == 0 { 0 } else { spaces.min(MAX_CACHED_SPACES) };
        ScanCache {
            page_bytes,
            areas: (0..spaces * AREAS).map(PageArea::numbered).collect(),
            budget: ScanCacheBudget::new(blocks, total),
            queue: Mutex::default(),
            attempts_while_full: AtomicUsize::new(0),
            writes: AtomicU64::new(0),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.budget.used()
    }

    /// Changes the combined capacity of this cache and the block cache, and evicts the excess.
    pub(super) fn limit_total(&self, total: usize) {
        self.budget.set_total(total);

        // An attempt fails if it only takes second chances away, which the next round makes up for.
        let attempts = 2 * self.queue.lock().len();
        for _ in (0..attempts).take_while(|_| self.budget.used() > self.budget.limit()) {
            self.evict_one();
        }
        self.budget.evict_excess_blocks();
    }

    /// Invalidates the cached pages that cover the batch's keys, and prevents those keys from being
    /// cached again until `end_write`. Must be called before the batch is written.
    pub(super) fn begin_write(&self, batch: &Batch) -> ScanCacheWrite {
        let mut write = ScanCacheWrite::default();
        if self.areas.is_empty() {
            return write;
        }
        write.number = self.writes.fetch_add(1, Ordering::Relaxed);
        for area in self.each(&AreaSet::of(batch)) {
            let is_tracked = area.begin_write(write.number);
            let areas = if is_tracked { &mut write.tracked } else { &mut write.others };
            areas.insert(area.number);
        }
        if write.tracked.iter().next().is_some() {
            self.track_changes(&write, batch);
        }
        write
    }

    fn track_changes(&self, write: &ScanCacheWrite, batch: &Batch) {
        for (space, operation) in batch.iter() {
            for number in write.tracked.changed_by(space, operation) {
                if let Some(area) = self.areas.get(number) {
                    area.track_change(write.number, operation);
                }
            }
        }
        self.each(&write.tracked).for_each(PageArea::finish_tracking);
        self.budget.resize_block_cache();
    }

    /// Records that a write batch has succeeded or failed. `sequence` must be at least
    /// the batch's RocksDB sequence number.
    pub(super) fn end_write(&self, write: &ScanCacheWrite, sequence: u64) {
        self.each(&write.others).for_each(|area| area.end_write(sequence));
        self.each(&write.tracked).for_each(|area| area.end_tracked_write(write.number, sequence));
    }

    fn each(&self, areas: &AreaSet) -> impl Iterator<Item = &PageArea> {
        areas.iter().filter_map(move |number| self.areas.get(number))
    }

    /// Prepares a cached scan at sequence number `snapshot`. Returns `None` if the range spans
    /// several collections or indexes, or the cache is disabled.
    pub(super) fn walk(
        &self,
        space: Space,
        range: KeyRange<'_>,
        snapshot: u64,
    ) -> Option<CachedScan<'_>> {
        if self.areas.is_empty() {
            return None;
        }
        let (from, to) = cached_scan::half_open_bounds(range)?;
        let area = self.areas.get(area_of(space, &from, &to)?)?;
        Some(CachedScan { cache: self, area, snapshot, from, to })
    }

    fn has_spare_capacity(&self) -> bool {
        self.budget.used() + self.page_bytes <= self.budget.limit()
    }

    /// Returns whether another page may be added to the scan cache, possibly after evicting one.
    fn can_admit(&self) -> bool {
        if self.has_spare_capacity() {
            return true;
        }
        if self.budget.used() > self.budget.limit() {
            // The scan cache is over its size limit, so evict a page to return memory to the block
            // cache.
            self.evict_one();
            return false;
        }
        let attempt = self.attempts_while_full.fetch_add(1, Ordering::Relaxed);
        attempt.is_multiple_of(ADMISSION_INTERVAL) && self.evict_one()
    }

    /// Evicts one page using the second-chance algorithm. Returns false if no candidate was found.
    fn evict_one(&self) -> bool {
        let mut queue = self.queue.lock();
        for _ in 0..MAX_EVICTION_PROBES {
            let Some(next) = queue.pop_front() else { break };
            let Some(page) = next.upgrade() else { continue };
            if page.take_used() {
                queue.push_back(next);
                continue;
            }
            if let Some(area) = self.areas.get(page.area) {
                area.remove(&page);
            }
            drop(page);
            self.budget.resize_block_cache();
            return true;
        }
        false
    }

    /// Caches a page of scanned entries ending at `to`, unless its key range was modified since
    /// `snapshot`.
    fn admit(&self, area: &PageArea, mut draft: ScanPageBuilder, to: &[u8], snapshot: u64) {
        let bytes = unattributed(|| draft.shrink());
        let charge = self.budget.charge(bytes.max(self.page_bytes / CHARGE_MIN_DIVISOR));
        let from = draft.from().to_vec();
        let make = |since| ScanPage::new(draft, to.to_vec(), since, area.number, charge);
        if let Some(page) = unattributed(|| area.admit((&from, to), snapshot, make)) {
            unattributed(|| self.enqueue(&page));
            self.budget.resize_block_cache();
        }
    }

    fn enqueue(&self, page: &Arc<ScanPage>) {
        let mut queue = self.queue.lock();
        // Remove invalidated pages from the eviction queue only when it is full, and enlarge the
        // queue if few were removed.
        if queue.len() == queue.capacity() {
            queue.retain(|page| page.strong_count() > 0);
            let left = queue.len();
            queue.reserve(left + 1);
        }
        queue.push_back(Arc::downgrade(page));
    }
}
