//! How documents flow: what gives them, what takes them, and a stage, which does both.

use super::foreign::ForeignCollections;
use super::joined_row::JoinedRow;
use crate::document::row::{Flow, PipelineRow};
use quire_errors::Result;

/// Why documents stopped coming.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stopped {
    /// Whoever takes them has enough for now.
    Full,
    /// The time slice is used up; go on later. Nothing is lost.
    Yield,
    /// There are no more, or no more are wanted.
    End,
}

/// Takes rows, each of which is there only for the call.
pub trait Output {
    fn take(&mut self, row: PipelineRow<'_>) -> Result<Flow>;

    /// Takes a row with another document in a field, where nobody has put that yet.
    fn take_joined(&mut self, joined: JoinedRow<'_>) -> Result<Flow> {
        self.take(joined.made())
    }
}

impl<F: FnMut(PipelineRow<'_>) -> Result<Flow>> Output for F {
    fn take(&mut self, row: PipelineRow<'_>) -> Result<Flow> {
        self(row)
    }
}

/// Where documents come from.
pub trait Input {
    /// Gives the documents that follow.
    fn give(&mut self, output: &mut dyn Output) -> Result<Stopped>;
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

/// One running stage. It returns rows to the loop in [`Chain`](super::Chain) and never calls the next stage, so the
/// depth of the stack does not depend on the length of the pipeline.
pub trait Stage: Send {
    /// Processes one row. A row that is returned borrows from the input or from a buffer of the stage.
    fn take<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>>;

    /// The same with another document in a field, where nobody has put that yet.
    fn take_joined<'a>(&'a mut self, joined: JoinedRow<'a>) -> Result<StageStep<'a>> {
        self.take(joined.made())
    }

    /// Returns the next row that the input so far yields. It may also be called when none is pending.
    fn resume(&mut self) -> Result<StageStep<'_>> {
        Ok(StageStep::NoRow(Flow::More))
    }

    /// Called before further documents come: gives what it could not give when the output was full, or
    /// before it had read something else.
    fn go_on(
        &mut self,
        output: &mut dyn Output,
        _foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        loop {
            let flow = match self.resume()? {
                StageStep::Row(row) | StageStep::RowThenResume(row) => output.take(row)?,
                StageStep::NoRow(flow) => return Ok(flow),
            };
            if flow != Flow::More {
                return Ok(flow);
            }
        }
    }

    /// No documents follow: gives what it kept until now, until the output is full. Then it is called
    /// again.
    fn finish(
        &mut self,
        _output: &mut dyn Output,
        _foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        Ok(Flow::More)
    }

    /// Nobody asks for documents for a while: gives back the memory of what it can have again. Gives how
    /// many bytes it still holds.
    fn rest(&mut self) -> usize {
        0
    }

    /// Whether it is there to sort, which an index could have done.
    fn sorts(&self) -> bool {
        false
    }

    /// How many documents it will take in, at the least, to give so many.
    fn needs(&self, wanted: u64) -> u64;
}

/// What a stage needs that gives nothing before it has seen everything.
pub(super) const EVERYTHING: u64 = u64::MAX;

/// No more documents come.
pub(super) struct NoMoreRows;

impl Input for NoMoreRows {
    fn give(&mut self, _: &mut dyn Output) -> Result<Stopped> {
        Ok(Stopped::End)
    }
}
