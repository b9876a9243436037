//! Count scans and distinct scans, which avoid fetching most documents.

use super::stoppable::scan_index;
use super::told::ToldDocuments;
use super::walk::{Ahead, WalkContext};
use super::{Hit, ShowHit};
use crate::local_failure;
use quire_bson::RawDoc;
use quire_documents::{Direction, Index, Range, Row};
use quire_errors::Result;
use quire_keys::{is_null, skip_value};
use quire_log::Timestamp;
use quire_query::pipeline::Stopped;
use quire_query::plan::ToldFields;
use std::ops::ControlFlow;

/// How a scan uses index entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryUse {
    /// Fetch the document for each entry.
    Documents,
    /// Covered query: build these fields from the entry without fetching the document.
    Fields(ToldFields),
    /// Count each entry as one matching document.
    Count,
    /// Return one document for each distinct value of the first `fields` fields, built from the
    /// entry if covered.
    Distinct { fields: usize, told: Option<ToldFields> },
}

/// Number of duplicate entries to skip before seeking to the next value, which costs about the
/// same.
const PASSED_MAX: usize = 16;

/// Placeholder row for scans whose documents are only counted.
const UNREAD: Row<'static> =
    Row { revision: Timestamp::ZERO, arrival: Timestamp::ZERO, doc: RawDoc::EMPTY };

impl WalkContext<'_> {
    /// Visits one placeholder per document, using the collection's stored count.
    pub(super) fn number(&mut self, show: &mut ShowHit<'_>) -> Result<Option<Stopped>> {
        let documents = self.view.counts(self.collection).map_err(local_failure)?.documents;
        let after = self.after.as_deref().and_then(|after| after.try_into().ok());
        for shown in after.map_or(0, u64::from_be_bytes)..documents {
            let hit = Hit { row_key: &[], row: UNREAD };
            if let Some(stopped) = self.after_showing(true, hit, show)? {
                self.stand_at(&(shown + 1).to_be_bytes());
                return Ok(Some(stopped));
            }
        }
        Ok(None)
    }

    /// Visits one placeholder per index entry.
    pub(super) fn keys(
        &mut self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        show: &mut ShowHit<'_>,
    ) -> Result<Option<Stopped>> {
        let mut examined = 0_u64;
        let mut outcome = Ok(None);
        let walked = self.each_entry(index, ranges, direction, &mut |walk, entry, passes| {
            examined += 1;
            let hit = Hit { row_key: entry.row_key, row: UNREAD };
            outcome = walk.after_showing(passes, hit, show);
            if matches!(outcome, Ok(None)) {
                return ControlFlow::Continue(());
            }
            walk.stand_at(entry.key);
            ControlFlow::Break(())
        });
        self.watch.examined(examined, 0);
        walked?;
        outcome
    }

    /// Visits one document for each distinct value of the leading index fields.
    pub(super) fn distinct(
        &mut self,
        index: &Index,
        range: &Range,
        direction: Direction,
        (fields, told): (usize, Option<ToldFields>),
        show: &mut ShowHit<'_>,
    ) -> Result<Option<Stopped>> {
        let mut rest = range.clone();
        let mut ahead = Ahead::of_keys();
        let mut documents = told.map(|told| ToldDocuments::new(index, told));
        let view = self.view;
        loop {
            // The leading fields of the last document visited.
            let mut last: Vec<u8> = Vec::new();
            let mut passed = 0;
            // Keys examined that are not counted by the read-ahead buffer.
            let mut examined = 0;
            let mut outcome = Ok(None);
            let walked = scan_index(view, (index, &rest, direction), &mut |entry| {
                if !last.is_empty() && entry.key.starts_with(&last) {
                    passed += 1;
                    examined += 1;
                    let is_far = passed == PASSED_MAX;
                    return if is_far { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
                }
                passed = 0;
                last.clear();
                last.extend_from_slice(beginning(entry.key, fields).unwrap_or_default());
                if let Some(documents) = &mut documents {
                    examined += 1;
                    outcome = self.show_told(&entry, documents, true, show);
                    if !matches!(outcome, Ok(None)) {
                        self.stand_at(entry.key);
                    }
                } else {
                    ahead.push(entry, true);
                    if ahead.len() >= self.left_at_once() {
                        outcome = self.visit(&mut ahead, true, show);
                    }
                }
                match outcome {
                    Ok(None) => ControlFlow::Continue(()),
                    _ => ControlFlow::Break(()),
                }
            });
            self.watch.examined(examined, 0);
            walked?;
            if !matches!(outcome, Ok(None)) {
                return outcome;
            }
            if passed < PASSED_MAX {
                return self.visit(&mut ahead, false, show);
            }
            rest = match direction {
                Direction::Forward => rest.after_prefix(&last),
                Direction::Backward => rest.before_prefix(&last),
            };
            if rest.is_empty() {
                return self.visit(&mut ahead, false, show);
            }
        }
    }
}

/// Returns the first `fields` fields of a key, or `None` if the last is null, which also encodes a
/// missing field.
fn beginning(key: &[u8], fields: usize) -> Option<&[u8]> {
    let (mut start, mut end) = (0, 0);
    for _ in 0..fields {
        start = end;
        end += skip_value(key.get(end..)?)?;
    }
    let last = key.get(start..end)?;
    key.get(..end).filter(|_| !is_null(last))
}
