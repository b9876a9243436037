//! Batched scans of several index ranges.
//!
//! The engine reuses one iterator across the ranges, and their rows are fetched together.

use super::VisitHit;
use super::count_distinct::EntryUse;
use super::ranges::from_position;
use super::step::ScanContext;
use quire_documents::{Direction, Index, Range};
use quire_errors::Result;
use quire_query::pipeline::Stopped;
use std::borrow::Cow;
use std::ops::Bound;

/// Maximum number of ranges per batch. The remaining ranges are copied each time the scan resumes.
pub(super) const RANGES_AT_ONCE: usize = 32;

impl ScanContext<'_> {
    /// Scans a batch of index ranges, starting at `ranges[*at]`. Returns the reason if it stops
    /// early; otherwise advances `at`.
    pub(super) fn index_ranges(
        &mut self,
        (index, ranges, direction): (&Index, &[Range], Direction),
        entry_use: EntryUse,
        at: &mut usize,
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        // An array that was written after planning invalidates covered scans, distinct scans and
        // the sort keys of a cutoff.
        let is_as_planned = {
            let now = self.view.catalog().collection(self.collection);
            now.and_then(|now| now.index(index.id))
                .is_some_and(|now| now.multikey == index.multikey)
        };
        if self.cutoff.is_some() && !is_as_planned {
            self.cutoff = None;
        }
        let entry_use = match entry_use {
            EntryUse::Fields(_) if self.seen.is_some() => EntryUse::Documents,
            EntryUse::Distinct { .. } if !is_as_planned => EntryUse::Documents,
            planned => planned,
        };
        let limit = if matches!(entry_use, EntryUse::Distinct { .. }) { 1 } else { RANGES_AT_ONCE };
        let left = ranges.get(*at..).unwrap_or_default();
        let batch = left.get(..limit).unwrap_or(left);
        let rest = self.remaining_ranges(batch, direction);
        let stopped = match entry_use {
            EntryUse::Documents => self.entries(index, &rest, direction, visit)?,
            EntryUse::Count => self.count_keys(index, &rest, direction, visit)?,
            EntryUse::Fields(covered) => self.covered(index, &rest, direction, covered, visit)?,
            EntryUse::Distinct { keys, covered } => match rest.first() {
                Some(range) => self.distinct(index, range, direction, (keys, covered), visit)?,
                None => None,
            },
        };
        if stopped.is_none() {
            *at += batch.len().saturating_sub(1);
        }
        Ok(stopped)
    }

    /// Returns the parts of `ranges` after the scan's current position.
    pub(super) fn remaining_ranges<'r>(
        &self,
        ranges: &'r [Range],
        direction: Direction,
    ) -> Cow<'r, [Range]> {
        match self.after.clone() {
            Some(after) => Cow::Owned(from_position(ranges, &Bound::Excluded(after), direction)),
            None => Cow::Borrowed(ranges),
        }
    }
}
