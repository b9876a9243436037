//! Streaming `$setWindowFields` for input that is already sorted, such as by an index. Each
//! document is emitted as soon as its window is complete.

use super::function_spec::WindowFunctionSpec;
use super::partition::WindowPartition;
use super::{ROWS_AT_ONCE, SetWindowFields, Spec};
use crate::document::field_set::FieldPicker;
use crate::document::row::{Flow, OwnedPipelineRow, PipelineRow};
use crate::expression::Variables;
use crate::pipeline::flow::{Output, Stage, StageStep};
use crate::pipeline::foreign::ForeignCollections;
use crate::pipeline::memory::StageMemory;
use crate::pipeline::partition_sorter::PartitionKeys;
use quire_bson::ScratchBuffer;
use quire_errors::Result;
use std::sync::Arc;

pub(super) struct PresortedWindowStage {
    spec: Arc<Spec>,
    variables: Variables,
    partition: Option<WindowPartition>,
    seen: usize,
    order_key: Vec<u8>,
    needs_sort_key: bool,
    /// The pipeline's variables, followed by the current document's window function results.
    results: Variables,
    /// The fields to keep in buffered documents.
    retained: FieldPicker,
    passed_through: FieldPicker,
    resumed: OwnedPipelineRow,
    scratch: ScratchBuffer,
    memory: StageMemory,
}

impl PresortedWindowStage {
    pub(super) fn new(stage: &SetWindowFields, variables: &Variables) -> PresortedWindowStage {
        let functions = &stage.spec.functions;
        // With a compound `sortBy`, compute the sort key even though the input is already sorted,
        // so that parallel arrays cause the same error as in an actual sort.
        let has_several = stage.spec.sort.fields().len() > 1;
        PresortedWindowStage {
            spec: Arc::clone(&stage.spec),
            variables: variables.clone(),
            partition: None,
            seen: 0,
            order_key: Vec::new(),
            needs_sort_key: has_several || functions.iter().any(WindowFunctionSpec::needs_sort_key),
            results: variables.with(vec![None; functions.len()]),
            retained: FieldPicker::new(&stage.retained),
            passed_through: FieldPicker::new(&stage.passed_through),
            resumed: OwnedPipelineRow::default(),
            scratch: ScratchBuffer::default(),
            memory: StageMemory::new(&stage.spec.workspace),
        }
    }
}

impl Stage for PresortedWindowStage {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let PresortedWindowStage { spec, variables, results, memory, .. } = self;
        let partition = match &mut self.partition {
            Some(partition) => partition,
            None => self.partition.insert(WindowPartition::begin(spec, variables, &[])?),
        };
        if self.needs_sort_key {
            self.order_key.clear();
            spec.sort.write_key(row, &mut self.order_key)?;
        }
        let keys = PartitionKeys { partition: &[], sort_key: &self.order_key };
        partition.feed(spec, variables, keys, row, memory)?;
        self.seen = self.seen.wrapping_add(1);
        if self.seen.is_multiple_of(ROWS_AT_ONCE) {
            partition.account(spec, memory)?;
        }
        if partition.put_results(results, variables.len())? {
            let passed_through = row.with(self.passed_through.pick(row.doc));
            return spec
                .with_results(passed_through, results, &mut self.scratch)
                .map(StageStep::Row);
        }
        partition.buffer(spec, row.with(self.retained.pick(row.doc)), memory)?;
        self.resume()
    }

    fn resume(&mut self) -> Result<StageStep<'_>> {
        let next = self.partition.as_mut().map_or(Ok(None), WindowPartition::next_row)?;
        let Some((row, results)) = next else { return Ok(StageStep::NoRow(Flow::More)) };
        self.resumed = row;
        let results = self.variables.with(results);
        let row = self.spec.with_results(self.resumed.as_row(), &results, &mut self.scratch)?;
        Ok(StageStep::RowThenResume(row))
    }

    fn finish(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        if let Some(partition) = &mut self.partition {
            partition.end();
        }
        self.resume_output(output, foreign)
    }

    fn on_idle(&mut self) -> usize {
        if let Some(partition) = &mut self.partition {
            partition.on_idle();
        }
        self.memory.used()
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}
