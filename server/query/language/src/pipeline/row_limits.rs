//! Depth and size limits on the rows that stages produce.
//!
//! A stage can nest or duplicate its input, so a pipeline could grow a row without bound. Every stage
//! that builds rows runs inside [`LimitedStage`]; code that receives a row may therefore recurse over it.

use super::flow::{Output, PartialResult, PartialStage, Stage, StageStep};
use super::foreign::ForeignCollections;
use super::joined_row::JoinedRow;
use crate::document::row::{Flow, PipelineRow, check_row_size};
use quire_bson::validate::{DEPTH_MAX, is_nested_deeper_than};
use quire_errors::{Code, CommandError, Result};

/// Wraps a pipeline stage to enforce the depth and size limits on the documents that it outputs.
pub(super) struct LimitedStage {
    /// The wrapped stage. A blocking stage is dropped after its last row, to free its buffers and
    /// files.
    stage: Option<Box<dyn Stage>>,
    is_blocking: bool,
}

impl LimitedStage {
    pub(super) fn new(stage: Box<dyn Stage>, is_blocking: bool) -> LimitedStage {
        LimitedStage { stage: Some(stage), is_blocking }
    }

    #[inline]
    fn step<'a>(
        &'a mut self,
        call: impl FnOnce(&'a mut dyn Stage) -> Result<StageStep<'a>>,
    ) -> Result<StageStep<'a>> {
        let Some(stage) = &mut self.stage else { return Ok(StageStep::NoRow(Flow::More)) };
        let step = call(stage.as_mut())?;
        if let StageStep::Row(row) | StageStep::RowThenResume(row) = step {
            check_row(row)?;
        }
        Ok(step)
    }

    #[inline]
    fn call(
        &mut self,
        output: &mut dyn Output,
        call: impl FnOnce(&mut dyn Stage, &mut dyn Output) -> Result<Flow>,
    ) -> Result<Flow> {
        let Some(stage) = &mut self.stage else { return Ok(Flow::More) };
        call(stage.as_mut(), &mut CheckedOutput { output })
    }
}

impl Stage for LimitedStage {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        self.step(|stage| stage.push(row))
    }

    fn push_joined<'a>(&'a mut self, joined: JoinedRow<'a>) -> Result<StageStep<'a>> {
        self.step(|stage| stage.push_joined(joined))
    }

    fn resume(&mut self) -> Result<StageStep<'_>> {
        self.step(|stage| stage.resume())
    }

    fn resume_output(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        self.call(output, |stage, output| stage.resume_output(output, foreign))
    }

    fn finish(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        let flow = self.call(output, |stage, output| stage.finish(output, foreign))?;
        if self.is_blocking && matches!(flow, Flow::More | Flow::End) {
            self.stage = None;
        }
        Ok(flow)
    }

    fn fork(&self) -> Option<Box<dyn Stage>> {
        Some(Box::new(LimitedStage::new(self.stage.as_ref()?.fork()?, self.is_blocking)))
    }

    fn partial(&self) -> Option<Box<dyn PartialStage>> {
        self.stage.as_ref()?.partial()
    }

    fn merge(&mut self, result: PartialResult) -> Result<()> {
        let finished = || CommandError::internal("a finished pipeline stage received more input");
        self.stage.as_mut().ok_or_else(finished)?.merge(result)
    }

    fn on_idle(&mut self) -> usize {
        self.stage.as_mut().map_or(0, |stage| stage.on_idle())
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        self.stage.as_ref().map_or(u64::MAX, |stage| stage.input_needed(wanted))
    }
}

struct CheckedOutput<'a> {
    output: &'a mut dyn Output,
}

#[inline]
fn check_row(row: PipelineRow<'_>) -> Result<()> {
    check_row_size(row.doc.as_bytes().len())?;
    if is_nested_deeper_than(row.doc, DEPTH_MAX) { Err(too_deep()) } else { Ok(()) }
}

impl Output for CheckedOutput<'_> {
    fn push(&mut self, row: PipelineRow<'_>) -> Result<Flow> {
        check_row(row)?;
        self.output.push(row)
    }

    fn push_joined(&mut self, joined: JoinedRow<'_>) -> Result<Flow> {
        check_row_size(joined.row.doc.as_bytes().len() + joined.document.as_bytes().len())?;
        let levels_left = DEPTH_MAX.saturating_sub(joined.path.len());
        if is_nested_deeper_than(joined.document, levels_left) {
            return Err(too_deep());
        }
        self.output.push_joined(joined)
    }
}

fn too_deep() -> CommandError {
    CommandError::new(
        Code::Overflow,
        format!(
            "cannot convert document to BSON because it exceeds the limit of {DEPTH_MAX} levels of \
             nesting"
        ),
    )
}
