//! Pages: what long scans have passed, packed for the next ones.
//!
//! RocksDB's iterator asks several files and memory tables for each entry and takes some 0.3 µs for it, though all
//! of it is in memory. A scan that goes far through a snapshot therefore copies what it passes, and the next one
//! reads that in a straight line. Nobody above knows of it.
//!
//! ```text
//!   keys of a collection   a ·········· f ·········· m ·········· r ····· z
//!   pages                  [ a b c d e ][ f g ... l ]              [ r ... ]
//!   a scan                 ── page ─────── page ─────► RocksDB ───► page ──►
//!                                                      └─ copied into new pages on the way
//! ```
//!
//! A page tells about all keys between two, also that there are none, so that a scan can go from one to the next. A
//! write removes the pages that tell about its keys before it takes effect; why nobody ever reads an old one is told
//! in [`area`]. Scans of the live store know nothing of pages, nor does whoever copies the whole store.
//!
//! Keys that are looked up together in a snapshot are found in pages too, and get some where nobody writes ([`lookup`]).
//!
//! Memory: pages take theirs from the cache of blocks ([`room`]). Where there is none left, few of those who ask take
//! the place of a page that nobody has read lately, so that one scan of everything does not wash out all of them.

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

/// One in so many takes another one's place where there is no room.
const REPLACING_PART: usize = 8;
/// So many pages are looked at in search of one that nobody has read lately.
const LOOKS_MAX: usize = 16;

/// The pages of a store.
pub(super) struct PageCache {
    /// What a page may take; with zero there are none.
    page_bytes: usize,
    /// All areas of the first space, then all of the second, and so on.
    areas: Vec<PageArea>,
    room: PageRoom,
    /// In the order in which they may have to go. Some are gone already.
    queue: Mutex<VecDeque<Weak<ScanPage>>>,
    without_room: AtomicUsize,
    /// How many there have been, which gives each its number.
    writes: AtomicU64,
}

/// A batch that is being written.
#[derive(Default)]
pub(super) struct PagedWrite {
    number: u64,
    /// Where its changes are remembered, and where they are not.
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

    /// The bytes that all pages take.
    pub(super) fn bytes(&self) -> usize {
        self.room.taken()
    }

    /// To be called before a batch is written: removes the pages that tell about its keys. No new page does until it
    /// has ended.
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

    /// To be called when it has taken effect or failed, with a sequence number that is not before its own.
    pub(super) fn end_write(&self, write: &PagedWrite, sequence: u64) {
        self.each(&write.others).for_each(|area| area.end_write(sequence));
        self.each(&write.remembered).for_each(|area| area.end_remembered(write.number, sequence));
    }

    fn each(&self, areas: &AreaSet) -> impl Iterator<Item = &PageArea> {
        areas.iter().filter_map(move |number| self.areas.get(number))
    }

    /// A scan of a snapshot with this sequence number, if it is within one area.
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

    /// Whether there is room for another page. There may be because one had to go.
    fn has_room(&self) -> bool {
        if self.has_spare_room() {
            return true;
        }
        if self.room.taken() > self.room.most() {
            // Blocks need theirs again.
            self.let_one_go();
            return false;
        }
        let turn = self.without_room.fetch_add(1, Ordering::Relaxed);
        turn.is_multiple_of(REPLACING_PART) && self.let_one_go()
    }

    /// Removes a page that nobody has read since its last turn.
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

    /// Takes in what a scan has passed up to `to`, if it is still so.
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
        // Those that were removed by writes leave it when it would have to grow, which it does if they were few.
        if queue.len() == queue.capacity() {
            queue.retain(|page| page.strong_count() > 0);
            let left = queue.len();
            queue.reserve(left + 1);
        }
        queue.push_back(Arc::downgrade(page));
    }
}
