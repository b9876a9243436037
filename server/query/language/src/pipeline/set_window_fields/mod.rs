//! The `$setWindowFields` stage, which computes window functions.
//!
//! Documents are sorted into partitions and processed in one pass. Each function buffers only what
//! it needs and reports when its next result is ready, so a document is held only until the end of
//! its widest window:
//!
//! ```text
//! sorted ─┬─► buffered documents ──────────────────────────────────────┬─► next document with its results
//!         ├─► {$sum: "$x", window: {documents: [-1, 1]}} ─ 1 row later ┤
//!         └─► {$rank: {}} ─ immediately ───────────────────────────────┘
//! ```
//!
//! Windows are updated incrementally as values enter and leave, so the cost per result is
//! independent of the window width.

mod bounds;
mod call;
mod covariance;
mod curves;
mod elements;
mod extremes;
mod frame;
mod function;
mod function_spec;
mod linear_fill;
mod moving_window;
mod parse;
mod partition;
mod percentiles;
mod positions;
mod presorted;
mod ranking;
mod scaler;
mod sums;
mod table;
mod values;
mod versioned;

pub(super) use parse::parse;
pub use table::window_function_names;

use super::add_fields::AssignedFields;
use super::flow::{ALL_ROWS, Output, Stage, StageStep};
use super::foreign::ForeignCollections;
use super::memory::StageMemory;
use super::partition_sorter::{PartitionKeys, PartitionSorter};
use super::stage::{RenamedField, RowMapping, StageDefinition, StageSpec, WantedFields};
use crate::context::workspace::Workspace;
use crate::document::field_set::{FieldPicker, FieldSet};
use crate::document::row::{Flow, OwnedPipelineRow, PipelineRow};
use crate::expression::{Env, Evaluated, Expression, Variables};
use crate::sort::SortPattern;
use function_spec::WindowFunctionSpec;
use partition::WindowPartition;
use presorted::PresortedWindowStage;
use quire_bson::{RawValue, ScratchBuffer};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

/// Number of rows read before finished rows are emitted.
const ROWS_AT_ONCE: usize = 64;

#[derive(Debug)]
struct Spec {
    partition_by: Option<Expression>,
    sort: SortPattern,
    /// The single `sortBy` field, if a function needs its value.
    sort_value: Option<Expression>,
    functions: Vec<WindowFunctionSpec>,
    assigned: AssignedFields,
    workspace: Workspace,
}

#[derive(Clone, Debug)]
struct SetWindowFields {
    spec: Arc<Spec>,
    /// The input fields that `$setWindowFields` keeps while it sorts and buffers documents.
    retained: FieldSet,
    /// The input fields that stages after `$setWindowFields` need.
    passed_through: FieldSet,
    /// True if the input already arrives in `sortBy` order.
    is_sorted: bool,
}

impl SetWindowFields {
    fn of(spec: Spec) -> SetWindowFields {
        let (retained, passed_through) = (FieldSet::ALL, FieldSet::ALL);
        SetWindowFields { spec: Arc::new(spec), retained, passed_through, is_sorted: false }
    }
}

impl StageDefinition for SetWindowFields {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        if self.is_sorted {
            return Box::new(PresortedWindowStage::new(self, variables));
        }
        let spec = Arc::clone(&self.spec);
        let sorter = PartitionSorter::new("$setWindowFields", spec.sort.clone(), &spec.workspace);
        Box::new(Running {
            variables: variables.clone(),
            sorter,
            partition: None,
            next: None,
            input_exhausted: false,
            retained: FieldPicker::new(&self.retained),
            scratch: ScratchBuffer::default(),
            memory: StageMemory::new(&spec.workspace),
            spec,
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::Blocking
    }

    fn writes(&self) -> FieldSet {
        self.spec.assigned.writes()
    }

    fn reads(&self) -> FieldSet {
        let mut reads = self.spec.assigned.writes();
        self.spec.add_reads(&mut reads);
        reads
    }

    fn renames(&self) -> Vec<RenamedField> {
        let partition_by = self.spec.partition_by.as_ref().and_then(Expression::as_field_path);
        let retained = partition_by.filter(|name| !self.spec.assigned.writes().has(name));
        retained.and_then(|name| RenamedField::of(name.clone(), &name)).into_iter().collect()
    }

    fn buffers_documents(&self) -> bool {
        true
    }

    fn with_needed_fields(
        &self,
        wanted: &WantedFields,
        _: &[StageSpec],
    ) -> Option<Arc<dyn StageDefinition>> {
        let passed_through =
            wanted.fields_to_retain(&self.writes(), &self.spec.assigned.replaces());
        let mut retained = passed_through.clone();
        self.spec.add_reads(&mut retained);
        Some(Arc::new(SetWindowFields { retained, passed_through, ..self.clone() }))
    }

    fn for_sorted_input(&self) -> Option<(&SortPattern, Arc<dyn StageDefinition>)> {
        if self.spec.partition_by.is_some() || self.spec.sort.is_empty() {
            return None;
        }
        let sorted = SetWindowFields { is_sorted: true, ..self.clone() };
        Some((&self.spec.sort, Arc::new(sorted)))
    }
}

impl Spec {
    /// Adds the fields read by `partitionBy`, `sortBy` and the window functions.
    fn add_reads(&self, reads: &mut FieldSet) {
        self.partition_by.iter().for_each(|value| reads.extend(value.reads()));
        self.sort.names().for_each(|name| reads.add(name));
        self.functions.iter().for_each(|function| function.add_reads(reads));
    }

