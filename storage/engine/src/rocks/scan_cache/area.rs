//! A scan cache shard ("area"): the cached pages (copies of key ranges) and recent writes of a
//! group of collections or indexes.
//!
//! These rules guarantee that a reader never sees a stale page:
//!
//! - A writer increments the count of active writes (`writing`) and then checks whether the shard
//!   has pages (`has_pages`). A reader that wants to cache a page sets `has_pages` and then checks
//!   `writing`. Both use `SeqCst`, so either the writer sees that pages exist, or the reader sees
//!   the writer and discards its page.
//! - If the shard has no pages, the writer writes to RocksDB, records only its sequence number, and
//!   then decrements `writing`. Older snapshots can no longer cache pages in this shard.
//! - If the shard has pages, the writer invalidates those that cover its keys, records the keys and
//!   decrements `writing`. It then writes to RocksDB and records its sequence number. Only pages
//!   that overlap those keys are prevented from being cached.
//! - A page is valid for every snapshot since the last write to its range, because a later write
//!   invalidates it before becoming visible.

use super::first_key::FirstKey;
use super::lookup::LOOKUPS_PER_WRITE;
use super::page::ScanPage;
use super::recent_writes::{KeySpan, TrackedWrites};
use crate::BatchOperation;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

/// Maximum number of pages examined when searching for one that is valid for an old snapshot.
const MAX_PAGE_PROBES: usize = 16;

/// Non-overlapping pages, ordered by the start of their key range.
type PagesByKey = BTreeMap<FirstKey, Arc<ScanPage>>;

pub(super) struct PageArea {
    pub(super) number: usize,
    /// The number of running writes to this shard whose keys are not tracked.
    writing: AtomicUsize,
    /// The highest sequence number that a completed write with untracked keys may have.
    untracked_until: AtomicU64,
    has_pages: AtomicBool,
    /// Number of point lookups that missed the cache, less a charge for each write and for each page
    /// that lookups have built.
    misses: AtomicUsize,
    state: Mutex<AreaState>,
}

#[derive(Default)]
struct AreaState {
    pages: PagesByKey,
    /// The keys changed by recent writes. Writes that start while this shard is empty are not
    /// recorded.
    writes: TrackedWrites,
    /// The uncached key range around the last key written. Further writes in this range need not
    /// search for pages to invalidate.
    without_pages: Option<KeysBetween>,
}

struct KeysBetween {
    from: Vec<u8>,
    to: Option<Vec<u8>>,
}

impl KeysBetween {
    fn has(&self, key: &[u8]) -> bool {
        key >= self.from.as_slice() && self.to.as_ref().is_none_or(|to| key < to.as_slice())
    }
}

pub(super) enum PageSearchResult {
    Here(Arc<ScanPage>),
    /// No cached page covers the position. `next` is the start of the next page; `before` is the
    /// page that ends at the position.
    Gap {
        next: Option<Vec<u8>>,
        before: Option<Arc<ScanPage>>,
    },
}

impl PageSearchResult {
    const NOTHING: PageSearchResult = PageSearchResult::Gap { next: None, before: None };
}

impl PageArea {
    pub(super) fn numbered(number: usize) -> PageArea {
        PageArea {
            number,
            writing: AtomicUsize::new(0),
            untracked_until: AtomicU64::new(0),
            has_pages: AtomicBool::new(false),
            misses: AtomicUsize::new(0),
            state: Mutex::default(),
        }
    }

    /// Registers an in-progress write. Returns true if the cache shard has pages, in which case the
    /// caller must report each written key.
    pub(super) fn begin_write(&self, write: u64) -> bool {
        self.writing.fetch_add(1, Ordering::SeqCst);
        self.discount_misses(LOOKUPS_PER_WRITE);
        let is_tracked = self.has_pages();
        if is_tracked {
            // No page can be cached concurrently: the `writing` counter stays non-zero until every
            // key is recorded.
            let evicted = self.state.lock().writes.begin(write);
            self.untracked_until.fetch_max(evicted.unwrap_or(0), Ordering::SeqCst);
        }
        is_tracked
    }

