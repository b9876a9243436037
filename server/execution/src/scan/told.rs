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

/// So many documents are read one by one. Where entries tell nothing they are read together.
const READ_SINGLY_MAX: u32 = 16;

/// Makes one document after the other.
pub(super) struct ToldDocuments<'i> {
    index: &'i Index,
    told: ToldFields,
    made: ScratchBuffer,
    /// The values of the entry at hand.
    values: Vec<ToldValue>,
    /// The bytes of one of them.
    bytes: Vec<u8>,
    /// How many entries did not tell enough.
    silent: u32,
}

/// A value of an entry that goes into the document.
#[derive(Clone, Copy)]
struct ToldValue {
    /// The place of its field in the index.
    field: usize,
    /// Where its bytes are among those of all fields.
    start: usize,
    end: usize,
    value_type: u8,
}

impl<'i> ToldDocuments<'i> {
    pub(super) fn new(index: &'i Index, told: ToldFields) -> ToldDocuments<'i> {
        let (made, values, bytes) = (ScratchBuffer::default(), Vec::new(), Vec::new());
        ToldDocuments { index, told, made, values, bytes, silent: 0 }
    }

    /// What an entry tells; `None` where that is not all that is wanted.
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

/// Entries that are asked whether their documents may match, before those are read.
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

    /// Whether an entry leaves it open that its document matches. What cannot be said of it fails with the
    /// document.
    pub(super) fn leave_open(&mut self, entry: &IndexEntry<'_>) -> bool {
        let Some(doc) = self.documents.of(entry) else { return true };
        self.filter.matches_in(&Env::new(doc, self.variables)).unwrap_or(true)
    }
}

/// Appends values to the document in which their paths go on behind so many bytes.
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
                // Whether there is a document around it, or something else, is not told.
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
    /// Shows what entries tell of the documents that match.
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

    /// Shows what an entry tells of its document, or that itself. `is_match` says that it is known to match.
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