    /// Returns the row with the window function results added as output fields.
    fn with_results<'a>(
        &self,
        row: PipelineRow<'a>,
        results: &Variables,
        scratch: &'a mut ScratchBuffer,
    ) -> Result<PipelineRow<'a>> {
        let env = Env::new(row, results);
        Ok(row.with(scratch.try_make(|scratch| self.assigned.write(&env, row.doc, scratch))?))
    }
}

struct Running {
    spec: Arc<Spec>,
    variables: Variables,
    sorter: PartitionSorter,
    partition: Option<WindowPartition>,
    /// The first document of the next partition, with its keys.
    next: Option<FirstRow>,
    input_exhausted: bool,
    retained: FieldPicker,
    scratch: ScratchBuffer,
    memory: StageMemory,
}

struct FirstRow {
    partition: Vec<u8>,
    sort_key: Vec<u8>,
    row: OwnedPipelineRow,
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let env = Env::new(row, &self.variables);
        let partition = match &self.spec.partition_by {
            Some(expression) => expression.look_up(env)?,
            None => Evaluated::Missing,
        };
        if partition.with_raw(|value| matches!(value, RawValue::Array(_))) {
            let text = "Cannot 'partitionBy' an expression of type array";
            return Err(CommandError::type_mismatch(text));
        }
        let retained = row.with(self.retained.pick(row.doc));
        self.sorter.add(&partition, retained).map(|()| StageStep::NoRow(Flow::More))
    }

    fn finish(&mut self, output: &mut dyn Output, _: &mut dyn ForeignCollections) -> Result<Flow> {
        loop {
            let flow = self.emit(output)?;
            if flow != Flow::More || !self.read()? {
                return Ok(flow);
            }
        }
    }

    fn on_idle(&mut self) -> usize {
        if let Some(partition) = &mut self.partition {
            partition.on_idle();
        }
        self.sorter.on_idle().saturating_add(self.memory.used())
    }

    fn input_needed(&self, _: u64) -> u64 {
        ALL_ROWS
    }
}

impl Running {
    fn emit(&mut self, output: &mut dyn Output) -> Result<Flow> {
        let Some(partition) = &mut self.partition else { return Ok(Flow::More) };
        partition.emit(&self.spec, &self.variables, &mut self.scratch, output)
    }

    /// Feeds more sorted rows to the window functions. Returns false once all rows have been
    /// emitted.
    fn read(&mut self) -> Result<bool> {
        if let Some(FirstRow { partition, sort_key, row }) = self.next.take() {
            let started = WindowPartition::begin(&self.spec, &self.variables, &partition)?;
            let keys = PartitionKeys { partition: &partition, sort_key: &sort_key };
            let started = self.partition.insert(started);
            started.push(&self.spec, &self.variables, keys, row.as_row(), &mut self.memory)?;
        } else if self.input_exhausted {
            self.partition = None;
            self.memory.set_used(0);
            return Ok(false);
        }
        let Running { spec, variables, sorter, partition, next, memory, .. } = self;
        let mut read = 0;
        let flow = sorter.finish(&mut |keys, row| {
            read += 1;
            match partition.as_mut().filter(|partition| partition.has(keys)) {
                Some(partition) => partition.push(spec, variables, keys, row, memory)?,
                None => {
                    let (partition, sort_key) = (keys.partition.to_vec(), keys.sort_key.to_vec());
                    *next =
                        Some(FirstRow { partition, sort_key, row: OwnedPipelineRow::from(row) });
                    return Ok(Flow::Full);
                }
            }
            Ok(if read < ROWS_AT_ONCE { Flow::More } else { Flow::Full })
        })?;
        self.input_exhausted = flow == Flow::More;
        if let Some(partition) = &mut self.partition
            && (self.input_exhausted || self.next.is_some())
        {
            partition.end();
        }
        if let Some(partition) = &mut self.partition {
            partition.account(&self.spec, &mut self.memory)?;
        }
        Ok(true)
    }
}
