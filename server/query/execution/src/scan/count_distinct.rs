//! Count scans and distinct scans, which avoid fetching most documents.

use super::covered_scan::CoveredDocuments;
use super::seek_policy::SeekPolicy;
use super::step::{EntryBuffer, ScanContext};
use super::{Hit, VisitHit};
use crate::local_failure;
use quire_bson::RawDoc;
use quire_documents::{Direction, Index, Range, Row};
use quire_errors::Result;
use quire_keys::successor;
use quire_log::Timestamp;
use quire_query::pipeline::Stopped;
use quire_query::plan::{CoveredFields, DistinctEntry, DistinctKeys};
use std::ops::ControlFlow;
use std::slice::from_ref;

/// How a scan uses index entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryUse {
    Documents,
    /// A covered query: the listed fields are built from the index entry, without fetching the
    /// document.
    Fields(CoveredFields),
    /// A count scan: each index entry belongs to a matching document, which is only counted.
    Count,
    /// A distinct scan: one document per distinct value of the leading index fields. If `covered`
    /// is set, no documents are fetched.
    Distinct {
        keys: DistinctKeys,
        covered: Option<CoveredFields>,
    },
}

/// A group of index entries for which a distinct scan has found its document.
struct FinishedGroup {
    prefix: Vec<u8>,
    /// The index entry of that document.
    key: Vec<u8>,
}

impl FinishedGroup {
    /// Returns the position after the group, if a scan at `position` has visited the document and
    /// is still within the group.
    fn end_from(&self, position: &[u8], direction: Direction) -> Option<Vec<u8>> {
        match direction {
            _ if !position.starts_with(&self.prefix) => None,
            // An entry of the `_id` index is a whole group, and the next `_id` can be its successor.
            _ if self.key == self.prefix => None,
            // No entry equals the successor, and none starts with `FF`.
            Direction::Forward if *position >= *self.key => {
                Some(successor(&self.prefix).unwrap_or_else(|| vec![0xFF]))
            }
            Direction::Backward if *position <= *self.key => Some(self.prefix.clone()),
            Direction::Forward | Direction::Backward => None,
        }
    }
}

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
            let is_result = if passes { walk.is_new(entry.row_key) } else { Ok(false) };
            outcome = is_result.and_then(|is_result| walk.emit_if(is_result, hit, visit));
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

    /// Visits the first matching document of each group of index entries, and seeks past the rest
    /// of the group.
    pub(super) fn distinct(
        &mut self,
        index: &Index,
        range: &Range,
        direction: Direction,
        (keys, covered): (DistinctKeys, Option<CoveredFields>),
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let mut rest = range.clone();
        let mut ahead = EntryBuffer::default();
        let mut documents = covered.map(|covered| CoveredDocuments::new(index, covered));
        let mut policy = SeekPolicy::default();
        // The latest groups whose document was visited or is in `ahead`.
        let mut finished: Vec<FinishedGroup> = Vec::new();
        let mut outcome = Ok(None);
        while !rest.is_empty() && matches!(outcome, Ok(None)) {
            let mut seeks = false;
            self.each_entry(index, from_ref(&rest), direction, &mut |walk, entry, passes| {
                if ahead.len() == 0 {
                    finished.drain(..finished.len().saturating_sub(1));
                }
                let is_finished =
                    finished.last().is_some_and(|it| entry.key.starts_with(&it.prefix));
                seeks = is_finished && policy.should_seek();
                let kind =
                    (passes && !is_finished).then(|| keys.classify(entry.fields, entry.types));
                let is_wanted = kind.is_some_and(|kind| kind != DistinctEntry::Missing);
                let mut is_found = is_wanted && keys.is_exact;
                let mut visit = |hit: Hit<'_>| {
                    is_found = true;
                    visit(hit)
                };
                outcome = match &mut documents {
                    Some(documents) if is_wanted => {
                        walk.watch.examined(1, 0);
                        walk.set_position(entry.key);
                        walk.visit_covered(&entry, documents, keys.is_exact, &mut visit)
                    }
                    _ => {
                        ahead.push(entry, is_wanted);
                        // With inexact bounds, the document decides whether its group is finished.
                        let is_due = is_wanted && !keys.is_exact
                            || ahead.is_full(walk.lookups_max())
                            || walk.slice.is_over();
                        if is_due { walk.visit(&mut ahead, true, &mut visit) } else { Ok(None) }
                    }
                };
                if let Some(DistinctEntry::Representative(prefix)) = kind
                    && is_found
                {
                    finished
                        .push(FinishedGroup { prefix: prefix.to_vec(), key: entry.key.to_vec() });
                    policy.end_run();
                }
                let continues = !seeks && matches!(outcome, Ok(None));
                if continues { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            let Some(FinishedGroup { prefix, .. }) = finished.last().filter(|_| seeks) else {
                break;
            };
            rest = match direction {
                Direction::Forward => rest.after_prefix(prefix),
                Direction::Backward => rest.before_prefix(prefix),
            };
        }
        match outcome {
            Ok(None) => outcome = self.visit(&mut ahead, false, visit),
            _ => self.watch.examined(ahead.keys(), 0),
        }
        // Resume after the whole group, or a scan that yields often would never skip anything.
        if let Some(after) = self.after.as_mut()
            && let Some(end) = finished.iter().find_map(|group| group.end_from(after, direction))
        {
            *after = end;
        }
        outcome
    }
}
