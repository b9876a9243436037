//! Builds scan cache pages from the entries that a scan reads from RocksDB.

use super::ScanCache;
use super::area::PageArea;
use super::page::{ScanPage, ScanPageBuilder};
use crate::rocks::ID_BYTES;
use crate::rocks::read::successor;
use std::sync::Arc;

/// A scan starts to cache pages after it has read `page_bytes / WARMUP_DIVISOR` bytes, so that
/// short scans create none. Resumed scans and full scans start immediately.
const WARMUP_DIVISOR: usize = 8;

/// Receives every entry that a scan reads in a gap between cached pages.
pub(super) struct PageRecorder<'p> {
    cache: &'p ScanCache,
    area: &'p PageArea,
    snapshot: u64,
    draft: Option<ScanPageBuilder>,
    /// The number of bytes that the scan must read before it starts to cache another page.
    pause: usize,
}

impl<'p> PageRecorder<'p> {
    /// Starts recording at key `at`. `before` is the cached page that ends there, if any.
    pub(super) fn begin(
        (cache, area, snapshot): (&'p ScanCache, &'p PageArea, u64),
        at: &[u8],
        before: Option<Arc<ScanPage>>,
    ) -> PageRecorder<'p> {
        let pause = cache.page_bytes / WARMUP_DIVISOR;
        let mut recorder = PageRecorder { cache, area, snapshot, draft: None, pause };
        // Resumed scans and full scans are usually long, so start caching immediately.
        if before.is_some() || at.len() == ID_BYTES {
            // If the scan left a partly filled cache page at this position when it last yielded,
            // extend that page instead of starting a new one.
            let short = before.filter(|page| page.is_short(cache.page_bytes));
            recorder.open(|| match short {
                Some(page) => ScanPageBuilder::continuing(&page),
                None => ScanPageBuilder::new(at.to_vec()),
            });
        }
        recorder
    }

    #[inline]
    pub(super) fn record(&mut self, key: &[u8], value: &[u8]) {
        let max_bytes = self.cache.page_bytes;
        if let Some(draft) = &mut self.draft {
            if draft.push(key, value, max_bytes) {
                return;
            }
            self.close(key);
            self.open(|| ScanPageBuilder::new(key.to_vec()));
            if self.draft.as_mut().is_some_and(|draft| draft.push(key, value, max_bytes)) {
                return;
            }
            // An entry larger than a page is not cached.
            self.draft = None;
        }
        self.pause = self.pause.saturating_sub(key.len() + value.len());
        if self.pause == 0 {
            self.open(|| ScanPageBuilder::new(successor(key)));
        }
    }

    /// Finishes recording for a scan that has read every entry up to `end`.
    pub(super) fn finish_at(mut self, end: &[u8]) {
        self.close(end);
    }

    /// Finishes recording for a scan that stopped early.
    pub(super) fn stop(mut self) {
        let end = self.draft.as_ref().and_then(ScanPageBuilder::last_key).map(successor);
        if let Some(end) = end {
            self.close(&end);
        }
    }

    fn open(&mut self, draft: impl FnOnce() -> ScanPageBuilder) {
        if !self.area.accepts_snapshot(self.snapshot) {
            // Stop caching: the shard has an untracked write newer than this snapshot, so pages
            // could be stale.
            self.pause = usize::MAX;
        } else if self.cache.can_admit() {
            self.draft = Some(draft());
            self.pause = 0;
        } else {
            self.pause = self.cache.page_bytes;
        }
    }

    fn close(&mut self, to: &[u8]) {
        if let Some(draft) = self.draft.take().filter(|draft| draft.from() < to) {
            self.cache.admit(self.area, draft, to, self.snapshot);
        }
    }
}
