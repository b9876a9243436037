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
//! Batched lookups in a snapshot also use pages, and create them for ranges that are not being
//! written.
//!
//! Pages borrow memory from the block cache. When the budget is exhausted, only a fraction of new
//! pages is admitted, each evicting a page that was not read recently, so that one full scan cannot
//! flush the cache.

mod area;
mod area_set;
mod changes;
mod first_key;
mod lookup;
mod page;
mod recorder;
mod room;
#[cfg(test)]
mod tests;
mod walk;

pub(super) use lookup::PageLookup;
pub(super) use page::PageAnswer;

use crate::{Batch, KeyRange, Space};
use area::PageArea;
use area_set::{AREAS, AreaSet, SPACES_MOST, area_of};
use page::{PageDraft, ScanPage};
use parking_lot::Mutex;
use room::PageRoom;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use walk::PageWalk;

/// When the cache is full, one in this many admission attempts evicts a page.
const REPLACING_PART: usize = 8;
/// Maximum number of pages examined per eviction.
const LOOKS_MAX: usize = 16;

/// The scan cache of a store.
pub(super) struct PageCache {
    /// Page size limit. Zero disables the cache.
    page_bytes: usize,
    /// The areas of all key spaces, indexed by `space * AREAS + area`.
    areas: Vec<PageArea>,
    room: PageRoom,
    /// Eviction queue (second chance). May contain pages that were already invalidated.
    queue: Mutex<VecDeque<Weak<ScanPage>>>,
    without_room: AtomicUsize,
    /// Write counter, used to assign write ids.
    writes: AtomicU64,
}

/// Tracks the scan cache areas affected by an in-progress write batch.
#[derive(Default)]
pub(super) struct PagedWrite {
    number: u64,
    /// Affected areas that track the batch's individual changes; `others` holds the rest.
    remembered: AreaSet,
    others: AreaSet,
}

impl PageCache {
    /// Pages and the block cache `blocks` share `total` bytes.
    pub(super) fn new(
        page_bytes: usize,
        spaces: usize,
        blocks: rocksdb::Cache,
        total: usize,
    ) -> PageCache {
        let spaces = if page_bytes == 0 { 0 } else { spaces.min(SPACES_MOST) };
        PageCache {
            page_bytes,
            areas: (0..spaces * AREAS).map(PageArea::numbered).collect(),
            room: PageRoom::new(blocks, total),
            queue: Mutex::default(),
            without_room: AtomicUsize::new(0),
            writes: AtomicU64::new(0),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.room.taken()
    }

    /// Invalidates the pages covering the batch's keys and blocks new ones until `end_write`. Must
    /// be called before the batch is written.
    pub(super) fn begin_write(&self, batch: &Batch) -> PagedWrite {
        let mut write = PagedWrite::default();
        if self.areas.is_empty() {
            return write;
        }
        write.number = self.writes.fetch_add(1, Ordering::Relaxed);
        for area in self.each(&AreaSet::of(batch)) {
            let is_remembered = area.begin_write(write.number);
            let areas = if is_remembered { &mut write.remembered } else { &mut write.others };
            areas.insert(area.number);
        }
        if write.remembered.iter().next().is_some() {
            self.remember(&write, batch);
        }
        write
    }

    fn remember(&self, write: &PagedWrite, batch: &Batch) {
        for (space, operation) in batch.iter() {
            for number in write.remembered.changed_by(space, operation) {
                if let Some(area) = self.areas.get(number) {
                    area.remember(write.number, operation);
                }
            }
        }
        self.each(&write.remembered).for_each(PageArea::remembered);
        self.room.share();
    }

    /// Must be called after the batch succeeds or fails. `sequence` must be at least the batch's
    /// sequence number.
    pub(super) fn end_write(&self, write: &PagedWrite, sequence: u64) {
        self.each(&write.others).for_each(|area| area.end_write(sequence));
        self.each(&write.remembered).for_each(|area| area.end_remembered(write.number, sequence));
    }

    fn each(&self, areas: &AreaSet) -> impl Iterator<Item = &PageArea> {
        areas.iter().filter_map(move |number| self.areas.get(number))
    }

    /// Prepares a cached scan at sequence number `snapshot`. Returns `None` if the range spans
    /// several areas or the cache is disabled.
    pub(super) fn walk(
        &self,
        space: Space,
        range: KeyRange<'_>,
        snapshot: u64,
    ) -> Option<PageWalk<'_>> {
        if self.areas.is_empty() {
            return None;
        }
        let (from, to) = walk::ends(range)?;
        let area = self.areas.get(area_of(space, &from, &to)?)?;
        Some(PageWalk { cache: self, area, snapshot, from, to })
    }

    fn has_spare_room(&self) -> bool {
        self.room.taken() + self.page_bytes <= self.room.most()
    }

    /// Returns whether another page can be admitted, possibly evicting one to free capacity.
    fn has_room(&self) -> bool {
        if self.has_spare_room() {
            return true;
        }
        if self.room.taken() > self.room.most() {
            // Over budget: return memory to the block cache.
            self.let_one_go();
            return false;
        }
        let turn = self.without_room.fetch_add(1, Ordering::Relaxed);
        turn.is_multiple_of(REPLACING_PART) && self.let_one_go()
    }

    /// Evicts one page using the second-chance algorithm. Returns false if no candidate was found.
    fn let_one_go(&self) -> bool {
        let mut queue = self.queue.lock();
        for _ in 0..LOOKS_MAX {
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
            self.room.share();
            return true;
        }
        false
    }

    /// Admits a page of scanned entries ending at `to`, unless its range was modified since
    /// `snapshot`.
    fn admit(&self, area: &PageArea, mut draft: PageDraft, to: &[u8], snapshot: u64) {
        let charge = self.room.charge(draft.shrink());
        let from = draft.from().to_vec();
        let make = |since| ScanPage::new(draft, to.to_vec(), since, area.number, charge);
        if let Some(page) = area.admit((&from, to), snapshot, make) {
            self.enqueue(&page);
            self.room.share();
        }
    }

    fn enqueue(&self, page: &Arc<ScanPage>) {
        let mut queue = self.queue.lock();
        // Purge invalidated pages only when the queue is full, and grow it if few were purged.
        if queue.len() == queue.capacity() {
            queue.retain(|page| page.strong_count() > 0);
            let left = queue.len();
            queue.reserve(left + 1);
        }
        queue.push_back(Arc::downgrade(page));
    }
}
