//! The pages of some collections or indexes, and what is written there meanwhile.
//!
//! Owns the rule by which no page is ever older than its reader:
//!
//! ```text
//!   writer:  writing + 1 ─► has_pages?
//!              no:  ─► RocksDB ─► unknown_until ─► writing - 1
//!              yes: ─► lock: remove the pages of its keys, remember these ─► writing - 1 ─► RocksDB ─► note when
//!   reader:  snapshot ─► scan ─► lock: has_pages ─► writing = 0, and nothing written here since? ─► page is in
//! ```
//!
//! - Each side tells of itself first and looks at the other then, all of it in one order (`SeqCst`). So either the
//!   writer finds that there are pages, or the reader finds the writer and lets his page go.
//! - Of what was written where there were no pages, only the last sequence number is known, which a snapshot must not
//!   be older than. Else it is known to which keys, and only those count that a page tells about.
//! - A page tells about every snapshot from the last write to its keys on: whatever was written there later has removed
//!   it first, before any snapshot could have that.

use super::changes::{KeySpan, RememberedWrites};
use super::first_key::FirstKey;
use super::page::ScanPage;
use crate::BatchOperation;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

/// A snapshot may be older than pages; so many of those are passed by in search of one that is not.
const TOO_YOUNG_MAX: usize = 16;

/// By the first key that they tell about. None tells about a key that another one tells about.
type PagesByKey = BTreeMap<FirstKey, Arc<ScanPage>>;

pub(super) struct PageArea {
    pub(super) number: usize,
    /// Writes that have begun and not ended, without those that are remembered.
    writing: AtomicUsize,
    /// A sequence number that no write lies behind which has ended and is not remembered.
    unknown_until: AtomicU64,
    has_pages: AtomicBool,
    /// Keys that were looked up and in no page, since the last write.
    misses: AtomicUsize,
    state: Mutex<AreaState>,
}

#[derive(Default)]
struct AreaState {
    pages: PagesByKey,
    /// Those that found that there are pages.
    writes: RememberedWrites,
    /// Where the last one of many changes found none: the next ones mostly go there, too.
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

/// What there is for a scan that stands at a key.
pub(super) enum PageFound {
    Here(Arc<ScanPage>),
    /// Up to the next one, if there is one, the store has to be read. The page before ends right here.
    Gap {
        next: Option<Vec<u8>>,
        before: Option<Arc<ScanPage>>,
    },
}

impl PageFound {
    const NOTHING: PageFound = PageFound::Gap { next: None, before: None };
}

impl PageArea {
    pub(super) fn numbered(number: usize) -> PageArea {
        PageArea {
            number,
            writing: AtomicUsize::new(0),
            unknown_until: AtomicU64::new(0),
            has_pages: AtomicBool::new(false),
            misses: AtomicUsize::new(0),
            state: Mutex::default(),
        }
    }

    /// Gives whether there are pages. Then the write is remembered by this number, and its changes have to be, too.
    pub(super) fn begin_write(&self, write: u64) -> bool {
        self.writing.fetch_add(1, Ordering::SeqCst);
        self.misses.store(0, Ordering::Relaxed);
        let is_remembered = self.has_pages();
        if is_remembered {
            // No page comes in before this is noted: the write counts as going on until it is remembered.
            let forgotten = self.state.lock().writes.begin(write);
            self.unknown_until.fetch_max(forgotten.unwrap_or(0), Ordering::SeqCst);
        }
        is_remembered
    }

    /// What was written has taken effect, and has no sequence number behind this one.
    pub(super) fn end_write(&self, sequence: u64) {
        self.unknown_until.fetch_max(sequence, Ordering::SeqCst);
        self.writing.fetch_sub(1, Ordering::SeqCst);
    }

    /// Remembers a change of a write, and removes the pages that tell about its keys.
    pub(super) fn remember(&self, write: u64, change: BatchOperation<'_>) {
        let state = &mut *self.state.lock();
        let is_first = state.writes.add(write, KeySpan::of(change));
        match change {
            BatchOperation::Put { key, .. } | BatchOperation::Delete { key } => {
                if state.without_pages.as_ref().is_some_and(|keys| keys.has(key)) {
                    return;
                }
                remove_holding(&mut state.pages, key);
                if !is_first {
                    state.without_pages = Some(up_to_next(&state.pages, key));
                }
            }
            BatchOperation::DeleteRange { from, to } => remove_between(&mut state.pages, from, to),
        }
        self.note_pages(&state.pages);
    }

    /// All changes of a write are remembered, which need not keep all pages out any more.
    pub(super) fn remembered(&self) {
        self.writing.fetch_sub(1, Ordering::SeqCst);
    }

    /// [`PageArea::end_write`] of one that is remembered.
    pub(super) fn end_remembered(&self, write: u64, sequence: u64) {
        self.state.lock().writes.end(write, sequence);
    }

    fn has_pages(&self) -> bool {
        self.has_pages.load(Ordering::SeqCst)
    }

