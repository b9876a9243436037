//! Keys that are looked up in pages, and pages that are made for them.
//!
//! RocksDB waits for memory some eight times on its way to a key, one after the other; a page about twice, and for
//! several keys at once. But a page takes as long to make as some tens of lookups, and the next write to it removes it.
//! So lookups get pages only where nobody has written for long, and only while there is room to spare.

use super::PageCache;
use super::area::{PageArea, PageFound};
use super::area_set::{ID_BYTES, area_of};
use super::page::{PageAnswer, PageDraft, ScanPage};
use crate::rocks::read::successor;
use crate::{Direction, EngineResult, EntryVisitor, KeyRange, Space};
use std::ops::ControlFlow;
use std::sync::Arc;

/// So many keys are looked up in the store since the last write to their area before a page is made for one.
pub(super) const QUIET_LOOKUPS: usize = 16_384;
/// And so many for each further page: making them takes a third as long as these lookups.
pub(super) const LOOKUPS_PER_PAGE: usize = 128;

/// Reads a range from the store as a snapshot has it.
pub(in super::super) type ReadAround<'r> =
    dyn Fn(KeyRange<'_>, Direction, &mut EntryVisitor<'_>) -> EngineResult<()> + 'r;

/// Lookups in a snapshot, of keys that mostly begin with one id.
pub(in super::super) struct PageLookup<'p> {
    cache: &'p PageCache,
    area: &'p PageArea,
    /// The sequence number of the snapshot.
    snapshot: u64,
    id: u32,
}

/// For each of some keys the page that may tell about it; none at all where there are no pages.
pub(in super::super) struct PagesOfKeys(Vec<Option<Arc<ScanPage>>>);

impl PagesOfKeys {
    /// What they tell about each of the keys. All places are found before any is looked at, so that the processor waits
    /// for several at once.
    pub(in super::super) fn answers(&self, keys: &[&[u8]]) -> Vec<PageAnswer<'_>> {
        let place = |(number, key): (usize, &&[u8])| {
            let page = self.0.get(number)?.as_deref()?;
            Some((page, page.place_of(key)))
        };
        let places: Vec<_> = keys.iter().enumerate().map(place).collect();
        let answers = places.into_iter().zip(keys).map(|(place, key)| match place {
            Some((page, place)) => page.tell(key, place),
            None => PageAnswer::Unknown,
        });
        answers.collect()
    }
}

impl PageCache {
    /// For keys that begin as this one does.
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
    pub(in super::super) fn pages_of(&self, keys: &[&[u8]]) -> PagesOfKeys {
        PagesOfKeys(self.area.holding(keys, self.snapshot))
    }

    /// These keys were in no page. Makes one for the first of them when that is due.
    pub(in super::super) fn missed(&self, keys: &[&[u8]], read: &ReadAround<'_>) {
        let before = self.area.count_misses(keys.len());
        let pages = |misses: usize| misses.saturating_sub(QUIET_LOOKUPS) / LOOKUPS_PER_PAGE;
        if let Some(key) = keys.first().filter(|key| key.starts_with(&self.id.to_be_bytes()))
            && pages(before.saturating_add(keys.len())) > pages(before)
            && self.area.takes(self.snapshot)
            && self.cache.has_spare_room()
        {
            // What cannot be read beside a key is no failure of whoever has asked for the key.
            let _ = self.pack_around(key, read);
        }
    }

    /// Makes a page with a key in its middle, or right behind the page before if that is near.
    fn pack_around(&self, key: &[u8], read: &ReadAround<'_>) -> EngineResult<()> {
        let PageLookup { cache, area, snapshot, id } = *self;
        let behind = successor(key);
        let (PageFound::Gap { next: start, .. }, PageFound::Gap { next: end, .. }) =
            (area.behind(&behind, snapshot), area.ahead(key, snapshot))
        else {
            return Ok(());
        };
        // Pages of other ids share the area.
        let is_own = |key: &Vec<u8>| key.starts_with(&id.to_be_bytes());
        let mut from = start.filter(is_own).unwrap_or_else(|| id.to_be_bytes().to_vec());
        let mut to = end.filter(is_own).unwrap_or_else(|| (id + 1).to_be_bytes().to_vec());

        let (mut left, mut too_far) = (cache.page_bytes / 2, None);
        read(KeyRange::between(&from, key), Direction::Backward, &mut |key, value| {
            left = left.saturating_sub(PageDraft::size_of(key, value));
            too_far = (left == 0).then(|| successor(key));
            if too_far.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        from = too_far.unwrap_or(from);

        let (mut draft, mut too_much) = (PageDraft::new(from.clone()), None);
        read(KeyRange::between(&from, &to), Direction::Forward, &mut |key, value| {
            too_much = (!draft.push(key, value, cache.page_bytes)).then(|| key.to_vec());
            if too_much.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        to = too_much.unwrap_or(to);
        // An entry that is larger than a page is in none.
        if key < to.as_slice() {
            cache.admit(area, draft, &to, snapshot);
        }
        Ok(())
    }
}
