//! A contiguous buffer of keyed rows, which carries the rows of a morsel between threads.

use super::memory::StageMemory;
use crate::context::workspace::Workspace;
use crate::document::row::PipelineRow;
use quire_errors::Result;

/// A FIFO queue of rows, each with a key that may be empty. Its memory is charged to the budget.
pub(super) struct RowBuffer {
    bytes: Vec<u8>,
    /// The offsets at which each key and its row end.
    ends: Vec<(usize, usize)>,
    consumed: usize,
    memory: StageMemory,
}

impl RowBuffer {
    pub(super) fn new(workspace: &Workspace) -> RowBuffer {
        let memory = StageMemory::new(workspace);
        RowBuffer { bytes: Vec::new(), ends: Vec::new(), consumed: 0, memory }
    }

    pub(super) fn push(&mut self, key: &[u8], row: PipelineRow<'_>) -> Result<()> {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(key);
        let key_end = self.bytes.len();
        row.append_parts(&mut self.bytes);
        self.ends.push((key_end, self.bytes.len()));
        let added = self.bytes.len().saturating_sub(start) + size_of::<(usize, usize)>();
        self.memory.take(added).map_err(|_| self.memory.server_limit_error())
    }

    pub(super) fn pop(&mut self) -> Option<(&[u8], PipelineRow<'_>)> {
        let (key_end, end) = *self.ends.get(self.consumed)?;
        let previous = self.consumed.checked_sub(1).and_then(|previous| self.ends.get(previous));
        let key = self.bytes.get(previous.map_or(0, |(_, end)| *end)..key_end)?;
        self.consumed = self.consumed.saturating_add(1);
        Some((key, PipelineRow::of_parts(self.bytes.get(key_end..end)?)))
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len().saturating_sub(self.consumed)
    }

    pub(super) fn bytes(&self) -> usize {
        self.memory.used()
    }
}
