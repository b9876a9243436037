//! The part of a pipeline that several threads can run on separate morsels of its input.
//!
//! Each thread has a copy of the leading stateless stages. If a stage with a
//! [`PartialStage`] follows them, their rows go into that; otherwise they are buffered for the
//! remaining stages. The query's own thread merges the results in input order.

use super::flow::{Output, PartialResult, PartialStage, Stage};
use super::row_buffer::RowBuffer;
use crate::context::workspace::Workspace;
use crate::document::row::{Flow, PipelineRow};
use quire_bson::RawDoc;
use quire_errors::{Code, CommandError, Result};

/// A morsel ends after the input row that takes its result to this size.
const FULL_BYTES: usize = 2 << 20;

/// A morsel fails if a single input row takes its result beyond this size.
const BYTES_MAX: usize = 16 << 20;

/// The consumer at the end of a thread's stages.
pub(super) struct MorselSink {
    partial: Option<Box<dyn PartialStage>>,
    rows: RowBuffer,
    only_counts: bool,
    workspace: Workspace,
}

/// The result of one morsel.
pub struct MorselResult {
    /// The number of stages that the rows have passed.
    pub(super) passed: usize,
    pub(super) partial: Option<PartialResult>,
    pub(super) rows: RowBuffer,
}

impl MorselResult {
    /// Returns the number of rows that the remaining stages will receive one by one.
    pub fn rows(&self) -> u64 {
        self.rows.len() as u64
    }
}

impl MorselSink {
    pub(super) fn before(
        next: Option<&dyn Stage>,
        only_counts: bool,
        workspace: &Workspace,
    ) -> MorselSink {
        MorselSink {
            partial: next.and_then(Stage::partial),
            rows: RowBuffer::new(workspace),
            only_counts,
            workspace: workspace.clone(),
        }
    }

    fn bytes(&self) -> usize {
        self.partial.as_ref().map_or(self.rows.bytes(), |partial| partial.bytes())
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes() >= FULL_BYTES
    }

    pub(super) fn take(&mut self, passed: usize) -> Result<MorselResult> {
        let rows = std::mem::replace(&mut self.rows, RowBuffer::new(&self.workspace));
        let partial = self.partial.as_mut().map(|partial| partial.take()).transpose()?;
        Ok(MorselResult { passed, partial, rows })
    }
}

impl Output for MorselSink {
    #[inline]
    fn push(&mut self, row: PipelineRow<'_>) -> Result<Flow> {
        if self.bytes() > BYTES_MAX {
            let message = format!("the result of a morsel exceeds {BYTES_MAX} bytes");
            return Err(CommandError::new(Code::ExceededMemoryLimit, message));
        }
        match &mut self.partial {
            Some(partial) => partial.push(row)?,
            None if self.only_counts => self.rows.push(&[], RawDoc::EMPTY.into())?,
            None => self.rows.push(&[], row)?,
        }
        Ok(Flow::More)
    }
}
