//! The push-based execution interface of pipelines: row producers, row consumers, and stages, which
//! are both.

use super::foreign::ForeignCollections;
use super::joined_row::JoinedRow;
use crate::document::row::{Flow, PipelineRow};
use quire_errors::Result;

/// The reason why a producer stopped sending rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stopped {
    /// The consumer's batch is full.
    Full,
    /// The query has used up its CPU time slice, and can be resumed later.
    Yield,
    End,
}

/// A consumer of rows. Each row is borrowed only for the duration of the call.
pub trait Output {
    fn push(&mut self, row: PipelineRow<'_>) -> Result<Flow>;

    /// Consumes a `$lookup` row that is not yet merged with its foreign document.
    fn push_joined(&mut self, joined: JoinedRow<'_>) -> Result<Flow> {
        self.push(joined.materialise())
    }
}

impl<F: FnMut(PipelineRow<'_>) -> Result<Flow>> Output for F {
    fn push(&mut self, row: PipelineRow<'_>) -> Result<Flow> {
        self(row)
    }
}

/// A producer of rows.
pub trait Input {
    /// Pushes rows into `output`, and returns why it stopped.
    fn produce(&mut self, output: &mut dyn Output) -> Result<Stopped>;
}

/// The result of one call to a stage.
#[derive(Clone, Copy, Debug)]
pub enum StageStep<'a> {
    Row(PipelineRow<'a>),
    /// A row for the next stage. [`Stage::resume`] must be called before this stage receives
    /// another input row.
    RowThenResume(PipelineRow<'a>),
    /// The stage produced no row. The [`Flow`] tells the upstream source whether to send more.
    NoRow(Flow),
}

/// A running pipeline stage. It returns its rows to the loop that drives the pipeline and never
/// calls the next stage itself, so the stack depth does not depend on the length of the pipeline.
pub trait Stage: Send {
    /// Processes one row. A row that is returned borrows from the input or from a buffer of the stage.
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>>;

    /// Processes a row from `$lookup` and its matched foreign document, which have not been merged
    /// into one document yet.
    fn push_joined<'a>(&'a mut self, joined: JoinedRow<'a>) -> Result<StageStep<'a>> {
        self.push(joined.materialise())
    }

    /// Returns the next pending output row without consuming new input. May also be called when no
    /// row is pending.
    fn resume(&mut self) -> Result<StageStep<'_>> {
        Ok(StageStep::NoRow(Flow::More))
    }

    /// Emits pending rows, held back by a full output or a read of another collection. Called
    /// before the stage receives more input.
    fn resume_output(
        &mut self,
        output: &mut dyn Output,
        _foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        loop {
            let flow = match self.resume()? {
                StageStep::Row(row) | StageStep::RowThenResume(row) => output.push(row)?,
                StageStep::NoRow(flow) => return Ok(flow),
            };
            if flow != Flow::More {
                return Ok(flow);
            }
        }
    }

    /// Signals the end of input and emits buffered rows. Called again later if the output fills up.
    fn finish(
        &mut self,
        _output: &mut dyn Output,
        _foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        Ok(Flow::More)
    }

    /// Called when the cursor goes idle. Releases reclaimable memory and returns the number of
    /// bytes still held.
    fn on_idle(&mut self) -> usize {
        0
    }

    /// Returns whether the stage is a blocking `$sort`.
    fn sorts(&self) -> bool {
        false
    }

    /// Returns the minimum number of input rows needed to produce `wanted` output rows.
    fn input_needed(&self, wanted: u64) -> u64;
}

pub(super) const ALL_ROWS: u64 = u64::MAX;

pub(super) struct NoMoreRows;

impl Input for NoMoreRows {
    fn produce(&mut self, _: &mut dyn Output) -> Result<Stopped> {
        Ok(Stopped::End)
    }
}
