//! Streaming merge join for `$lookup`, between rows sorted by the local field and foreign documents
//! in `_id` order.
//!
//! `_id` is unique and never an array, so each row matches either the next foreign document or
//! none. Matches are emitted straight from the storage engine's buffer, and nothing is cached.
//!
//! ```text
//! rows by local field     1    2    4    5         4 has no match
//! documents by _id        1    2    3    5    6    3 matches no row
//! ```

use super::super::flow::{Output, Stopped};
use super::super::foreign::{ForeignCollections, ForeignCursor};
use super::super::row_batch::LookupRowBatch;
use super::absorbed_unwind::AbsorbedUnwind;
use super::join::Join;
use super::table::is_sparse;
use crate::document::field_set::{FieldPicker, FieldSet};
use crate::document::row::{Flow, PipelineRow};
use quire_bson::RawDoc;
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::cmp::Ordering;

pub(super) struct MergeJoin {
    cursor: ForeignCursor,
    matched: usize,
    unmatched: usize,
    kept: FieldPicker,
    order: ValueOrder,
}

pub(super) struct MergedRows<'r> {
    pub(super) join: &'r Join,
    pub(super) waiting: &'r mut LookupRowBatch,
    pub(super) unwound: &'r mut AbsorbedUnwind,
    pub(super) output: &'r mut dyn Output,
}

pub(super) enum MergeProgress {
    /// The merge join is suspended and will resume later.
    Stopped(Flow),
    /// The merge join is finished: it has emitted every input row that has a match.
    Complete(Flow),
    /// Too few foreign documents in the scanned range match the input, so another join strategy is
    /// faster for the remaining input.
    Sparse,
}

impl MergeJoin {
    pub(super) fn new(cursor: ForeignCursor, kept: &FieldSet, order: &ValueOrder) -> MergeJoin {
        let (kept, order) = (FieldPicker::new(kept), order.clone());
        MergeJoin { cursor, matched: 0, unmatched: 0, kept, order }
    }

    /// Emits joined rows until the merge ends, the output is full or the time slice expires.
    pub(super) fn run(
        &mut self,
        rows: &mut MergedRows<'_>,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<MergeProgress> {
        let MergeJoin { cursor, matched, unmatched, kept, order } = self;
        let (mut flow, mut is_over) = (Flow::More, false);
        let mut meet = |found: PipelineRow<'_>| {
            if !rows.advance_to(found.doc, order) {
                *unmatched += 1;
                is_over = is_sparse(*unmatched, *matched);
                return Ok(if is_over { Flow::End } else { Flow::More });
            }
            *matched += 1;
            flow = rows.emit_first(found, kept)?;
            Ok(flow)
        };
        let stopped = foreign.read(cursor, &mut meet)?;
        Ok(match (stopped, flow) {
            (Stopped::End, _) if is_over => MergeProgress::Sparse,
            (Stopped::End, _) => {
                // The remaining rows have no match.
                while rows.waiting.take_first().is_some() {}
                MergeProgress::Complete(flow)
            }
            (Stopped::Full | Stopped::Yield, Flow::More) => MergeProgress::Stopped(Flow::Pause),
            (Stopped::Full | Stopped::Yield, _) => MergeProgress::Stopped(flow),
        })
    }
}

impl MergedRows<'_> {
    /// Skips input rows whose join value is below the foreign document's `_id`. Returns whether the
    /// next row matches.
    fn advance_to(&mut self, found: RawDoc<'_>, order: &ValueOrder) -> bool {
        let Some(id) = found.find("_id") else { return false };
        // Fast path: the next row usually matches, with a byte-identical value.
        let first = self.waiting.first();
        if first.is_some_and(|first| self.join.has_bytes_of(first.row, id)) {
            return true;
        }
        let id = id.value();
        while let Some(first) = self.waiting.first() {
            let matched = self.join.local_value(first.row);
            match matched.map_or(Ordering::Less, |matched| order.compare(matched, id)) {
                Ordering::Less => _ = self.waiting.take_first(),
                Ordering::Equal => return true,
                Ordering::Greater => return false,
            }
        }
        false
    }

    /// Joins the first waiting input document with a foreign document and emits the result. Skips
    /// foreign documents that fail the `$match` merged into the `$lookup`.
    fn emit_first(&mut self, found: PipelineRow<'_>, kept: &mut FieldPicker) -> Result<Flow> {
        let Some(first) = self.waiting.take_first() else { return Ok(Flow::End) };
        if let Some(filter) = &self.unwound.filter
            && !filter.matches(found.doc)?
        {
            return Ok(Flow::More);
        }
        self.unwound.emit_single_match(first.row, found.doc, kept, self.output)
    }
}
