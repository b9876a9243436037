//! Snapshot scans that read cached pages and fall back to RocksDB for the gaps between them.

use super::ScanCache;
use super::area::{PageArea, PageSearchResult};
use super::recorder::PageRecorder;
use crate::rocks::read::successor;
use crate::{Direction, EngineResult, EntryVisitor, KeyRange};
use std::ops::{Bound, ControlFlow};

/// Callback that scans a range of the RocksDB snapshot, bypassing the scan cache.
pub(in super::super) type GapReader<'r> =
    dyn Fn(KeyRange<'_>, &mut EntryVisitor<'_>) -> EngineResult<()> + 'r;

/// A snapshot scan through the cache, within one collection or index.
pub(in super::super) struct CachedScan<'p> {
    pub(super) cache: &'p ScanCache,
    pub(super) area: &'p PageArea,
    pub(super) snapshot: u64,
    pub(super) from: Vec<u8>,
    pub(super) to: Vec<u8>,
}

impl CachedScan<'_> {
    /// Visits entries until the visitor breaks. No lock is held while the visitor runs.
    pub(in super::super) fn run(
        self,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
        read: &GapReader<'_>,
    ) -> EngineResult<()> {
        match direction {
            Direction::Forward => self.forward(visit, read),
            Direction::Backward => self.backward(visit, read),
        }
    }

    fn forward(self, visit: &mut EntryVisitor<'_>, read: &GapReader<'_>) -> EngineResult<()> {
        let CachedScan { cache, area, snapshot, from: mut at, to } = self;
        while at < to {
            let (next, before) = match area.find_forward(&at, snapshot) {
                PageSearchResult::Here(page) => {
                    if page.forward(&at, &to, visit).is_break() {
                        return Ok(());
                    }
                    at = page.to().to_vec();
                    continue;
                }
                PageSearchResult::Gap { next, before } => (next, before),
            };
            let end = next.filter(|next| *next < to).unwrap_or_else(|| to.clone());
            let mut recorder = PageRecorder::begin((cache, area, snapshot), &at, before);
            let mut flow = ControlFlow::Continue(());
            read(KeyRange::between(&at, &end), &mut |key, value| {
                recorder.record(key, value);
                flow = visit(key, value);
                flow
            })?;
            if flow.is_break() {
                recorder.stop();
                return Ok(());
            }
            recorder.finish_at(&end);
            at = end;
        }
        Ok(())
    }

    /// Backward scans use cached pages but do not create any.
    fn backward(self, visit: &mut EntryVisitor<'_>, read: &GapReader<'_>) -> EngineResult<()> {
        let CachedScan { area, snapshot, from, to: mut at, .. } = self;
        while from < at {
            let next = match area.find_backward(&at, snapshot) {
                PageSearchResult::Here(page) => {
                    if page.backward(&from, &at, visit).is_break() {
                        return Ok(());
                    }
                    at = page.from().to_vec();
                    continue;
                }
                PageSearchResult::Gap { next, .. } => next,
            };
            let start = next.filter(|next| *next > from).unwrap_or_else(|| from.clone());
            let mut flow = ControlFlow::Continue(());
            read(KeyRange::between(&start, &at), &mut |key, value| {
                flow = visit(key, value);
                flow
            })?;
            if flow.is_break() {
                return Ok(());
            }
            at = start;
        }
        Ok(())
    }
}

/// Converts a range to half-open form `[from, to)`. Returns `None` if either end is unbounded.
pub(super) fn half_open_bounds(range: KeyRange<'_>) -> Option<(Vec<u8>, Vec<u8>)> {
    let from = match range.lower {
        Bound::Included(key) => key.to_vec(),
        Bound::Excluded(key) => successor(key),
        Bound::Unbounded => return None,
    };
    let to = match range.upper {
        Bound::Included(key) => successor(key),
        Bound::Excluded(key) => key.to_vec(),
        Bound::Unbounded => return None,
    };
    Some((from, to))
}