    /// Ends a write whose keys were not recorded. `sequence` is an upper bound on its RocksDB
    /// sequence number.
    pub(super) fn end_write(&self, sequence: u64) {
        self.untracked_until.fetch_max(sequence, Ordering::SeqCst);
        self.writing.fetch_sub(1, Ordering::SeqCst);
    }

    /// Records the keys that `change` writes and invalidates the cached pages that cover them.
    pub(super) fn track_change(&self, write: u64, change: BatchOperation<'_>) {
        self.discount_misses(LOOKUPS_PER_WRITE);
        let state = &mut *self.state.lock();
        let is_first = state.writes.add(write, KeySpan::of(change));
        match change {
            BatchOperation::Put { key, .. } | BatchOperation::Delete { key } => {
                if state.without_pages.as_ref().is_some_and(|keys| keys.has(key)) {
                    return;
                }
                remove_covering(&mut state.pages, key);
                if !is_first {
                    state.without_pages = Some(gap_from(&state.pages, key));
                }
            }
            BatchOperation::DeleteRange { from, to } => remove_between(&mut state.pages, from, to),
        }
        self.update_has_pages(&state.pages);
    }

    /// Called once all keys of a write are recorded. The write then blocks caching only of
    /// overlapping pages, not of the whole shard.
    pub(super) fn finish_tracking(&self) {
        self.writing.fetch_sub(1, Ordering::SeqCst);
    }

    /// Ends a write whose keys were recorded. `sequence` is an upper bound on its RocksDB sequence
    /// number.
    pub(super) fn end_tracked_write(&self, write: u64, sequence: u64) {
        self.state.lock().writes.end(write, sequence);
    }

    fn has_pages(&self) -> bool {
        self.has_pages.load(Ordering::SeqCst)
    }

    /// Returns whether pages read from `snapshot` may be cached, which requires that all later
    /// writes to this shard were tracked.
    pub(super) fn accepts_snapshot(&self, snapshot: u64) -> bool {
        self.untracked_until.load(Ordering::SeqCst) <= snapshot
    }

    /// Returns the sequence number since which `keys` are unchanged, or `None` if they may have
    /// been written after `snapshot`.
    fn unchanged_since(&self, writes: &TrackedWrites, keys: KeySpan, snapshot: u64) -> Option<u64> {
        // Read `writing` first: a writer publishes its sequence number before decrementing it.
        let is_quiet = self.writing.load(Ordering::SeqCst) == 0;
        let untracked_until = self.untracked_until.load(Ordering::SeqCst);
        let since = untracked_until.max(writes.last_write_to(keys));
        (is_quiet && since <= snapshot).then_some(since)
    }

    /// Builds and caches a page for `[from, to)`, unless that range was written after the snapshot.
    pub(super) fn admit(
        &self,
        (from, to): (&[u8], &[u8]),
        snapshot: u64,
        make: impl FnOnce(u64) -> ScanPage,
    ) -> Option<Arc<ScanPage>> {
        let mut state = self.state.lock();
        self.has_pages.store(true, Ordering::SeqCst);
        let since = self.unchanged_since(&state.writes, KeySpan::between(from, to), snapshot);
        let page = since.map(|since| Arc::new(make(since)));
        if let Some(page) = &page {
            remove_between(&mut state.pages, from, to);
            state.pages.insert(FirstKey::of(from), Arc::clone(page));
            state.without_pages = None;
        }
        self.update_has_pages(&state.pages);
        page
    }

    /// Removes a page from the cache shard, unless it has already been removed or replaced.
    pub(super) fn remove(&self, page: &Arc<ScanPage>) {
        let pages = &mut self.state.lock().pages;
        if pages.get(&FirstKey::of(page.from())).is_some_and(|held| Arc::ptr_eq(held, page)) {
            pages.remove(&FirstKey::of(page.from()));
        }
        self.update_has_pages(pages);
    }

    fn update_has_pages(&self, pages: &PagesByKey) {
        self.has_pages.store(!pages.is_empty(), Ordering::SeqCst);
    }

