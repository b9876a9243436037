//! Count scans and distinct scans, which avoid fetching most documents.

use super::covered_scan::CoveredDocuments;
use super::interruptible::scan_index;
use super::step::{EntryBuffer, ScanContext};
use super::{Hit, VisitHit};
use crate::local_failure;
use quire_bson::RawDoc;
use quire_documents::{Direction, Index, Range, Row};
use quire_errors::Result;
use quire_keys::{is_null, skip_value};
use quire_log::Timestamp;
use quire_query::pipeline::Stopped;
use quire_query::plan::CoveredFields;
use std::ops::ControlFlow;

/// How a scan uses index entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryUse {
    Documents,
    /// A covered query: the listed fields are built from the index entry, without fetching the
    /// document.
    Fields(CoveredFields),
    /// A count scan: each index entry counts as one matching document.
    Count,
    /// A distinct scan: one document per distinct value of the leading index fields. If `covered`
    /// is set, no documents are fetched.
    Distinct {
        fields: usize,
        covered: Option<CoveredFields>,
    },
}

/// Number of duplicate index entries that a distinct scan steps over before it seeks to the next
/// value. A seek costs about as much as this many steps.
const SKIPPED_MAX: usize = 16;

/// Placeholder row for scans whose documents are only counted.
const PLACEHOLDER: Row<'static> =
    Row { revision: Timestamp::ZERO, inserted_at: Timestamp::ZERO, doc: RawDoc::EMPTY };

impl ScanContext<'_> {
    /// Emits one empty row per document, using the stored document count instead of a scan.
    pub(super) fn fast_count(&mut self, visit: &mut VisitHit<'_>) -> Result<Option<Stopped>> {
        let documents = self.view.counts(self.collection).map_err(local_failure)?.documents;
        let after = self.after.as_deref().and_then(|after| after.try_into().ok());
        for shown in after.map_or(0, u64::from_be_bytes)..documents {
            let hit = Hit { row_key: &[], row: PLACEHOLDER };
            if let Some(stopped) = self.emit_if(true, hit, visit)? {
                self.set_position(&(shown + 1).to_be_bytes());
                return Ok(Some(stopped));
            }
        }
        Ok(None)
    }

    /// Emits an empty placeholder row for each index entry, so that documents are counted without
    /// being fetched.
    pub(super) fn count_keys(
        &mut self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let mut examined = 0_u64;
        let mut outcome = Ok(None);
        let walked = self.each_entry(index, ranges, direction, &mut |walk, entry, passes| {
            examined += 1;
            let hit = Hit { row_key: entry.row_key, row: PLACEHOLDER };
            outcome = walk.emit_if(passes, hit, visit);
            if matches!(outcome, Ok(None)) {
                return ControlFlow::Continue(());
            }
            walk.set_position(entry.key);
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
        (fields, covered): (usize, Option<CoveredFields>),
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let mut rest = range.clone();
        let mut ahead = EntryBuffer::of_keys();
        let mut documents = covered.map(|covered| CoveredDocuments::new(index, covered));
        let view = self.view;
        loop {
            // The key prefix of the last index entry returned. Entries with the same prefix are
            // skipped.
            let mut last: Vec<u8> = Vec::new();
            let mut skipped = 0;
            let mut examined = 0;
            let mut outcome = Ok(None);
            let walked = scan_index(view, (index, &rest, direction), &mut |entry| {
                if !last.is_empty() && entry.key.starts_with(&last) {
                    skipped += 1;
                    examined += 1;
                    let is_far = skipped == SKIPPED_MAX;
                    return if is_far { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
                }
                skipped = 0;
                last.clear();
                last.extend_from_slice(key_prefix(entry.key, fields).unwrap_or_default());
                if let Some(documents) = &mut documents {
                    examined += 1;
                    outcome = self.visit_covered(&entry, documents, true, visit);
                    if !matches!(outcome, Ok(None)) {
                        self.set_position(entry.key);
                    }
                } else {
                    ahead.push(entry, true);
                    if ahead.len() >= self.left_at_once() {
                        outcome = self.visit(&mut ahead, true, visit);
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
            if skipped < SKIPPED_MAX {
                return self.visit(&mut ahead, false, visit);
            }
            rest = match direction {
                Direction::Forward => rest.after_prefix(&last),
                Direction::Backward => rest.before_prefix(&last),
            };
            if rest.is_empty() {
                return self.visit(&mut ahead, false, visit);
            }
        }
    }
}

/// Returns the first `fields` fields of `key`. Returns `None` if the last of them is null, which
/// may mean a missing field.
fn key_prefix(key: &[u8], fields: usize) -> Option<&[u8]> {
    let (mut start, mut end) = (0, 0);
    for _ in 0..fields {
        start = end;
        end += skip_value(key.get(end..)?)?;
    }
    let last = key.get(start..end)?;
    key.get(..end).filter(|_| !is_null(last))
}
