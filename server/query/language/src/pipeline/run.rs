//! The driver loop of a pipeline.
//!
//! Execution is depth-first and iterative. A loop passes one borrowed row from stage to stage. A stage that makes
//! several rows from one (`$unwind`) returns the first, and is resumed for the next once the later stages are done
//! with it. Nothing is read ahead or buffered between stages.

use super::flow::{Input, Output, Stage, StageStep, Stopped};
use super::foreign::{ForeignCollections, NoCollections};
use super::joined_row::JoinedRow;
use super::morsel::{MorselResult, MorselSink};
use super::parsed::Pipeline;
use crate::context::workspace::Workspace;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::Variables;
use crate::limits::interruption::checkpoint;
use quire_bson::{DocBuf, RawDoc};
use quire_errors::{CommandError, Result};

/// A running pipeline. It owns all its state, so it can be suspended between batches.
pub struct StageChain {
    stages: Vec<Box<dyn Stage>>,
    ended: bool,
    /// Number of leading stages that have emitted all their rows.
    finished: usize,
    /// The rest of a morsel that was being merged when the pipeline stopped.
    unmerged: Option<Box<MorselResult>>,
    /// True if the consumer needs only the number of input rows.
    pub(super) only_counts: bool,
}

impl StageChain {
    pub fn new(stages: Vec<Box<dyn Stage>>) -> StageChain {
        StageChain { stages, ended: false, finished: 0, unmerged: None, only_counts: false }
    }

    pub fn ended() -> StageChain {
        StageChain { ended: true, ..StageChain::new(Vec::new()) }
    }

    pub fn is_empty(&self) -> bool {
        self.stages.is_empty()
    }

    /// Pushes rows from `input` through the stages, resuming where the last run stopped.
    pub fn run(
        &mut self,
        input: &mut dyn Input,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Stopped> {
        match self.resume(output, foreign)? {
            Flow::More | Flow::End => {}
            Flow::Full => return Ok(Stopped::Full),
            Flow::Pause => return Ok(Stopped::Yield),
        }
        let unmerged = self.unmerged.take();
        if !self.ended {
            let mut stages = RunningStages {
                through: Downstream { stages: &mut self.stages, output },
                unmerged: &mut self.unmerged,
                only_counts: self.only_counts,
            };
            let stopped = unmerged.map_or(Ok(None), |result| stages.merge(*result))?;
            match stopped.map_or_else(|| input.feed(&mut stages), Ok)? {
                Stopped::End => self.ended = true,
                stopped => return Ok(stopped),
            }
        }
        self.finish(output, foreign)
    }

    /// Pushes one row through the stages. After a `Pause`, the caller must resume the chain before
    /// pushing another.
    pub(super) fn push(&mut self, row: PipelineRow<'_>, output: &mut dyn Output) -> Result<Flow> {
        let flow = Downstream { stages: &mut self.stages, output }.push(row)?;
        self.ended = flow == Flow::End;
        Ok(flow)
    }

    /// Lets the pipeline accept more rows after its input has ended. Only valid if no stage is
    /// blocking.
    pub fn reopen_input(&mut self) {
        self.ended = false;
        self.finished = 0;
    }

    /// Returns the minimum number of input rows needed for the given number of output rows.
    pub fn input_needed(&self, wanted: u64) -> u64 {
        self.stages.iter().rev().fold(wanted, |wanted, stage| stage.input_needed(wanted))
    }

    /// Returns whether any stage is a blocking sort.
    pub fn sorts(&self) -> bool {
        self.stages.iter().any(|stage| stage.sorts())
    }

    /// Releases reclaimable memory while the cursor is idle. Returns the bytes that the stages
    /// have reserved.
    pub fn on_idle(&mut self) -> usize {
        self.stages.iter_mut().map(|stage| stage.on_idle()).fold(0, usize::saturating_add)
    }

    /// Returns whether the input has ended, so any remaining output is buffered in the stages.
    pub fn is_input_ended(&self) -> bool {
        self.ended
    }

    /// Resumes the stages from last to first, so that each has drained its pending rows before it
    /// receives more.
    pub(super) fn resume(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        for at in (self.finished..self.stages.len()).rev() {
            match self.at(at, output, |stage, output| stage.resume_output(output, foreign))? {
                Flow::More => {}
                flow @ (Flow::Full | Flow::Pause) => return Ok(flow),
                Flow::End => {
                    // This stage accepts no more rows, so all earlier stages are finished.
                    self.finished = self.finished.max(at + 1);
                    self.ended = true;
                    return Ok(Flow::End);
                }
            }
        }
        Ok(Flow::More)
    }

    fn finish(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Stopped> {
        while self.finished < self.stages.len() {
            let finish =
                |stage: &mut dyn Stage, output: &mut dyn Output| stage.finish(output, foreign);
            match self.at(self.finished, output, finish)? {
                Flow::Full => return Ok(Stopped::Full),
                Flow::Pause => return Ok(Stopped::Yield),
                Flow::More | Flow::End => self.finished += 1,
            }
        }
        Ok(Stopped::End)
    }

    /// Calls the stage at index `at`, with the following stages as its output.
    fn at(
        &mut self,
        at: usize,
        output: &mut dyn Output,
        call: impl FnOnce(&mut dyn Stage, &mut dyn Output) -> Result<Flow>,
    ) -> Result<Flow> {
        match self.stages.get_mut(at..).and_then(<[_]>::split_first_mut) {
            Some((stage, stages)) => call(stage.as_mut(), &mut Downstream { stages, output }),
            None => Ok(Flow::More),
        }
    }
}

/// A pipeline that is ready for input, which it accepts as single rows or as whole morsels.
pub struct RunningStages<'a> {
    through: Downstream<'a>,
    unmerged: &'a mut Option<Box<MorselResult>>,
    only_counts: bool,
}

impl RunningStages<'_> {
    pub fn as_output(&mut self) -> &mut dyn Output {
        &mut self.through
    }