    /// Returns for each key the cached page that may cover it in `snapshot`, or an empty vector if
    /// the shard has no pages.
    pub(super) fn covering(&self, keys: &[&[u8]], snapshot: u64) -> Vec<Option<Arc<ScanPage>>> {
        if !self.has_pages() {
            return Vec::new();
        }
        let pages = &self.state.lock().pages;
        // Use separate passes, so that CPU cache misses for different keys overlap.
        let found: Vec<_> = keys.iter().map(|key| floor_page(pages, key)).collect();
        let found: Vec<_> =
            found.into_iter().map(|page| page.filter(|it| it.is_valid_at(snapshot))).collect();
        found.into_iter().map(Option::<&Arc<ScanPage>>::cloned).collect()
    }

    /// Increases the miss counter and returns its new value.
    pub(super) fn count_misses(&self, keys: usize) -> usize {
        self.misses.fetch_add(keys, Ordering::Relaxed).saturating_add(keys)
    }

    /// Decreases the miss counter. A concurrent change may be lost, which is harmless.
    pub(super) fn discount_misses(&self, keys: usize) {
        let misses = self.misses.load(Ordering::Relaxed);
        self.misses.store(misses.saturating_sub(keys), Ordering::Relaxed);
    }

    /// Returns the cached page that covers key `at`. If there is none, returns the uncached range
    /// that a forward scan from `at` must read.
    pub(super) fn find_forward(&self, at: &[u8], snapshot: u64) -> PageSearchResult {
        if !self.has_pages() {
            return PageSearchResult::NOTHING;
        }
        let pages = &self.state.lock().pages;
        let before =
            floor_page(pages, at).filter(|page| page.is_valid_at(snapshot) && page.to() >= at);
        match before {
            Some(page) if page.to() > at => PageSearchResult::Here(Arc::clone(page)),
            before => {
                let find_backward =
                    pages.range((Bound::Excluded(FirstKey::of(at)), Bound::Unbounded));
                let mut find_backward = find_backward.map(|(_, page)| page).take(MAX_PAGE_PROBES);
                let next = find_backward.find(|page| page.is_valid_at(snapshot));
                PageSearchResult::Gap {
                    next: next.map(|page| page.from().to_vec()),
                    before: before.map(Arc::clone),
                }
            }
        }
    }

    /// Returns the cached page or uncached range in which a backward scan continues from the given
    /// key.
    pub(super) fn find_backward(&self, at: &[u8], snapshot: u64) -> PageSearchResult {
        if !self.has_pages() {
            return PageSearchResult::NOTHING;
        }
        let pages = &self.state.lock().pages;
        let before = pages.range(..FirstKey::of(at));
        let mut before = before.rev().map(|(_, page)| page).take(MAX_PAGE_PROBES);
        match before.find(|page| page.is_valid_at(snapshot)) {
            Some(page) if page.to() >= at => PageSearchResult::Here(Arc::clone(page)),
            page => {
                PageSearchResult::Gap { next: page.map(|page| page.to().to_vec()), before: None }
            }
        }
    }
}

/// Returns the last page that starts at or before `key`.
fn floor_page<'p>(pages: &'p PagesByKey, key: &[u8]) -> Option<&'p Arc<ScanPage>> {
    pages.range(..=FirstKey::of(key)).next_back().map(|(_, page)| page)
}

/// Returns the uncached key range that starts at `key` and ends where the next cached page begins.
fn gap_from(pages: &PagesByKey, key: &[u8]) -> KeysBetween {
    let next = pages.range(FirstKey::of(key)..).next();
    KeysBetween { from: key.to_vec(), to: next.map(|(_, page)| page.from().to_vec()) }
}

fn remove_covering(pages: &mut PagesByKey, key: &[u8]) {
    let covering = floor_page(pages, key).filter(|page| page.to() > key).map(Arc::clone);
    if let Some(page) = covering {
        pages.remove(&FirstKey::of(page.from()));
    }
}

fn remove_between(pages: &mut PagesByKey, from: &[u8], to: &[u8]) {
    if from >= to {
        return;
    }
    remove_covering(pages, from);
    pages.extract_if(FirstKey::of(from)..FirstKey::of(to), |_, _| true).for_each(drop);
}
