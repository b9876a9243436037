//! Streaming `$setWindowFields` for input that is already sorted, such as by an index. Each
//! document is emitted as soon as its window is complete.

use super::gathering::WindowFunctionSpec;
use super::partition::WindowPartition;
use super::{ROWS_AT_ONCE, SetWindowFields, Spec};
use crate::document::field_set::FieldPicker;
use crate::document::row::{Flow, KeptRow, PipelineRow};
use crate::expression::Variables;
use crate::pipeline::flow::{Output, Stage, StageStep};
use crate::pipeline::foreign::ForeignCollections;
use crate::pipeline::memory::StageMemory;
use crate::pipeline::partition_sorter::PartitionKeys;
use quire_bson::ScratchBuffer;
use quire_errors::Result;
use std::sync::Arc;

pub(super) struct InOrder {
    spec: Arc<Spec>,
    variables: Variables,
    /// The single partition, created with the first document.
    partition: Option<WindowPartition>,
    /// Number of input documents so far.
    seen: usize,
    /// Scratch buffer for the current document's sort key.
    order_key: Vec<u8>,
    looks_at_order: bool,
    /// The pipeline's variables, followed by the current document's window function results.
    results: Variables,
    /// Selects the fields to retain for buffered documents; `passed_through` selects those of
    /// documents emitted at once.
    kept: FieldPicker,
    given: FieldPicker,
    /// The waiting row that was returned last.
    resumed: KeptRow,
    shown: ScratchBuffer,
    memory: StageMemory,
}

impl InOrder {
    pub(super) fn new(stage: &SetWindowFields, variables: &Variables) -> InOrder {
        let functions = &stage.spec.functions;
        // With a compound sort, always compute the key, so that parallel arrays fail as they do in
        // a real sort.
        let has_several = stage.spec.sort.fields().len() > 1;
        InOrder {
            spec: Arc::clone(&stage.spec),
            variables: variables.clone(),
            partition: None,
            seen: 0,
            order_key: Vec::new(),
            looks_at_order: has_several || functions.iter().any(WindowFunctionSpec::looks_at_order),
            results: variables.with(vec![None; functions.len()]),
            kept: FieldPicker::new(&stage.kept),
            given: FieldPicker::new(&stage.given),
            resumed: KeptRow::default(),
            shown: ScratchBuffer::default(),
            memory: StageMemory::new(&stage.spec.workspace),
        }
    }
}

impl Stage for InOrder {
    fn take<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let InOrder { spec, variables, results, memory, .. } = self;
        let partition = match &mut self.partition {
            Some(partition) => partition,
            None => self.partition.insert(WindowPartition::begin(spec, variables, &[])?),
        };
        if self.looks_at_order {
            self.order_key.clear();
            spec.sort.write_key(row, &mut self.order_key)?;
        }
        let keys = PartitionKeys { partition: &[], sort_key: &self.order_key };
        partition.show(spec, variables, keys, row, memory)?;
        self.seen = self.seen.wrapping_add(1);
        if self.seen.is_multiple_of(ROWS_AT_ONCE) {
            partition.account(spec, memory)?;
        }
        if partition.put_results(results, variables.len())? {
            let given = row.with(self.given.pick(row.doc));
            return spec.with_results(given, results, &mut self.shown).map(StageStep::Row);
        }
        partition.keep(spec, row.with(self.kept.pick(row.doc)), memory)?;
        self.resume()
    }

    fn resume(&mut self) -> Result<StageStep<'_>> {
        let next = self.partition.as_mut().map_or(Ok(None), WindowPartition::next_row)?;
        let Some((row, results)) = next else { return Ok(StageStep::NoRow(Flow::More)) };
        self.resumed = row;
        let results = self.variables.with(results);
        let row = self.spec.with_results(self.resumed.as_row(), &results, &mut self.shown)?;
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
        self.go_on(output, foreign)
    }

    fn rest(&mut self) -> usize {
        if let Some(partition) = &mut self.partition {
            partition.rest();
        }
        self.memory.used()
    }

    fn needs(&self, wanted: u64) -> u64 {
        wanted
    }
}
