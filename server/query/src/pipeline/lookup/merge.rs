//! Rows that come in the order of what they name, and documents that lie in that of their `_id`s, read side by side.
//!
//! No two documents have the same `_id`, and none has an array there. So to a row belongs the one document that comes
//! up next, or none: it is given where the engine has it, and nothing is kept of the other collection.
//!
//! ```text
//! rows by what they name     1    2    4    5         to 4 belongs none
//! documents by their _ids    1    2    3    5    6    3 is wanted by no row
//! ```

use super::super::flow::{Output, Stopped};
use super::super::foreign::{ForeignCollections, ForeignCursor};
use super::super::gathered_rows::GatheredRows;
use super::join::Join;
use super::table::is_scattered;
use super::unwound::Unwound;
use crate::document::field_set::{FieldPicker, FieldSet};
use crate::document::row::{Flow, PipelineRow};
use quire_bson::RawDoc;
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::cmp::Ordering;

pub(super) struct MergeJoin {
    /// Gives the documents.
    cursor: ForeignCursor,
    /// How many of them a row named, and how many none did.
    named: usize,
    strays: usize,
    /// What is kept of each.
    kept: FieldPicker,
    order: ValueOrder,
}

/// The rows that are merged, and where they go.
pub(super) struct MergedRows<'r> {
    pub(super) join: &'r Join,
    pub(super) waiting: &'r mut GatheredRows,
    pub(super) unwound: &'r mut Unwound,
    pub(super) output: &'r mut dyn Output,
}

/// How far a merge has come.
pub(super) enum MergeProgress {
    /// It goes on later.
    Stopped(Flow),
    /// All rows were given that have documents.
    Whole(Flow),
    /// Few of the documents are wanted: the rows that are left find theirs sooner in another way.
    Scattered,
}

impl MergeJoin {
    /// A merge with what the cursor gives in the order of `_id`s, of which these fields are kept.
    pub(super) fn new(cursor: ForeignCursor, kept: &FieldSet, order: &ValueOrder) -> MergeJoin {
        let (kept, order) = (FieldPicker::new(kept), order.clone());
        MergeJoin { cursor, named: 0, strays: 0, kept, order }
    }

    /// Gives rows with their documents, as far as the turn goes.
    pub(super) fn run(
        &mut self,
        rows: &mut MergedRows<'_>,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<MergeProgress> {
        let MergeJoin { cursor, named, strays, kept, order } = self;
        let (mut flow, mut is_over) = (Flow::More, false);
        let mut meet = |found: PipelineRow<'_>| {
            if !rows.pass_to(found.doc, order) {
                *strays += 1;
                is_over = is_scattered(*strays, *named);
                return Ok(if is_over { Flow::End } else { Flow::More });
            }
            *named += 1;
            flow = rows.give_first(found, kept)?;
            Ok(flow)
        };
        let stopped = foreign.read(cursor, &mut meet)?;
        Ok(match (stopped, flow) {
            (Stopped::End, _) if is_over => MergeProgress::Scattered,
            (Stopped::End, _) => {
                // None of those that are left has a document.
                while rows.waiting.take_first().is_some() {}
                MergeProgress::Whole(flow)
            }
            (Stopped::Full | Stopped::Yield, Flow::More) => MergeProgress::Stopped(Flow::Pause),
            (Stopped::Full | Stopped::Yield, _) => MergeProgress::Stopped(flow),
        })
    }
}

impl MergedRows<'_> {
    /// Passes the rows that name something before the `_id` of this document. Whether the next one names it.
    fn pass_to(&mut self, found: RawDoc<'_>, order: &ValueOrder) -> bool {
        let Some(id) = found.find("_id") else { return false };
        // Where all rows have a document it is the next one's, and most name it by the same bytes.
        let first = self.waiting.first();
        if first.is_some_and(|first| self.join.has_bytes_of(first.row, id)) {
            return true;
        }
        let id = id.value();
        while let Some(first) = self.waiting.first() {
            let named = self.join.named(first.row);
            match named.map_or(Ordering::Less, |named| order.compare(named, id)) {
                Ordering::Less => _ = self.waiting.take_first(),
                Ordering::Equal => return true,
                Ordering::Greater => return false,
            }
        }
        false
    }

    /// Gives the first row with its document, if that is wanted.
    fn give_first(&mut self, found: PipelineRow<'_>, kept: &mut FieldPicker) -> Result<Flow> {
        let Some(first) = self.waiting.take_first() else { return Ok(Flow::End) };
        if let Some(filter) = &self.unwound.filter
            && !filter.matches(found.doc)?
        {
            return Ok(Flow::More);
        }
        self.unwound.give_only(first.row, found.doc, kept, self.output)
    }
}
