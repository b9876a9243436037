//! A `$lookup` that has absorbed the following `$unwind`: matches are emitted one at a time without
//! building an array.

use super::super::flow::{Output, Stopped};
use super::super::foreign::{ForeignCollections, ForeignCursor};
use super::super::joined_row::JoinedRow;
use super::super::nested_field::set;
use super::super::unwind::Unwind;
use super::joined::RowMatches;
use super::table::JoinTable;
use crate::document::field_set::FieldPicker;
use crate::document::row::{Flow, PipelineRow};
use crate::filter::Filter;
use quire_bson::{RawDoc, ScratchBuffer};
use quire_errors::Result;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub(super) struct AbsorbedUnwind {
    pub(super) unwind: Unwind,
    /// The filter of a following `$match` that the optimiser merged into this stage. It applies to
    /// the foreign documents.
    pub(super) filter: Option<Arc<Filter>>,
    emitted: usize,
    scratch: ScratchBuffer,
    with_index: ScratchBuffer,
}

impl AbsorbedUnwind {
    pub(super) fn new(unwind: Unwind) -> AbsorbedUnwind {
        AbsorbedUnwind {
            unwind,
            filter: None,
            emitted: 0,
            scratch: ScratchBuffer::default(),
            with_index: ScratchBuffer::default(),
        }
    }

    /// Emits one output row per match of `row`, resuming where the last call stopped. Also returns
    /// whether all matches have been emitted.
    pub(super) fn emit_matches(
        &mut self,
        row: PipelineRow<'_>,
        joined: &RowMatches,
        table: Option<&JoinTable>,
        output: &mut dyn Output,
    ) -> Result<(Flow, bool)> {
        let emitted = self.emitted;
        let flow = joined.for_each_match(table, emitted, &mut |document| {
            self.emit_match(row, document, output)
        })?;
        if flow != Flow::More {
            return Ok((flow, false));
        }
        self.end(row, output)
    }

    /// Emits a row joined with its only match.
    pub(super) fn emit_single_match(
        &mut self,
        row: PipelineRow<'_>,
        document: RawDoc<'_>,
        kept: &mut FieldPicker,
        output: &mut dyn Output,
    ) -> Result<Flow> {
        self.join(row, document, Some(kept), 0, output)
    }

    /// Emits one row per match. The returned flag is true once the input row is finished.
    pub(super) fn stream_matches(
        &mut self,
        row: PipelineRow<'_>,
        cursor: &ForeignCursor,
        foreign: &mut dyn ForeignCollections,
        output: &mut dyn Output,
    ) -> Result<(Flow, bool)> {
        let mut flow = Flow::More;
        let mut pass = |found: PipelineRow<'_>| {
            flow = self.emit_match(row, found.doc, output)?;
            Ok(flow)
        };
        let is_done = foreign.read(cursor, &mut pass)? == Stopped::End;
        match (flow, is_done) {
            (Flow::More, true) => self.end(row, output),
            (Flow::More, false) => Ok((Flow::Pause, false)),
            (flow, true) => {
                self.emitted = 0;
                Ok((flow, true))
            }
            (flow, false) => Ok((flow, false)),
        }
    }

    fn emit_match(
        &mut self,
        row: PipelineRow<'_>,
        document: RawDoc<'_>,
        output: &mut dyn Output,
    ) -> Result<Flow> {
        let position = self.emitted;
        self.emitted += 1;
        self.join(row, document, None, position, output)
    }

    fn join(
        &mut self,
        row: PipelineRow<'_>,
        document: RawDoc<'_>,
        picker: Option<&mut FieldPicker>,
        position: usize,
        output: &mut dyn Output,
    ) -> Result<Flow> {
        let AbsorbedUnwind { unwind, scratch, with_index, .. } = self;
        let joined = JoinedRow { row, path: &unwind.path, document, picker, scratch };
        match unwind.index {
            None => output.push_joined(joined),
            Some(_) => {
                output.push(unwind.indexed(with_index, joined.materialise(), Some(position)))
            }
        }
    }

    /// Finishes an input row. With `preserveNullAndEmptyArrays`, emits it if it had no matches.
    fn end(&mut self, row: PipelineRow<'_>, output: &mut dyn Output) -> Result<(Flow, bool)> {
        let found = std::mem::take(&mut self.emitted);
        if found > 0 || !self.unwind.preserve {
            return Ok((Flow::More, true));
        }
        let without = row.with(set(&mut self.scratch, row.doc, &self.unwind.path, None));
        let flow = output.push(self.unwind.indexed(&mut self.with_index, without, None))?;
        Ok((flow, true))
    }
}
