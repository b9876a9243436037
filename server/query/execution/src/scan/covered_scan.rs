//! Covered index scans: build results from index entries without fetching rows.
//!
//! If an entry cannot reproduce a requested field, as for a decimal, the scan fetches the row.

use super::step::ScanContext;
use super::{Hit, VisitHit};
use quire_bson::{DocBuilder, RawDoc, ScratchBuffer};
use quire_documents::{Direction, Index, IndexEntry, Range, Row};
use quire_errors::Result;
use quire_keys::{MISSING_TYPE, decode_value, skip_value};
use quire_log::Timestamp;
use quire_query::expression::{Env, Variables};
use quire_query::filter::Filter;
use quire_query::pipeline::Stopped;
use quire_query::plan::{CoveredFields, KeyFilter};
use std::ops::ControlFlow;

/// Once a covered scan has had to fetch this many documents one at a time, it switches to fetching
/// all documents in batches.
const SINGLE_FETCHES_MAX: u32 = 16;

/// Builds partial documents from index entries, reusing its buffers.
pub(super) struct CoveredDocuments<'i> {
    index: &'i Index,
    covered: CoveredFields,
    buffer: ScratchBuffer,
    values: Vec<CoveredValue>,
    bytes: Vec<u8>,
    /// Number of index entries that could not supply the requested fields, so that their document
    /// had to be fetched.
    uncovered: u32,
}

/// A value in an index entry that a covered query copies into its result document.
#[derive(Clone, Copy)]
struct CoveredValue {
    /// The field's position in the index.
    field: usize,
    /// The value's byte range within the entry's encoded fields.
    start: usize,
    end: usize,
    value_type: u8,
}

impl<'i> CoveredDocuments<'i> {
    pub(super) fn new(index: &'i Index, covered: CoveredFields) -> CoveredDocuments<'i> {
        let (buffer, values, bytes) = (ScratchBuffer::default(), Vec::new(), Vec::new());
        CoveredDocuments { index, covered, buffer, values, bytes, uncovered: 0 }
    }

    /// Builds a result document from an index entry, or returns `None` if the entry cannot supply
    /// all the requested fields.
    fn of(&mut self, entry: &IndexEntry<'_>) -> Option<RawDoc<'_>> {
        let (index, covered) = (self.index, self.covered);
        let (id_type, types) = entry.types.split_last()?;
        if types.len() != index.spec.fields.len() {
            return None;
        }
        let CoveredDocuments { buffer, values, bytes, .. } = self;
        values.clear();
        let mut start = 0;
        for (field, value_type) in types.iter().enumerate() {
            let end = start + skip_value(entry.fields.get(start..)?)?;
            if covered.has(field) {
                values.push(CoveredValue { field, start, end, value_type: *value_type });
            }
            start = end;
        }
        let buffer = buffer.try_make(|doc| {
            if covered.has_id() {
                doc.append("_id", decode_value(entry.row_key, *id_type, bytes).ok_or(())?);
            }
            append(doc, (index, entry), values, 0, bytes).ok_or(())
        });
        buffer.ok()
    }
}

/// Evaluates a filter on index entries, to avoid fetching rows that cannot match.
pub(super) struct EntryFilter<'w> {
    documents: CoveredDocuments<'w>,
    filter: &'w Filter,
    variables: &'w Variables,
}

impl<'w> EntryFilter<'w> {
    pub(super) fn new(
        index: &'w Index,
        key_filter: &'w KeyFilter,
        variables: &'w Variables,
    ) -> EntryFilter<'w> {
        let documents = CoveredDocuments::new(index, key_filter.covered_fields);
        EntryFilter { documents, filter: &key_filter.filter, variables }
    }

    /// Returns false only if the entry proves that its document does not match. Errors are deferred
    /// to evaluation on the full document.
    pub(super) fn may_match(&mut self, entry: &IndexEntry<'_>) -> bool {
        let Some(doc) = self.documents.of(entry) else { return true };
        self.filter.matches_in(&Env::new(doc, self.variables)).unwrap_or(true)
    }
}

/// Appends index entry values to a result document or subdocument. `before` is the length of that
/// subdocument's path prefix.
fn append(
    doc: &mut DocBuilder,
    (index, entry): (&Index, &IndexEntry<'_>),
    values: &[CoveredValue],
    before: usize,
    bytes: &mut Vec<u8>,
) -> Option<()> {
    let path =
        |covered: &CoveredValue| index.spec.fields.get(covered.field).map_or("", |it| &*it.path);
    let mut rest = values;
    while let Some((first, others)) = rest.split_first() {
        let whole = path(first);
        let name = whole.get(before..)?;
        let Some((name, _)) = name.split_once('.') else {
            if first.value_type != MISSING_TYPE {
                let encoded = entry.fields.get(first.start..first.end)?;
                doc.append(name, decode_value(encoded, first.value_type, bytes)?);
            } else if before > 0 {
                // If a nested field is missing, the index entry does not show whether its parent is
                // a document, so the document must be fetched.
                return None;
            }
            rest = others;
            continue;
        };
        let inside = before + name.len() + 1;
        let is_inside =
            |&covered: &&CoveredValue| path(covered).get(..inside) == whole.get(..inside);
        let (within, others) = rest.split_at_checked(rest.iter().take_while(is_inside).count())?;
        let mut appended = None;
        doc.append_with(name, |doc| appended = append(doc, (index, entry), within, inside, bytes));
        appended?;
        rest = others;
    }
    Some(())
}

impl ScanContext<'_> {
    /// Runs a covered scan: builds a partial document from each matching index entry and passes it
    /// to `visit`.
    pub(super) fn covered(
        &mut self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        covered: CoveredFields,
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let mut documents = CoveredDocuments::new(index, covered);
        let mut examined = 0_u64;
        let mut outcome = Ok(None);
        let walked = self.each_entry(index, ranges, direction, &mut |walk, entry, passes| {
            examined += 1;
            outcome = match passes {
                true => walk.visit_covered(&entry, &mut documents, false, visit),
                false => Ok(walk.slice.is_over().then_some(Stopped::Yield)),
            };
            if matches!(outcome, Ok(None)) && documents.uncovered < SINGLE_FETCHES_MAX {
                return ControlFlow::Continue(());
            }
            walk.set_position(entry.key);
            ControlFlow::Break(())
        });
        self.watch.examined(examined, 0);
        walked?;
        if matches!(outcome, Ok(None)) && documents.uncovered >= SINGLE_FETCHES_MAX {
            let rest = self.remaining_ranges(ranges, direction);
            return self.entries(index, &rest, direction, visit);
        }
        outcome
    }

    /// Calls `visit` with a document built from the index entry, or fetched if the entry lacks
    /// data. If `is_match` is true, the filter is skipped.
    pub(super) fn visit_covered(
        &mut self,
        entry: &IndexEntry<'_>,
        documents: &mut CoveredDocuments<'_>,
        is_match: bool,
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let Some(doc) = documents.of(entry) else {
            documents.uncovered += 1;
            let (count, stopped) = self.look_up(&[entry.row_key], visit);
            self.watch.examined(0, count as u64);
            return stopped;
        };
        let row = Row { revision: Timestamp::ZERO, inserted_at: Timestamp::ZERO, doc };
        let is_result = is_match || self.matches(doc)?;
        self.emit_if(is_result, Hit { row_key: entry.row_key, row }, visit)
    }
}