    /// Returns the stages that one thread needs to process morsels.
    pub fn fork(&self, workspace: &Workspace) -> MorselStages {
        let stages: Vec<_> = self.through.stages.iter().map_while(|stage| stage.fork()).collect();
        let next = self.through.stages.get(stages.len()).map(Box::as_ref);
        MorselStages { stages, sink: MorselSink::before(next, self.only_counts, workspace) }
    }

    /// Returns the minimum number of rows of a morsel's result that the pipeline consumes to
    /// produce `wanted` output rows.
    pub fn rows_needed(&self, result: &MorselResult, wanted: u64) -> u64 {
        let rest = self.through.stages.iter().skip(result.passed);
        rest.rev().fold(wanted, |wanted, stage| stage.input_needed(wanted))
    }

    /// Passes the result of the next morsel to the remaining stages. If they stop early, returns
    /// the reason, and the pipeline consumes the rest before any other input.
    pub fn merge(&mut self, mut result: MorselResult) -> Result<Option<Stopped>> {
        let missing = || CommandError::internal("a morsel was forked from another pipeline");
        let stages = self.through.stages.get_mut(result.passed..).ok_or_else(missing)?;
        if let Some(partial) = result.partial.take() {
            stages.first_mut().ok_or_else(missing)?.merge(partial)?;
        }
        let mut rest = Downstream { stages, output: self.through.output };
        while let Some((_, row)) = result.rows.pop() {
            let stopped = match rest.push(row)? {
                Flow::More => continue,
                Flow::Full => Stopped::Full,
                Flow::Pause => Stopped::Yield,
                Flow::End => return Ok(Some(Stopped::End)),
            };
            *self.unmerged = Some(Box::new(result));
            return Ok(Some(stopped));
        }
        Ok(None)
    }
}

