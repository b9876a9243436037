//! A scan cache page: consecutive entries stored in one contiguous buffer.

use super::budget::PageCharge;
use crate::EntryVisitor;
use quire_allocator::unattributed;
use std::hint::black_box;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};

/// Estimated fixed memory overhead of a page, including its index and eviction queue entries.
const PAGE_OVERHEAD_BYTES: usize = 256;
/// Memory overhead per page entry, excluding key and value.
const ENTRY_OVERHEAD_BYTES: usize = size_of::<EntryOffsets>() + size_of::<KeyHead>();

/// Prefetch distance of a forward scan, in entries.
const PREFETCH_DISTANCE: usize = 2;
const CACHE_LINE_BYTES: usize = 64;

/// The offsets of an entry in its page's buffer.
#[derive(Clone, Copy)]
struct EntryOffsets {
    key: u32,
    value: u32,
    end: u32,
}

/// An abbreviated key: the four bytes after the page's common prefix, as an order-preserving
/// integer.
type KeyHead = u32;

fn head_of(key: &[u8], common: usize) -> KeyHead {
    let byte = |slot: usize| key.get(common + slot).copied().unwrap_or(0);
    KeyHead::from_be_bytes(std::array::from_fn(byte))
}

pub(super) struct ScanPageBuilder {
    /// Inclusive start of the covered range. The key need not exist.
    from: Vec<u8>,
    bytes: Vec<u8>,
    slots: Vec<EntryOffsets>,
}

/// An immutable copy of all entries in the key range `[from, to)`.
pub(super) struct ScanPage {
    entries: ScanPageBuilder,
    /// Length of the prefix shared by all keys. Binary search compares the bytes after this prefix.
    common: usize,
    heads: Vec<KeyHead>,
    to: Vec<u8>,
    /// The page is valid for snapshots at or after this sequence number.
    since: u64,
    pub(super) area: usize,
    /// Reference bit for second-chance eviction.
    used: AtomicBool,
    _charge: PageCharge,
}

pub(in super::super) enum PageLookupResult<'p> {
    /// The key is within a cached page's range. Holds the key's value, or `None` if the key does
    /// not exist.
    Known(Option<&'p [u8]>),
    Unknown,
}

impl ScanPageBuilder {
    pub(super) fn new(from: Vec<u8>) -> ScanPageBuilder {
        ScanPageBuilder { from, bytes: Vec::new(), slots: Vec::new() }
    }

    /// Copies a page into a new builder, so that it can be extended.
    pub(super) fn continuing(page: &ScanPage) -> ScanPageBuilder {
        let ScanPageBuilder { from, bytes, slots } = &page.entries;
        unattributed(|| ScanPageBuilder {
            from: from.clone(),
            bytes: bytes.clone(),
            slots: slots.clone(),
        })
    }

    /// Appends an entry. Returns false if that would exceed `max_bytes`.
    pub(super) fn push(&mut self, key: &[u8], value: &[u8], max_bytes: usize) -> bool {
        if self.size() + ScanPageBuilder::size_of(key, value) > max_bytes {
            return false;
        }
        unattributed(|| {
            self.bytes.reserve(key.len() + value.len());
            self.slots.reserve(1);
        });

        let start = self.bytes.len();
        self.bytes.extend_from_slice(key);
        let middle = self.bytes.len();
        self.bytes.extend_from_slice(value);
        self.slots.push(EntryOffsets {
            key: start as u32,
            value: middle as u32,
            end: self.bytes.len() as u32,
        });
        true
    }

    pub(super) fn size_of(key: &[u8], value: &[u8]) -> usize {
        ENTRY_OVERHEAD_BYTES + key.len() + value.len()
    }

    fn size(&self) -> usize {
        self.bytes.len() + self.slots.len() * ENTRY_OVERHEAD_BYTES
    }

    pub(super) fn last_key(&self) -> Option<&[u8]> {
        self.slots.last().map(|slot| self.entry(slot).0)
    }

    pub(super) fn from(&self) -> &[u8] {
        &self.from
    }

    fn entry(&self, slot: &EntryOffsets) -> (&[u8], &[u8]) {
        let (key, value, end) = (slot.key as usize, slot.value as usize, slot.end as usize);
        (&self.bytes[key..value], &self.bytes[value..end])
    }

    /// Prefetches the end of an entry and the start of the next into the CPU cache.
    #[inline]
    fn prefetch(&self, slot: Option<&EntryOffsets>) {
        let end = slot.map_or(0, |slot| slot.end as usize);
        let byte = |at: usize| self.bytes.get(at).copied().unwrap_or(0);
        black_box(byte(end.saturating_sub(1)) ^ byte(end + CACHE_LINE_BYTES));
    }

