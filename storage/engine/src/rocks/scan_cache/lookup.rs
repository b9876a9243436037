//! Batched point lookups through the scan cache.
//!
//! A RocksDB lookup incurs about eight consecutive CPU cache misses. A lookup in a cached page
//! incurs about two, which overlap with those of other keys. However, building a page costs as much
//! as tens of lookups, and the next write invalidates it. Lookups therefore create pages only for
//! collections and indexes in which misses far outnumber writes, and only if the cache has spare
//! capacity.

use super::ScanCache;
use super::area::{PageArea, PageSearchResult};
use super::area_set::area_of;
use super::page::{PageLookupResult, ScanPage, ScanPageBuilder};
use crate::rocks::ID_BYTES;
use crate::rocks::read::successor;
use crate::{Direction, EngineResult, EntryVisitor, KeyRange, Space};
use std::ops::ControlFlow;
use std::sync::Arc;

/// Point lookups start to create cache pages only after this many cache misses that writes to the
/// shard have not cancelled.
pub(super) const QUIET_LOOKUPS: usize = 16_384;
/// Point lookups build at most one cache page per this many misses. A page costs about 40 uncached
/// lookups to build.
pub(super) const LOOKUPS_PER_PAGE: usize = 128;

/// Each write batch, and each key that it writes among cached pages, cancels this many misses.
pub(super) const LOOKUPS_PER_WRITE: usize = 32;

pub(in super::super) type UncachedRangeReader<'r> =
    dyn Fn(KeyRange<'_>, Direction, &mut EntryVisitor<'_>) -> EngineResult<()> + 'r;

/// A batched snapshot lookup of keys that mostly belong to one collection or index.
pub(in super::super) struct PageLookup<'p> {
    cache: &'p ScanCache,
    area: &'p PageArea,
    snapshot: u64,
    id: u32,
}

/// For each key of a batched lookup, the cached page that may contain it. Empty if the shard has no
/// pages.
pub(in super::super) struct CandidatePages(Vec<Option<Arc<ScanPage>>>);

impl CandidatePages {
    /// Looks up each key in the page that may contain it. All positions are found before any entry
    /// is read, so that the CPU overlaps its cache misses.
    pub(in super::super) fn answers(&self, keys: &[&[u8]]) -> Vec<PageLookupResult<'_>> {
        let slot = |(number, key): (usize, &&[u8])| {
            let page = self.0.get(number)?.as_deref()?;
            Some((page, page.slot_of(key)))
        };
        let slots: Vec<_> = keys.iter().enumerate().map(slot).collect();
        let answers = slots.into_iter().zip(keys).map(|(slot, key)| match slot {
            Some((page, slot)) => page.lookup_from(key, slot),
            None => PageLookupResult::Unknown,
        });
        answers.collect()
    }
}

impl ScanCache {
    /// Prepares a batched lookup of keys in the same collection or index as `key`.
    pub(in super::super) fn lookup(
        &self,
        space: Space,
        key: &[u8],
        snapshot: u64,
    ) -> Option<PageLookup<'_>> {
        let id = u32::from_be_bytes(*key.first_chunk::<ID_BYTES>()?);
        let area = area_of(space, &id.to_be_bytes(), &id.checked_add(1)?.to_be_bytes())?;
        Some(PageLookup { cache: self, area: self.areas.get(area)?, snapshot, id })
    }
}

impl PageLookup<'_> {
    pub(in super::super) fn pages_of(&self, keys: &[&[u8]]) -> CandidatePages {
        CandidatePages(self.area.covering(keys, self.snapshot))
    }

    /// Records cache misses. After enough misses, caches a page around the first key.
    pub(in super::super) fn record_misses(&self, keys: &[&[u8]], read: &UncachedRangeReader<'_>) {
        if self.area.count_misses(keys.len()) < QUIET_LOOKUPS + LOOKUPS_PER_PAGE {
            return;
        }
        self.area.discount_misses(LOOKUPS_PER_PAGE);
        if let Some(key) = keys.first().filter(|key| key.starts_with(&self.id.to_be_bytes()))
            && self.area.accepts_snapshot(self.snapshot)
            && self.cache.has_spare_capacity()
        {
            // A read error on neighbouring keys must not fail the caller's lookup.
            let _ = self.build_page_around(key, read);
        }
    }

    /// Caches a page of entries around `key`. The page starts at the end of a nearby cached page,
    /// if any.
    fn build_page_around(&self, key: &[u8], read: &UncachedRangeReader<'_>) -> EngineResult<()> {
        let PageLookup { cache, area, snapshot, id } = *self;
        let after_key = successor(key);
        let (PageSearchResult::Gap { next: start, .. }, PageSearchResult::Gap { next: end, .. }) =
            (area.find_backward(&after_key, snapshot), area.find_forward(key, snapshot))
        else {
            return Ok(());
        };
        // Ignore pages of other collections or indexes that share this cache shard.
        let is_own = |key: &Vec<u8>| key.starts_with(&id.to_be_bytes());
        let mut from = start.filter(is_own).unwrap_or_else(|| id.to_be_bytes().to_vec());
        let mut to = end.filter(is_own).unwrap_or_else(|| (id + 1).to_be_bytes().to_vec());

        let (mut left, mut too_far) = (cache.page_bytes / 2, None);
        read(KeyRange::between(&from, key), Direction::Backward, &mut |key, value| {
            left = left.saturating_sub(ScanPageBuilder::size_of(key, value));
            too_far = (left == 0).then(|| successor(key));
            if too_far.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        from = too_far.unwrap_or(from);

        let (mut draft, mut too_much) = (ScanPageBuilder::new(from.clone()), None);
        read(KeyRange::between(&from, &to), Direction::Forward, &mut |key, value| {
            too_much = (!draft.push(key, value, cache.page_bytes)).then(|| key.to_vec());
            if too_much.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        to = too_much.unwrap_or(to);
        // An entry larger than a page is not cached.
        if key < to.as_slice() {
            cache.admit(area, draft, &to, snapshot);
        }
        Ok(())
    }
}
