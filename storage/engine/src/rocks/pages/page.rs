//! One page: neighbouring entries, one behind the other in one piece of memory.

use super::room::PageCharge;
use crate::EntryVisitor;
use std::hint::black_box;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};

/// What a page takes besides its entries, about: itself, and its places in the area and the queue.
const PAGE_OVERHEAD_BYTES: usize = 256;
/// And what an entry takes beside its key and value.
const ENTRY_OVERHEAD_BYTES: usize = size_of::<EntryPlace>() + size_of::<KeyHead>();

/// So many entries ahead of a scan the processor fetches, and so much at once.
const FETCHED_AHEAD: usize = 2;
const CACHE_LINE_BYTES: usize = 64;

/// Where an entry lies among the bytes of a page.
#[derive(Clone, Copy)]
struct EntryPlace {
    key: u32,
    value: u32,
    end: u32,
}

/// Some bytes of a key, as a number that sorts as they do.
type KeyHead = u32;

fn head_of(key: &[u8], common: usize) -> KeyHead {
    let byte = |place: usize| key.get(common + place).copied().unwrap_or(0);
    KeyHead::from_be_bytes(std::array::from_fn(byte))
}

/// What is put into a page while a scan goes on.
pub(super) struct PageDraft {
    /// The first key that it tells about, whether it is there or not.
    from: Vec<u8>,
    bytes: Vec<u8>,
    places: Vec<EntryPlace>,
}

/// All entries that there are from one key up to, not including, another one.
pub(super) struct ScanPage {
    entries: PageDraft,
    /// So many bytes are the same in all keys, and this is what comes next in each. A search among these waits for
    /// little memory.
    common: usize,
    heads: Vec<KeyHead>,
    to: Vec<u8>,
    /// Snapshots before this sequence number may have seen something else.
    since: u64,
    /// The number of its area.
    pub(super) area: usize,
    /// Whether anybody has read it since this was asked last.
    used: AtomicBool,
    _charge: PageCharge,
}

/// What pages tell about a key.
pub(in super::super) enum PageAnswer<'p> {
    /// Its value, or that it has none.
    Known(Option<&'p [u8]>),
    Unknown,
}

impl PageDraft {
    pub(super) fn new(from: Vec<u8>) -> PageDraft {
        PageDraft { from, bytes: Vec::new(), places: Vec::new() }
    }

    /// A draft with all that a page has, which goes on behind it.
    pub(super) fn continuing(page: &ScanPage) -> PageDraft {
        let PageDraft { from, bytes, places } = &page.entries;
        PageDraft { from: from.clone(), bytes: bytes.clone(), places: places.clone() }
    }

    /// Adds an entry behind all others; false if they would take more than `most` bytes then.
    pub(super) fn push(&mut self, key: &[u8], value: &[u8], most: usize) -> bool {
        if self.size() + PageDraft::size_of(key, value) > most {
            return false;
        }
        let start = self.bytes.len();
        self.bytes.extend_from_slice(key);
        let middle = self.bytes.len();
        self.bytes.extend_from_slice(value);
        self.places.push(EntryPlace {
            key: start as u32,
            value: middle as u32,
            end: self.bytes.len() as u32,
        });
        true
    }

    /// The bytes that its entries take.
    /// What an entry takes in a page.
    pub(super) fn size_of(key: &[u8], value: &[u8]) -> usize {
        ENTRY_OVERHEAD_BYTES + key.len() + value.len()
    }

    fn size(&self) -> usize {
        self.bytes.len() + self.places.len() * ENTRY_OVERHEAD_BYTES
    }

    pub(super) fn last_key(&self) -> Option<&[u8]> {
        self.places.last().map(|place| self.entry(place).0)
    }

    pub(super) fn from(&self) -> &[u8] {
        &self.from
    }

    fn entry(&self, place: &EntryPlace) -> (&[u8], &[u8]) {
        let (key, value, end) = (place.key as usize, place.value as usize, place.end as usize);
        (&self.bytes[key..value], &self.bytes[value..end])
    }

    /// Has the processor fetch the end of an entry, and the beginning of the one behind it. Who looks at another
    /// entry meanwhile does not wait for that.
    #[inline]
    fn fetch(&self, place: Option<&EntryPlace>) {
        let end = place.map_or(0, |place| place.end as usize);
        let byte = |at: usize| self.bytes.get(at).copied().unwrap_or(0);
        black_box(byte(end.saturating_sub(1)) ^ byte(end + CACHE_LINE_BYTES));
    }