    /// Returns the offsets of the entries in `[from, to)`.
    fn between(&self, from: &[u8], to: &[u8]) -> &[EntryOffsets] {
        let before = |key: &[u8]| self.slots.partition_point(|slot| self.entry(slot).0 < key);
        let first = if from <= self.from.as_slice() { 0 } else { before(from) };
        let rest = &self.slots[first..];
        match rest.last() {
            Some(last) if self.entry(last).0 >= to => &self.slots[first..before(to).max(first)],
            _ => rest,
        }
    }

    /// Releases spare capacity and returns the page's memory usage.
    pub(super) fn shrink(&mut self) -> usize {
        self.bytes.shrink_to_fit();
        self.slots.shrink_to_fit();
        PAGE_OVERHEAD_BYTES + 2 * self.from.len() + self.size()
    }
}

impl ScanPage {
    /// `entries` must cover the page's whole key range, and be valid from the sequence number in
    /// `since` onwards.
    pub(super) fn new(
        entries: ScanPageBuilder,
        to: Vec<u8>,
        since: u64,
        area: usize,
        charge: PageCharge,
    ) -> ScanPage {
        let keys = entries.slots.iter().map(|slot| entries.entry(slot).0);
        let (first, last) = (keys.clone().next().unwrap_or(&[]), entries.last_key().unwrap_or(&[]));
        let common = first.iter().zip(last).take_while(|(first, last)| first == last).count();
        let heads = keys.map(|key| head_of(key, common)).collect();
        let used = AtomicBool::new(false);
        ScanPage { entries, common, heads, to, since, area, used, _charge: charge }
    }

    /// Returns the position of the first entry in the page that may equal `key`. The key must not
    /// be less than the start of the page's range.
    #[inline]
    pub(super) fn slot_of(&self, key: &[u8]) -> usize {
        let head = head_of(key, self.common);
        self.heads.partition_point(|other| *other < head)
    }

    /// Looks up `key`, starting at the given slot. The key must not precede the page's range.
    #[inline]
    pub(super) fn lookup_from(&self, key: &[u8], slot: usize) -> PageLookupResult<'_> {
        self.mark_used();
        let rest = self.entries.slots.get(slot..).unwrap_or_default();
        let entry = |at: usize| rest.get(at).map(|slot| self.entries.entry(slot));
        let value = |at| entry(at).filter(|(found, _)| *found == key).map(|(_, value)| value);
        let searched = || value(rest.partition_point(|slot| self.entries.entry(slot).0 < key));
        // Abbreviated keys are usually unique, so try the first candidate before a binary search.
        match value(0).or_else(searched) {
            None if key >= self.to() => PageLookupResult::Unknown,
            value => PageLookupResult::Known(value),
        }
    }

    pub(super) fn from(&self) -> &[u8] {
        &self.entries.from
    }

    pub(super) fn to(&self) -> &[u8] {
        &self.to
    }

    pub(super) fn is_valid_at(&self, sequence: u64) -> bool {
        self.since <= sequence
    }

    /// Returns whether the page is under half full, so that a continuing scan should extend it
    /// instead of starting a new one.
    pub(super) fn is_short(&self, max_bytes: usize) -> bool {
        self.entries.size() < max_bytes / 2
    }

    pub(super) fn take_used(&self) -> bool {
        self.used.swap(false, Ordering::Relaxed)
    }

    pub(super) fn forward(
        &self,
        from: &[u8],
        to: &[u8],
        visit: &mut EntryVisitor<'_>,
    ) -> ControlFlow<()> {
        self.mark_used();
        let slots = self.entries.between(from, to);
        for (number, slot) in slots.iter().enumerate() {
            self.entries.prefetch(slots.get(number + PREFETCH_DISTANCE));
            let (key, value) = self.entries.entry(slot);
            visit(key, value)?;
        }
        ControlFlow::Continue(())
    }

    pub(super) fn backward(
        &self,
        from: &[u8],
        to: &[u8],
        visit: &mut EntryVisitor<'_>,
    ) -> ControlFlow<()> {
        self.mark_used();
        for slot in self.entries.between(from, to).iter().rev() {
            let (key, value) = self.entries.entry(slot);
            visit(key, value)?;
        }
        ControlFlow::Continue(())
    }

    fn mark_used(&self) {
        // Set the page's reference bit only if it is clear, to avoid cache line contention between
        // readers.
        if !self.used.load(Ordering::Relaxed) {
            self.used.store(true, Ordering::Relaxed);
        }
    }
}