/// One thread's copy of the leading stages of a pipeline. It must be discarded after an error.
pub struct MorselStages {
    stages: Vec<Box<dyn Stage>>,
    sink: MorselSink,
}

impl MorselStages {
    /// Processes one input row completely. Returns `Full` if the morsel must end after it.
    #[inline]
    pub fn push(&mut self, row: PipelineRow<'_>) -> Result<Flow> {
        Downstream { stages: &mut self.stages, output: &mut self.sink }.push(row)?;
        Ok(if self.sink.is_full() { Flow::Full } else { Flow::More })
    }

    /// Ends the current morsel and returns its result.
    pub fn take(&mut self) -> Result<MorselResult> {
        self.sink.take(self.stages.len())
    }
}

/// The remaining stages of a pipeline, wrapped as the `Output` of the stage before them.
struct Downstream<'a> {
    stages: &'a mut [Box<dyn Stage>],
    output: &'a mut dyn Output,
}

impl Output for Downstream<'_> {
    fn push(&mut self, row: PipelineRow<'_>) -> Result<Flow> {
        self.drive(|stages, output, pending| {
            forward(StageStep::Row(row), stages, 0, output, pending)
        })
    }

    fn push_joined(&mut self, joined: JoinedRow<'_>) -> Result<Flow> {
        checkpoint()?;
        self.drive(|stages, output, pending| match stages.split_first_mut() {
            None => output.push_joined(joined),
            Some((first, later)) => forward(first.push_joined(joined)?, later, 1, output, pending),
        })
    }
}

impl Downstream<'_> {
    /// Sends one document down the pipeline, then resumes stages with pending output, last stage
    /// first. If the consumer stops early, [`StageChain::resume`] continues later.
    #[inline]
    fn drive(
        &mut self,
        send: impl FnOnce(&mut [Box<dyn Stage>], &mut dyn Output, &mut usize) -> Result<Flow>,
    ) -> Result<Flow> {
        // The number of leading stages that may still have rows to emit.
        let mut pending = 0;
        let mut flow = send(self.stages, self.output, &mut pending)?;
        while flow == Flow::More
            && let Some(at) = pending.checked_sub(1)
            && let Some([stage, later @ ..]) = self.stages.get_mut(at..)
        {
            pending = at;
            flow = forward(stage.resume()?, later, at + 1, self.output, &mut pending)?;
        }
        Ok(flow)
    }
}

/// Passes a row through `stages` until one consumes it or it reaches the output. `passed` is the
/// number of stages before `stages`. If a stage asks to be resumed, its 1-based position is stored
/// in `pending`.
#[inline]
fn forward<'a>(
    mut step: StageStep<'a>,
    stages: &'a mut [Box<dyn Stage>],
    mut passed: usize,
    output: &mut dyn Output,
    pending: &mut usize,
) -> Result<Flow> {
    let mut stages = stages.iter_mut();
    loop {
        let row = match step {
            StageStep::Row(row) => row,
            StageStep::RowThenResume(row) => {
                *pending = passed;
                row
            }
            StageStep::NoRow(flow) => return Ok(flow),
        };
        checkpoint()?;
        let Some(stage) = stages.next() else { return output.push(row) };
        step = stage.push(row)?;
        passed += 1;
    }
}

struct Single<'a>(RawDoc<'a>);

impl Input for Single<'_> {
    fn produce(&mut self, output: &mut dyn Output) -> Result<Stopped> {
        output.push(self.0.into()).map(|_| Stopped::End)
    }
}

pub(super) fn run_single(
    pipeline: &Pipeline,
    doc: RawDoc<'_>,
    variables: &Variables,
) -> Result<Option<DocBuf>> {
    let mut first = None;
    let mut keep = |row: PipelineRow<'_>| {
        first.get_or_insert_with(|| DocBuf::from(row.doc));
        Ok(Flow::Full)
    };
    pipeline.start_with(variables).run(&mut Single(doc), &mut keep, &mut NoCollections)?;
    Ok(first)
}