    /// The places of the entries from one key up to, not including, another one.
    fn between(&self, from: &[u8], to: &[u8]) -> &[EntryPlace] {
        let before = |key: &[u8]| self.places.partition_point(|place| self.entry(place).0 < key);
        let first = if from <= self.from.as_slice() { 0 } else { before(from) };
        let rest = &self.places[first..];
        match rest.last() {
            Some(last) if self.entry(last).0 >= to => &self.places[first..before(to).max(first)],
            _ => rest,
        }
    }

    /// Takes no more memory than it needs, and says how much that is.
    pub(super) fn shrink(&mut self) -> usize {
        self.bytes.shrink_to_fit();
        self.places.shrink_to_fit();
        PAGE_OVERHEAD_BYTES + 2 * self.from.len() + self.size()
    }
}

impl ScanPage {
    /// What `entries` has is all that there is up to `to`, for snapshots from `since` on.
    pub(super) fn new(
        entries: PageDraft,
        to: Vec<u8>,
        since: u64,
        area: usize,
        charge: PageCharge,
    ) -> ScanPage {
        let keys = entries.places.iter().map(|place| entries.entry(place).0);
        let (first, last) = (keys.clone().next().unwrap_or(&[]), entries.last_key().unwrap_or(&[]));
        let common = first.iter().zip(last).take_while(|(first, last)| first == last).count();
        let heads = keys.map(|key| head_of(key, common)).collect();
        let used = AtomicBool::new(false);
        ScanPage { entries, common, heads, to, since, area, used, _charge: charge }
    }

    /// The first place that a key may have, if it is not before the page.
    #[inline]
    pub(super) fn place_of(&self, key: &[u8]) -> usize {
        let head = head_of(key, self.common);
        self.heads.partition_point(|other| *other < head)
    }

    /// What it tells about a key that is not before it, and would be at this place or behind it.
    #[inline]
    pub(super) fn tell(&self, key: &[u8], place: usize) -> PageAnswer<'_> {
        self.note_use();
        let rest = self.entries.places.get(place..).unwrap_or_default();
        let entry = |at: usize| rest.get(at).map(|place| self.entries.entry(place));
        let value = |at| entry(at).filter(|(found, _)| *found == key).map(|(_, value)| value);
        let searched = || value(rest.partition_point(|place| self.entries.entry(place).0 < key));
        // Mostly no other key has its head.
        match value(0).or_else(searched) {
            None if key >= self.to() => PageAnswer::Unknown,
            value => PageAnswer::Known(value),
        }
    }

    pub(super) fn from(&self) -> &[u8] {
        &self.entries.from
    }

    pub(super) fn to(&self) -> &[u8] {
        &self.to
    }

    /// Whether a snapshot with this sequence number has the same entries.
    pub(super) fn is_for(&self, sequence: u64) -> bool {
        self.since <= sequence
    }

    /// Whether so little is in it that a scan that goes on behind it had better write it anew.
    pub(super) fn is_short(&self, most: usize) -> bool {
        self.entries.size() < most / 2
    }

    /// Whether it was read since this was asked last.
    pub(super) fn take_used(&self) -> bool {
        self.used.swap(false, Ordering::Relaxed)
    }

    /// Shows the entries from one key up to, not including, another one.
    pub(super) fn forward(
        &self,
        from: &[u8],
        to: &[u8],
        visit: &mut EntryVisitor<'_>,
    ) -> ControlFlow<()> {
        self.note_use();
        let places = self.entries.between(from, to);
        for (number, place) in places.iter().enumerate() {
            self.entries.fetch(places.get(number + FETCHED_AHEAD));
            let (key, value) = self.entries.entry(place);
            visit(key, value)?;
        }
        ControlFlow::Continue(())
    }

    /// The same from the last one on.
    pub(super) fn backward(
        &self,
        from: &[u8],
        to: &[u8],
        visit: &mut EntryVisitor<'_>,
    ) -> ControlFlow<()> {
        self.note_use();
        for place in self.entries.between(from, to).iter().rev() {
            let (key, value) = self.entries.entry(place);
            visit(key, value)?;
        }
        ControlFlow::Continue(())
    }

    fn note_use(&self) {
        // Written once only, so that readers on several cores do not take it from each other.
        if !self.used.load(Ordering::Relaxed) {
            self.used.store(true, Ordering::Relaxed);
        }
    }
}