    /// Whether a page may come in that is as old as this snapshot.
    pub(super) fn takes(&self, snapshot: u64) -> bool {
        self.unknown_until.load(Ordering::SeqCst) <= snapshot
    }

    /// A sequence number since which these keys are as they are in a snapshot, unless one of them was written later.
    fn unchanged_since(
        &self,
        writes: &RememberedWrites,
        keys: KeySpan,
        snapshot: u64,
    ) -> Option<u64> {
        // In this order: who ends notes his number first.
        let is_quiet = self.writing.load(Ordering::SeqCst) == 0;
        let unknown_until = self.unknown_until.load(Ordering::SeqCst);
        let since = unknown_until.max(writes.last_of(keys));
        (is_quiet && since <= snapshot).then_some(since)
    }

    /// Takes in the page that `make` gives, which tells about all keys between these as they are in a snapshot,
    /// unless one of them was written since.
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
        self.note_pages(&state.pages);
        page
    }

    /// Removes this very page.
    pub(super) fn remove(&self, page: &Arc<ScanPage>) {
        let pages = &mut self.state.lock().pages;
        if pages.get(&FirstKey::of(page.from())).is_some_and(|held| Arc::ptr_eq(held, page)) {
            pages.remove(&FirstKey::of(page.from()));
        }
        self.note_pages(pages);
    }

    /// To be called under the lock.
    fn note_pages(&self, pages: &PagesByKey) {
        self.has_pages.store(!pages.is_empty(), Ordering::SeqCst);
    }

    /// For each key the page that may tell about it in a snapshot; nothing at all where there are no pages.
    pub(super) fn holding(&self, keys: &[&[u8]], snapshot: u64) -> Vec<Option<Arc<ScanPage>>> {
        if !self.has_pages() {
            return Vec::new();
        }
        let pages = &self.state.lock().pages;
        // Each loop waits for memory in one place, and so for several keys at once.
        let found: Vec<_> = keys.iter().map(|key| up_to(pages, key)).collect();
        let found: Vec<_> =
            found.into_iter().map(|page| page.filter(|it| it.is_for(snapshot))).collect();
        found.into_iter().map(Option::<&Arc<ScanPage>>::cloned).collect()
    }

    /// Counts keys that were in no page. Gives how many there were before them since the last write.
    pub(super) fn count_misses(&self, keys: usize) -> usize {
        self.misses.fetch_add(keys, Ordering::Relaxed)
    }

    /// What a scan finds that goes on with the key `at`.
    pub(super) fn ahead(&self, at: &[u8], snapshot: u64) -> PageFound {
        if !self.has_pages() {
            return PageFound::NOTHING;
        }
        let pages = &self.state.lock().pages;
        let before = up_to(pages, at).filter(|page| page.is_for(snapshot) && page.to() >= at);
        match before {
            Some(page) if page.to() > at => PageFound::Here(Arc::clone(page)),
            before => {
                let behind = pages.range((Bound::Excluded(FirstKey::of(at)), Bound::Unbounded));
                let mut behind = behind.map(|(_, page)| page).take(TOO_YOUNG_MAX);
                let next = behind.find(|page| page.is_for(snapshot));
                PageFound::Gap {
                    next: next.map(|page| page.from().to_vec()),
                    before: before.map(Arc::clone),
                }
            }
        }
    }

    /// What a scan finds that goes on backwards with the last key before `at`.
    pub(super) fn behind(&self, at: &[u8], snapshot: u64) -> PageFound {
        if !self.has_pages() {
            return PageFound::NOTHING;
        }
        let pages = &self.state.lock().pages;
        let before = pages.range(..FirstKey::of(at));
        let mut before = before.rev().map(|(_, page)| page).take(TOO_YOUNG_MAX);
        match before.find(|page| page.is_for(snapshot)) {
            Some(page) if page.to() >= at => PageFound::Here(Arc::clone(page)),
            page => PageFound::Gap { next: page.map(|page| page.to().to_vec()), before: None },
        }
    }
}

/// The last page that begins with this key or before.
fn up_to<'p>(pages: &'p PagesByKey, key: &[u8]) -> Option<&'p Arc<ScanPage>> {
    pages.range(..=FirstKey::of(key)).next_back().map(|(_, page)| page)
}

/// From a key that no page tells about up to the next one that one does.
fn up_to_next(pages: &PagesByKey, key: &[u8]) -> KeysBetween {
    let next = pages.range(FirstKey::of(key)..).next();
    KeysBetween { from: key.to_vec(), to: next.map(|(_, page)| page.from().to_vec()) }
}

fn remove_holding(pages: &mut PagesByKey, key: &[u8]) {
    let holding = up_to(pages, key).filter(|page| page.to() > key).map(Arc::clone);
    if let Some(page) = holding {
        pages.remove(&FirstKey::of(page.from()));
    }
}

fn remove_between(pages: &mut PagesByKey, from: &[u8], to: &[u8]) {
    if from >= to {
        return;
    }
    remove_holding(pages, from);
    pages.extract_if(FirstKey::of(from)..FirstKey::of(to), |_, _| true).for_each(drop);
}
