//! The push-based execution interface of pipelines: row producers, row consumers, and stages, which
//! are both.

use super::foreign::ForeignCollections;
use super::joined_row::JoinedRow;
use super::run::RunningStages;
use crate::document::row::{Flow, PipelineRow};
use quire_errors::{CommandError, Result};
use std::any::Any;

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

    /// Like [`Input::produce`], for a producer that can run the leading stages on several threads.
    fn feed(&mut self, stages: &mut RunningStages<'_>) -> Result<Stopped> {
        self.produce(stages.as_output())
    }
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
    /// bytes that the stage has reserved. The cursor measures and reserves all other memory.
    fn on_idle(&mut self) -> usize {
        0
    }

    /// Returns whether the stage is a blocking `$sort`.
    fn sorts(&self) -> bool {
        false
    }

    /// Returns a copy for another thread, if the stage keeps no state between input rows and reads
    /// no other collection.
    fn fork(&self) -> Option<Box<dyn Stage>> {
        None
    }

    /// Returns the part of a blocking stage that another thread can run on a morsel of the input.
    fn partial(&self) -> Option<Box<dyn PartialStage>> {
        None
    }

    /// Adds the result of this stage's [`PartialStage`], as if its rows were the next input.
    fn merge(&mut self, _: PartialResult) -> Result<()> {
        Err(foreign_partial_result())
    }

    /// Returns the minimum number of input rows needed to produce `wanted` output rows.
    fn input_needed(&self, wanted: u64) -> u64;
}

/// Consumes the rows of one morsel after another on behalf of a blocking stage. It never spills.
pub trait PartialStage: Send {
    fn push(&mut self, row: PipelineRow<'_>) -> Result<()>;

    /// Returns the memory held for the current morsel.
    fn bytes(&self) -> usize;

    /// Ends the current morsel and returns its result.
    fn take(&mut self) -> Result<PartialResult>;
}

/// The result of a [`PartialStage`]. Only the stage that merges it knows its type.
pub struct PartialResult(Box<dyn Any + Send>);

impl PartialResult {
    pub(super) fn new(result: impl Any + Send) -> PartialResult {
        PartialResult(Box::new(result))
    }

    pub(super) fn into_inner<T: Any>(self) -> Result<T> {
        self.0.downcast().map(|result| *result).map_err(|_| foreign_partial_result())
    }
}

fn foreign_partial_result() -> CommandError {
    CommandError::internal("a pipeline stage received the partial result of another stage")
}

pub(super) const ALL_ROWS: u64 = u64::MAX;

pub(super) struct NoMoreRows;

impl Input for NoMoreRows {
    fn produce(&mut self, _: &mut dyn Output) -> Result<Stopped> {
        Ok(Stopped::End)
    }
}
