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
    /// The time slice expired. The producer can be resumed later.
    Yield,
    /// The input is exhausted, or the consumer needs no more rows.
    End,
}

/// A consumer of rows. Each row is borrowed only for the duration of the call.
pub trait Output {
    fn push(&mut self, row: PipelineRow<'_>) -> Result<Flow>;

    /// Consumes a joined row whose foreign document has not been materialised into it yet.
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
    /// Pushes the next rows into `output` until it has a reason to stop.
    fn produce(&mut self, output: &mut dyn Output) -> Result<Stopped>;
}

/// The result of one call to a stage.
#[derive(Clone, Copy, Debug)]
pub enum StageStep<'a> {
    /// A row for the next stage.
    Row(PipelineRow<'a>),
    /// The same, and [`Stage::resume`] must be called before the stage takes another row.
    RowThenResume(PipelineRow<'a>),
    /// The stage has no row to pass on. The flow goes to the source of the rows.
    NoRow(Flow),
}

/// One running stage. It returns rows to the loop in [`StageChain`](super::Chain) and never calls the next stage, so the
/// depth of the stack does not depend on the length of the pipeline.
pub trait Stage: Send {
    /// Processes one row. A row that is returned borrows from the input or from a buffer of the stage.
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>>;

    /// Processes a joined row whose foreign document has not been materialised into it yet.
    fn push_joined<'a>(&'a mut self, joined: JoinedRow<'a>) -> Result<StageStep<'a>> {
        self.push(joined.materialise())
    }

    /// Returns the next row that the input so far yields. It may also be called when none is pending.
    fn resume(&mut self) -> Result<StageStep<'_>> {
        Ok(StageStep::NoRow(Flow::More))
    }

    /// Called before more input arrives. Emits rows that were held back by a full output or by a
    /// pending foreign read.
    fn go_on(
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

    /// Signals the end of input and emits buffered rows. If the output fills up, it is called again
    /// later.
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

    /// Returns whether the stage is a blocking sort that an index could have provided.
    fn sorts(&self) -> bool {
        false
    }

    /// Returns the minimum number of input rows needed to produce `wanted` output rows.
    fn input_needed(&self, wanted: u64) -> u64;
}

/// The input row count that a blocking stage requires.
pub(super) const ALL_ROWS: u64 = u64::MAX;

/// An empty input.
pub(super) struct NoMoreRows;

impl Input for NoMoreRows {
    fn produce(&mut self, _: &mut dyn Output) -> Result<Stopped> {
        Ok(Stopped::End)
    }
}
