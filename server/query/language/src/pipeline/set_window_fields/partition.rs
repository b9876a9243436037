//! The state of one `$setWindowFields` partition: its window functions and buffered documents.

use super::Spec;
use super::function::WindowFunction;
use crate::context::workspace::DiskUse;
use crate::document::row::{Flow, OwnedPipelineRow, PipelineRow};
use crate::expression::{Env, Value, Variables, collect_values};
use crate::pipeline::axis_point::AxisPoint;
use crate::pipeline::flow::Output;
use crate::pipeline::memory::{MemoryLimitHit, STAGE_BYTES_MAX, StageMemory};
use crate::pipeline::partition_sorter::PartitionKeys;
use crate::pipeline::row_queue::RowQueue;
use quire_bson::ScratchBuffer;
use quire_errors::{CommandError, Result};

pub(super) struct WindowPartition {
    key: Vec<u8>,
    functions: Vec<Box<dyn WindowFunction>>,
    rows: RowQueue,
}

impl WindowPartition {
    pub(super) fn begin(spec: &Spec, variables: &Variables, key: &[u8]) -> Result<WindowPartition> {
        let functions = spec.functions.iter().map(|it| it.start(variables, spec.sort.order()));
        let functions = functions.collect::<Result<_>>()?;
        Ok(WindowPartition { key: key.to_vec(), functions, rows: RowQueue::default() })
    }

    pub(super) fn has(&self, keys: PartitionKeys<'_>) -> bool {
        self.key == keys.partition
    }

    /// Feeds a document to the window functions and buffers it until its results are ready.
    pub(super) fn push(
        &mut self,
        spec: &Spec,
        variables: &Variables,
        keys: PartitionKeys<'_>,
        row: PipelineRow<'_>,
        memory: &mut StageMemory,
    ) -> Result<()> {
        self.feed(spec, variables, keys, row, memory)?;
        self.buffer(spec, row, memory)
    }

    pub(super) fn feed(
        &mut self,
        spec: &Spec,
        variables: &Variables,
        keys: PartitionKeys<'_>,
        row: PipelineRow<'_>,
        memory: &mut StageMemory,
    ) -> Result<()> {
        let env = Env::new(row, variables);
        let point = match &spec.sort_value {
            Some(field) => AxisPoint::of(field.evaluate(env)?.as_ref()),
            None => AxisPoint::Other("missing"),
        };
        for (number, function_spec) in spec.functions.iter().enumerate() {
            let item = function_spec.item(env, point, keys.sort_key, spec.sort.order())?;
            let held = memory.take_spillable(item.bytes());
            if let Some(function) = self.functions.get_mut(number) {
                function.push(item)?;
            }
            if held.is_err() {
                self.account(spec, memory)?;
            }
        }
        Ok(())
    }

    /// Buffers the document that was just fed to the window functions.
    pub(super) fn buffer(
        &mut self,
        spec: &Spec,
        row: PipelineRow<'_>,
        memory: &mut StageMemory,
    ) -> Result<()> {
        let held = memory.take_spillable(row.doc.as_bytes().len());
        self.rows.push(row)?;
        if held.is_err() { self.account(spec, memory) } else { Ok(()) }
    }

    /// Recomputes the partition's memory usage, and spills the buffered documents if usage exceeds
    /// the limit.
    pub(super) fn account(&mut self, spec: &Spec, memory: &mut StageMemory) -> Result<()> {
        let growth = release_surplus(memory, self.bytes());
        if memory.take_spillable(growth).is_ok() {
            return Ok(());
        }
        if let DiskUse::Allowed(store) = &spec.workspace.disk {
            self.rows.spill(store.as_ref())?;
        }

        // The windows cannot spill.
        let held = self.bytes();
        let growth = release_surplus(memory, held);
        memory.take(growth).map_err(|full| match full {
            MemoryLimitHit::Server => memory.server_limit_error(),
            MemoryLimitHit::Stage => CommandError::location(
                5_414_201,
                format!(
                    "$setWindowFields exceeded its memory limit: the windows need {held} bytes \
                     and the limit is {STAGE_BYTES_MAX} bytes"
                ),
            ),
        })
    }

    pub(super) fn end(&mut self) {
        self.functions.iter_mut().for_each(|function| function.end());
    }

    pub(super) fn emit(
        &mut self,
        spec: &Spec,
        variables: &Variables,
        scratch: &mut ScratchBuffer,
        output: &mut dyn Output,
    ) -> Result<Flow> {
        while let Some((buffered, results)) = self.next_row()? {
            let row = spec.with_results(buffered.as_row(), &variables.with(results), scratch)?;
            let flow = output.push(row)?;
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        Ok(Flow::More)
    }

    /// Returns the next document with its results, if all window functions are ready.
    pub(super) fn next_row(&mut self) -> Result<Option<(OwnedPipelineRow, Vec<Value>)>> {
        if self.rows.is_empty() {
            return Ok(None);
        }
        if !self.is_next_ready()? {
            return Ok(None);
        }
        let results = self.functions.iter_mut().map(|function| function.next_result());
        let (results, _) = collect_values(results, "$setWindowFields")?;
        Ok(self.rows.pop()?.map(|row| (row, results)))
    }

    /// Stores the current document's results in the variable slots starting at `first`. Returns
    /// false if the document must be buffered instead.
    pub(super) fn put_results(&mut self, results: &mut Variables, first: usize) -> Result<bool> {
        if !self.rows.is_empty() || !self.is_next_ready()? {
            return Ok(false);
        }
        for (slot, function) in (first..).zip(&mut self.functions) {
            results.set(slot, function.next_result()?);
        }
        Ok(true)
    }

    fn is_next_ready(&mut self) -> Result<bool> {
        for function in &mut self.functions {
            if !function.is_ready()? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn bytes(&self) -> usize {
        let functions = self.functions.iter().map(|function| function.bytes());
        functions.fold(self.rows.bytes(), usize::saturating_add)
    }

    pub(super) fn on_idle(&mut self) {
        self.rows.on_idle();
    }
}

/// Releases the counted memory above `bytes`, and returns how many of `bytes` are not counted yet.
fn release_surplus(memory: &mut StageMemory, bytes: usize) -> usize {
    let before = memory.used();
    memory.release(before.saturating_sub(bytes));
    bytes.saturating_sub(before)
}
