//! A stable external merge sort of documents by their sort keys.
//!
//! Documents are sorted in memory, and spilled to disk in sorted runs when they exceed the memory
//! limit.

#[cfg(test)]
mod tests;

use super::flow::Output;
use super::memory::{MemoryLimitHit, STAGE_BYTES_MAX, StageMemory};
use crate::context::workspace::{DiskUse, Workspace};
use crate::document::row::{Flow, OwnedPipelineRow, PipelineRow};
use crate::limits::interruption::checkpoint;
use crate::limits::merge_sort::sorted;
use crate::spill::{Merge, RunWriter, TakeKeyed};
use quire_errors::{CommandError, Result};
use quire_memory::SpillingStage;
use std::collections::BinaryHeap;

/// Minimum size of a spilled run. With less memory available the sort fails, since there would be
/// too many runs to merge.
const RUN_BYTES_MIN: usize = 1 << 20;

/// A row with its sort key, ordered by key and then by input sequence.
#[derive(Debug)]
struct Keyed {
    key: Vec<u8>,
    sequence: u64,
    row: OwnedPipelineRow,
}

impl Keyed {
    fn bytes(&self) -> usize {
        size_of::<Keyed>() + self.key.len() + self.row.len()
    }

    fn replace(&mut self, key: &[u8], sequence: u64, row: PipelineRow<'_>) {
        self.key.clear();
        self.key.extend_from_slice(key);
        self.sequence = sequence;
        self.row.replace(row);
    }
}

impl PartialEq for Keyed {
    fn eq(&self, other: &Keyed) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Keyed {}

impl PartialOrd for Keyed {
    fn partial_cmp(&self, other: &Keyed) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Keyed {
    fn cmp(&self, other: &Keyed) -> std::cmp::Ordering {
        self.key.cmp(&other.key).then(self.sequence.cmp(&other.sequence))
    }
}

/// Collects rows by key and then emits them in order. With a `limit`, a max-heap keeps only the
/// smallest keys.
pub(super) struct Sorter {
    /// The stage name used in error messages.
    stage: &'static str,
    heap: BinaryHeap<Keyed>,
    /// The `k` of a top-k sort. Counts down while spilled runs are merged.
    limit: Option<u64>,
    next_sequence: u64,
    memory: StageMemory,
    disk: DiskUse,
    runs: Option<RunWriter>,
    sorted: Option<Sorted>,
}

enum Sorted {
    InMemory(std::vec::IntoIter<Keyed>),
    OnDisk(Merge),
}

impl Sorter {
    pub(super) fn new(stage: &'static str, limit: Option<u64>, workspace: &Workspace) -> Sorter {
        Sorter {
            stage,
            heap: BinaryHeap::new(),
            limit,
            next_sequence: 0,
            memory: StageMemory::new(workspace),
            disk: workspace.disk.clone(),
            runs: None,
            sorted: None,
        }
    }

    fn is_full(&self) -> bool {
        self.limit.is_some_and(|limit| self.heap.len() as u64 >= limit)
    }

    /// Returns whether a row with this key would be among the top k so far.
    pub(super) fn would_retain(&self, key: &[u8]) -> bool {
        !self.is_full() || self.heap.peek().is_some_and(|last| key < last.key.as_slice())
    }

    /// Returns the largest retained key, once the heap is full.
    pub(super) fn cutoff_key(&self) -> Option<&[u8]> {
        self.heap.peek().filter(|_| self.is_full()).map(|last| last.key.as_slice())
    }

    /// Adds a document to the sort. In a top-k sort, a document outside the top k so far is
    /// discarded without being copied.
    pub(super) fn add(&mut self, key: &[u8], row: PipelineRow<'_>) -> Result<()> {
        let sequence = self.next_sequence;
        self.next_sequence = self.next_sequence.saturating_add(1);
        let bytes = if self.is_full() {
            // On equal keys the earlier row wins, which keeps the sort stable.
            let last = self.heap.peek_mut().filter(|last| key < last.key.as_slice());
            let Some(mut last) = last else { return Ok(()) };
            self.memory.release(last.bytes());
            last.replace(key, sequence, row);
            last.bytes()
        } else {
            let keyed = Keyed { key: key.to_vec(), sequence, row: OwnedPipelineRow::from(row) };
            let bytes = keyed.bytes();
            self.heap.push(keyed);
            bytes
        };
        self.memory.take(bytes).or_else(|full| self.spill_or_fail(full))
    }

