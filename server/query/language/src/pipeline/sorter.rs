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
use crate::limits::interruptible_sort::sorted;
use crate::limits::interruption::checkpoint;
use crate::spill::{Merge, RunWriter, TakeKeyed};
use quire_errors::{CommandError, Result};
use quire_memory::SpillingStage;
use smallvec::SmallVec;
use std::collections::BinaryHeap;

/// A row with its sort key, ordered by key and then by input sequence.
#[derive(Debug)]
struct Keyed {
    /// Short keys are stored inline, because following a pointer dominates a comparison.
    key: SmallVec<u8, 24>,
    sequence: u64,
    row: OwnedPipelineRow,
}

impl Keyed {
    fn bytes(&self) -> usize {
        let key = if self.key.spilled() { self.key.len() } else { 0 };
        size_of::<Keyed>() + key + self.row.len()
    }

    fn replace(&mut self, key: &[u8], sequence: u64, row: PipelineRow<'_>) {
        self.key.clear();
        self.key.extend_from_slice_copy(key);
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
    /// The rows of a top-k sort.
    heap: BinaryHeap<Keyed>,
    /// The rows of a sort without a limit. Runs that are already in order make the sort cheaper.
    rows: Vec<Keyed>,
    /// The `k` of a top-k sort. Counts down while spilled runs are merged.
    limit: Option<u64>,
    next_sequence: u64,
    memory: StageMemory,
    disk: DiskUse,
    runs: Option<RunWriter>,
    sorted: Option<Sorted>,
}

/// The sorted rows of one morsel.
pub(super) struct SortedRun {
    rows: Vec<Keyed>,
    memory: StageMemory,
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
            rows: Vec::new(),
            limit,
            next_sequence: 0,
            memory: StageMemory::new(workspace),
            disk: workspace.disk.clone(),
            runs: None,
            sorted: None,
        }
    }

    /// Returns an empty sorter with the same limit, which never spills.
    pub(super) fn for_morsel(&self) -> Sorter {
        let memory = self.memory.sibling();
        Sorter { memory, ..Sorter::new(self.stage, self.limit, &Workspace::default()) }
    }

    /// Removes the rows and returns them in order.
    pub(super) fn take_run(&mut self) -> Result<SortedRun> {
        let empty = self.memory.sibling();
        let memory = std::mem::replace(&mut self.memory, empty);
        Ok(SortedRun { rows: self.take_sorted()?, memory })
    }

    /// Adds rows that follow all earlier rows in the input, without copying them.
    pub(super) fn merge(&mut self, run: SortedRun) -> Result<()> {
        let SortedRun { rows, memory } = run;
        drop(memory);
        for mut keyed in rows {
            if !self.would_retain(&keyed.key) {
                break;
            }
            if self.is_full()
                && let Some(last) = self.heap.pop()
            {
                self.memory.release(last.bytes());
            }
            keyed.sequence = self.take_sequence();
            let bytes = self.insert(keyed);
            self.memory.take_spillable(bytes).or_else(|full| self.spill_or_fail(full))?;
        }
        Ok(())
    }

    pub(super) fn bytes(&self) -> usize {
        self.memory.used()
    }

    fn take_sequence(&mut self) -> u64 {
        let next = self.next_sequence.saturating_add(1);
        std::mem::replace(&mut self.next_sequence, next)
    }

    /// Stores a row and returns its size.
    fn insert(&mut self, keyed: Keyed) -> usize {
        let bytes = keyed.bytes();
        match self.limit {
            Some(_) => self.heap.push(keyed),
            None => self.rows.push(keyed),
        }
        bytes
    }

    fn take_sorted(&mut self) -> Result<Vec<Keyed>> {
        let rows = match self.limit {
            Some(_) => std::mem::take(&mut self.heap).into_vec(),
            None => std::mem::take(&mut self.rows),
        };
        sorted(rows, Keyed::cmp)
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
        let sequence = self.take_sequence();
        let bytes = if self.is_full() {
            // On equal keys the earlier row wins, which keeps the sort stable.
            let last = self.heap.peek_mut().filter(|last| key < last.key.as_slice());
            let Some(mut last) = last else { return Ok(()) };
            self.memory.release(last.bytes());
            last.replace(key, sequence, row);
            last.bytes()
        } else {
            self.insert(Keyed { key: SmallVec::from(key), sequence, row: row.into() })
        };
        self.memory.take_spillable(bytes).or_else(|full| self.spill_or_fail(full))
    }

    fn spill_or_fail(&mut self, full: MemoryLimitHit) -> Result<()> {
        let is_worth_spilling = full == MemoryLimitHit::Stage || self.memory.is_worth_spilling();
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
        let rows = self.take_sorted()?;
        let runs = match (&mut self.runs, &self.disk) {
            (Some(runs), _) => runs,
            (none, DiskUse::Allowed(store)) => none.insert(RunWriter::new(store.as_ref())?),
            (None, _) => return Err(self.memory_error(MemoryLimitHit::Stage)),
        };
        runs.begin()?;
        let count = rows.len();
        for keyed in rows {
            checkpoint()?;
            runs.put(&keyed.key, keyed.row.as_row())?;
        }
        self.memory.note_spill(SpillingStage::Sort, count, runs.end()?);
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
        if self.runs.is_some() && !(self.heap.is_empty() && self.rows.is_empty()) {
            self.spill()?;
        }
        Ok(match self.runs.take() {
            Some(runs) => Sorted::OnDisk(runs.merge()?),
            None => Sorted::InMemory(self.take_sorted()?.into_iter()),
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
