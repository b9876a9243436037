//! The in-memory index of the entries in one log segment.
//!
//! It takes 24 bytes per entry and grows with every append, so it is deliberately not `Clone`.

use super::corruption;
use crate::{LogError, Term, Timestamp};

/// The location, term and timestamp of an entry in its segment file.
#[derive(Clone, Copy)]
pub(super) struct EntryLocation {
    pub(super) offset: u32,
    pub(super) bytes: u32,
    pub(super) term: Term,
    pub(super) time: Timestamp,
}

/// The locations of a segment's entries, with contiguous indexes.
#[derive(Default)]
pub(super) struct SegmentIndex {
    first: u64,
    at: Vec<EntryLocation>,
}

/// The result of a timestamp search in one segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeBoundary {
    /// The search ends in this segment. Holds the index after the last entry older than the target.
    At(u64),
    /// All entries in this segment are older than the searched timestamp. Holds the index after the
    /// last entry.
    NotBefore(u64),
}

impl EntryLocation {
    pub(super) fn bytes(self) -> usize {
        self.bytes as usize
    }

    fn has_timestamp(&self) -> bool {
        self.time != Timestamp::ZERO
    }
}

impl SegmentIndex {
    pub(super) fn first(&self) -> Option<u64> {
        (!self.at.is_empty()).then_some(self.first)
    }

    /// Records entries starting at index `first`, replacing any existing entries from there on.
    pub(super) fn put(&mut self, first: u64, at: impl IntoIterator<Item = EntryLocation>) {
        if self.at.is_empty() || first < self.first {
            self.at.clear();
            self.first = first;
        }
        let kept = usize::try_from(first - self.first).unwrap_or(usize::MAX);
        self.at.truncate(kept);
        self.at.extend(at);
    }

    pub(super) fn location(&self, index: u64) -> Result<EntryLocation, LogError> {
        let slot = index.checked_sub(self.first).and_then(|slot| usize::try_from(slot).ok());
        let found = slot.and_then(|slot| self.at.get(slot)).copied();
        found.ok_or_else(|| corruption(format!("log entry {index} is missing from its segment")))
    }

    /// Returns the total size of the entries in `from..end`.
    pub(super) fn bytes(&self, from: u64, end: u64) -> u64 {
        self.between(from, end).iter().map(|location| u64::from(location.bytes)).sum()
    }

    /// Binary-searches `from..end` for the first entry not older than `time`, skipping entries
    /// without a timestamp.
    pub(super) fn find_time_boundary(&self, from: u64, end: u64, time: Timestamp) -> TimeBoundary {
        let from = from.max(self.first);
        let entries = self.between(from, end);
        let (mut low, mut high) = (0, entries.len());
        let mut is_followed = false;
        while low < high {
            let middle = low + (high - low) / 2;
            let upper_half = &entries[middle..high];
            match upper_half.iter().position(EntryLocation::has_timestamp) {
                Some(dated) if upper_half.get(dated).is_some_and(|at| at.time < time) => {
                    low = middle + dated + 1;
                }
                found => {
                    is_followed |= found.is_some();
                    high = middle;
                }
            }
        }
        let find_time_boundary = from.saturating_add(low as u64);
        if is_followed {
            TimeBoundary::At(find_time_boundary)
        } else {
            TimeBoundary::NotBefore(find_time_boundary)
        }
    }

    fn between(&self, from: u64, end: u64) -> &[EntryLocation] {
        let slot = |index: u64| {
            let slot = usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX);
            slot.min(self.at.len())
        };
        self.at.get(slot(from)..slot(end)).unwrap_or_default()
    }
}
