//! Documents that are made of what the entries of an index tell of them.
//!
//! Owns the step from an entry to the part of its document that somebody looks at. An entry that does not tell
//! it, such as one of a decimal, leads to its document.

use super::walk::WalkContext;
use super::{Hit, ShowHit};
use quire_bson::{DocBuilder, RawDoc, ScratchBuffer};
use quire_documents::{Direction, Index, IndexEntry, Range, Row};
use quire_errors::Result;
use quire_keys::{MISSING_TYPE, decode_value, skip_value};
use quire_log::Timestamp;
use quire_query::expression::{Env, Variables};
use quire_query::filter::Filter;
use quire_query::pipeline::Stopped;
use quire_query::plan::{KeyFilter, ToldFields};
use std::ops::ControlFlow;

/// After this many single-row fetches, a covered scan falls back to batched fetching.
const READ_SINGLY_MAX: u32 = 16;

/// Builds partial documents from index entries, reusing its buffers.
pub(super) struct ToldDocuments<'i> {
    index: &'i Index,
    told: ToldFields,
    made: ScratchBuffer,
    /// The covered values of the current entry.
    values: Vec<ToldValue>,
    /// Scratch buffer for decoding one value.
    bytes: Vec<u8>,
    /// Number of entries that could not cover the query.
    silent: u32,
}

/// A value in an index entry that belongs in the output document.
#[derive(Clone, Copy)]
struct ToldValue {
    /// The field's position in the index.
    field: usize,
    /// The value's byte range within the entry's encoded fields.
    start: usize,
    end: usize,
    value_type: u8,
}

impl<'i> ToldDocuments<'i> {
    pub(super) fn new(index: &'i Index, told: ToldFields) -> ToldDocuments<'i> {
        let (made, values, bytes) = (ScratchBuffer::default(), Vec::new(), Vec::new());
        ToldDocuments { index, told, made, values, bytes, silent: 0 }
    }

    /// Builds the document for an entry, or returns `None` if the entry cannot supply all covered
    /// fields.
    fn of(&mut self, entry: &IndexEntry<'_>) -> Option<RawDoc<'_>> {
        let (index, told) = (self.index, self.told);
        let (id_type, types) = entry.types.split_last()?;
        if types.len() != index.spec.fields.len() {
            return None;
        }
        let ToldDocuments { made, values, bytes, .. } = self;
        values.clear();
        let mut start = 0;
        for (field, value_type) in types.iter().enumerate() {
            let end = start + skip_value(entry.fields.get(start..)?)?;
            if told.has(field) {
                values.push(ToldValue { field, start, end, value_type: *value_type });
            }
            start = end;
        }
        let made = made.try_make(|doc| {
            if told.has_id() {
                doc.append("_id", decode_value(entry.row_key, *id_type, bytes).ok_or(())?);
            }
            append(doc, (index, entry), values, 0, bytes).ok_or(())
        });
        made.ok()
    }
}

/// Evaluates a filter on index entries, to avoid fetching rows that cannot match.
pub(super) struct AskedEntries<'w> {
    documents: ToldDocuments<'w>,
    filter: &'w Filter,
    variables: &'w Variables,
}

impl<'w> AskedEntries<'w> {
    pub(super) fn new(
        index: &'w Index,
        asked: &'w KeyFilter,
        variables: &'w Variables,
    ) -> AskedEntries<'w> {
        let documents = ToldDocuments::new(index, asked.told);
        AskedEntries { documents, filter: &asked.filter, variables }
    }

    /// Returns false only if the entry proves that its document does not match. Errors are deferred
    /// to evaluation on the full document.
    pub(super) fn leave_open(&mut self, entry: &IndexEntry<'_>) -> bool {
        let Some(doc) = self.documents.of(entry) else { return true };
        self.filter.matches_in(&Env::new(doc, self.variables)).unwrap_or(true)
    }
}

/// Appends values to the subdocument identified by the first `before` bytes of their paths.
fn append(
    doc: &mut DocBuilder,
    (index, entry): (&Index, &IndexEntry<'_>),
    values: &[ToldValue],
    before: usize,
    bytes: &mut Vec<u8>,
) -> Option<()> {
    let path = |told: &ToldValue| index.spec.fields.get(told.field).map_or("", |it| &*it.path);
    let mut rest = values;
    while let Some((first, others)) = rest.split_first() {
        let whole = path(first);
        let name = whole.get(before..)?;
        let Some((name, _)) = name.split_once('.') else {
            if first.value_type != MISSING_TYPE {
                let encoded = entry.fields.get(first.start..first.end)?;
                doc.append(name, decode_value(encoded, first.value_type, bytes)?);
            } else if before > 0 {
                // The entry does not record whether a missing field's parent is a document.
                return None;
            }
            rest = others;
            continue;
        };
        let inside = before + name.len() + 1;
        let is_inside = |&told: &&ToldValue| path(told).get(..inside) == whole.get(..inside);
        let (within, others) = rest.split_at_checked(rest.iter().take_while(is_inside).count())?;
        let mut is_told = None;
        doc.append_with(name, |doc| is_told = append(doc, (index, entry), within, inside, bytes));
        is_told?;
        rest = others;
    }
    Some(())
}

impl WalkContext<'_> {
    /// Runs a covered scan, visiting a partial document for each matching entry.
    pub(super) fn told(
        &mut self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        told: ToldFields,
        show: &mut ShowHit<'_>,
    ) -> Result<Option<Stopped>> {
        let mut documents = ToldDocuments::new(index, told);
        let mut examined = 0_u64;
        let mut outcome = Ok(None);
        let walked = self.each_entry(index, ranges, direction, &mut |walk, entry, passes| {
            examined += 1;
            outcome = match passes {
                true => walk.show_told(&entry, &mut documents, false, show),
                false => Ok(walk.slice.is_over().then_some(Stopped::Yield)),
            };
            if matches!(outcome, Ok(None)) && documents.silent < READ_SINGLY_MAX {
                return ControlFlow::Continue(());
            }
            walk.stand_at(entry.key);
            ControlFlow::Break(())
        });
        self.watch.examined(examined, 0);
        walked?;
        if matches!(outcome, Ok(None)) && documents.silent >= READ_SINGLY_MAX {
            let rest = self.left_of(ranges, direction);
            return self.entries(index, &rest, direction, show);
        }
        outcome
    }

    /// Visits the document built from an entry, or fetches the row if necessary. `is_match` skips
    /// the filter.
    pub(super) fn show_told(
        &mut self,
        entry: &IndexEntry<'_>,
        documents: &mut ToldDocuments<'_>,
        is_match: bool,
        show: &mut ShowHit<'_>,
    ) -> Result<Option<Stopped>> {
        let Some(doc) = documents.of(entry) else {
            documents.silent += 1;
            let (count, stopped) = self.look_up(&[entry.row_key], show);
            self.watch.examined(0, count as u64);
            return stopped;
        };
        let row = Row { revision: Timestamp::ZERO, arrival: Timestamp::ZERO, doc };
        let shows = is_match || self.matches(doc)?;
        self.after_showing(shows, Hit { row_key: entry.row_key, row }, show)
    }
}
