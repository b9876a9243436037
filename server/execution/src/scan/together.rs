//! Batched scans of several index ranges.
//!
//! The engine reuses one iterator across the ranges, and their rows are fetched together.

use super::ShowHit;
use super::ranges::from_place;
use super::unread::EntryUse;
use super::walk::WalkContext;
use quire_documents::{Direction, Index, Range};
use quire_errors::Result;
use quire_query::pipeline::Stopped;
use std::borrow::Cow;
use std::ops::Bound;

/// Maximum number of ranges per batch. The remaining ranges are copied each time the scan resumes.
const RANGES_AT_ONCE: usize = 32;

impl WalkContext<'_> {
    /// Scans a batch of index ranges, starting at range `at`. Returns why it stopped, or advances
    /// `at` to the last range completed.
    pub(super) fn index_ranges(
        &mut self,
        (index, ranges, direction): (&Index, &[Range], Direction),
        entry_use: EntryUse,
        at: &mut usize,
        show: &mut ShowHit<'_>,
    ) -> Result<Option<Stopped>> {
        // Entries of a multikey index cannot cover a query.
        let entry_use = if self.seen.is_none() { entry_use } else { EntryUse::Documents };
        let most = if matches!(entry_use, EntryUse::Distinct { .. }) { 1 } else { RANGES_AT_ONCE };
        let left = ranges.get(*at..).unwrap_or_default();
        let together = left.get(..most).unwrap_or(left);
        let rest = self.left_of(together, direction);
        let stopped = match entry_use {
            EntryUse::Documents => self.entries(index, &rest, direction, show)?,
            EntryUse::Count => self.keys(index, &rest, direction, show)?,
            EntryUse::Fields(told) => self.told(index, &rest, direction, told, show)?,
            EntryUse::Distinct { fields, told } => match rest.first() {
                Some(range) => self.distinct(index, range, direction, (fields, told), show)?,
                None => None,
            },
        };
        if stopped.is_none() {
            *at += together.len().saturating_sub(1);
        }
        Ok(stopped)
    }

    /// Returns the parts of `ranges` after the scan's current position.
    pub(super) fn left_of<'r>(
        &self,
        ranges: &'r [Range],
        direction: Direction,
    ) -> Cow<'r, [Range]> {
        match self.after.clone() {
            Some(after) => Cow::Owned(from_place(ranges, &Bound::Excluded(after), direction)),
            None => Cow::Borrowed(ranges),
        }
    }
}