    fn spill_or_fail(&mut self, full: MemoryLimitHit) -> Result<()> {
        let is_worth_spilling =
            full == MemoryLimitHit::Stage || self.memory.used() >= RUN_BYTES_MIN;
        let uses_disk = matches!(self.disk, DiskUse::Allowed(_));
        if uses_disk && is_worth_spilling { self.spill() } else { Err(self.memory_error(full)) }
    }

    fn memory_error(&self, full: MemoryLimitHit) -> CommandError {
        self.memory.limit_error(full, self.stage, &self.disk, || {
            format!(
                "{} exceeded memory limit of {STAGE_BYTES_MAX} bytes, but did not opt in to \
                 external sorting.",
                self.stage
            )
        })
    }

    /// Writes all in-memory rows to disk as one sorted run.
    fn spill(&mut self) -> Result<()> {
        let runs = match (&mut self.runs, &self.disk) {
            (Some(runs), _) => runs,
            (none, DiskUse::Allowed(store)) => none.insert(RunWriter::new(store.as_ref())?),
            (None, _) => return Err(self.memory_error(MemoryLimitHit::Stage)),
        };
        runs.begin()?;
        let rows = self.heap.len();
        for keyed in sorted(std::mem::take(&mut self.heap).into_vec(), Keyed::cmp)? {
            checkpoint()?;
            runs.put(&keyed.key, keyed.row.as_row())?;
        }
        self.memory.note_spill(SpillingStage::Sort, rows, runs.end()?);
        self.memory.set_used(0);
        Ok(())
    }

    /// Ends the input and emits rows in order until the output is full.
    pub(super) fn finish(&mut self, output: &mut dyn Output) -> Result<Flow> {
        self.finish_keyed(&mut |_: &[u8], row: PipelineRow<'_>| output.push(row))
    }

    /// Ends the input and outputs the documents in sorted order, each with its sort key.
    pub(super) fn finish_keyed(&mut self, take: &mut TakeKeyed<'_>) -> Result<Flow> {
        if self.sorted.is_none() {
            self.sorted = Some(self.sort()?);
        }
        let flow = match &mut self.sorted {
            Some(Sorted::InMemory(documents)) => {
                for keyed in documents {
                    checkpoint()?;
                    self.memory.release(keyed.bytes());
                    let flow = take(&keyed.key, keyed.row.as_row())?;
                    if flow != Flow::More {
                        return Ok(flow);
                    }
                }
                Flow::More
            }
            Some(Sorted::OnDisk(merge)) => {
                self.memory.set_used(merge.bytes());
                merge.produce(&mut self.limit, take)?
            }
            None => Flow::More,
        };
        if flow == Flow::More {
            // All rows have been emitted, so release the memory and disk space for later stages.
            self.sorted = Some(Sorted::InMemory(Vec::new().into_iter()));
            self.memory.set_used(0);
        }
        Ok(flow)
    }

    fn sort(&mut self) -> Result<Sorted> {
        if self.runs.is_some() && !self.heap.is_empty() {
            self.spill()?;
        }
        Ok(match self.runs.take() {
            Some(runs) => Sorted::OnDisk(runs.merge()?),
            None => {
                let all = std::mem::take(&mut self.heap).into_vec();
                Sorted::InMemory(sorted(all, Keyed::cmp)?.into_iter())
            }
        })
    }

    /// Releases reclaimable memory while the cursor is idle. Returns the bytes still held.
    pub(super) fn on_idle(&mut self) -> usize {
        let held = match &mut self.sorted {
            Some(Sorted::OnDisk(merge)) => {
                merge.on_idle();
                0
            }
            Some(Sorted::InMemory(_)) | None => self.memory.used(),
        };
        self.memory.set_used(held);
        held
    }
}
