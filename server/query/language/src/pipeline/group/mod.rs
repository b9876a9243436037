//! The `$group` stage (hash aggregation), and `$sortByCount` and `$bucket`, which desugar to
//! `$group` plus `$sort`.
//!
//! Groups are keyed by the encoded `_id`, so 1 and 1.0 share a group, which reports the value seen
//! first. Groups are emitted in order of first appearance, except that spilled groups come last,
//! one partition at a time:
//!
//! ```text
//! documents ─► in-memory groups ─────────────────────────────────► emitted first
//!                     └─ overflow ─► 32 hash partitions in a spill file, each regrouped recursively
//! ```
//!
//! A single group must fit in memory, since its result is one document. MongoDB likewise rejects an
//! accumulator larger than 100 MiB regardless of `allowDiskUse`, and the error code is the same.
//!
//! MongoDB 8.2 reports a MinKey or MaxKey accumulator result as `{"": …}`. Quire returns these
//! values unchanged.

mod accumulators;
mod bucket;
mod bucket_auto;
mod distinct;
mod elements;
mod integer_sum;
mod js_accumulator;
mod js_reduce;
mod key_cache;
mod parse;
mod partial;
mod percentile;
mod ranges;
mod records;
mod selection;
mod set;
mod spill;
mod state;
mod table;
mod top_bottom;

pub(super) use accumulators::{AccumulatorOptions, accumulator_options};
pub(super) use bucket::parse_bucket;
pub(super) use bucket_auto::parse_bucket_auto;
pub(super) use parse::{parse, parse_sort_by_count};
pub(super) use top_bottom::TopOrBottom;

use super::flow::{ALL_ROWS, Output, PartialResult, PartialStage, Stage, StageStep};
use super::foreign::ForeignCollections;
use super::joined_row::JoinedRow;
use super::stage::{DistinctInput, RenamedField, RowMapping, StageDefinition};
use crate::context::workspace::Workspace;
use crate::document::field_extractor::{ExtractedFields, FieldExtractor};
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::{Env, Evaluated, Expression, Variables};
use crate::spill::SpilledPartitions;
use accumulators::Accumulation;
pub use accumulators::accumulator_names;
use partial::{MorselGroups, PartialGroup};
use quire_bson::{Bson, DocBuilder, Document, RawElement, RawValue, ScratchBuffer};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};
use ranges::ValueRanges;
use state::{AccumulatorSlot, AccumulatorState};
use std::sync::Arc;
use table::GroupTable;

/// With fewer field references per document, searching the document for each is faster.
const EXTRACTED_REFERENCES_MIN: usize = 3;

#[derive(Debug)]
pub(super) struct GroupSpec {
    id: GroupKey,
    order: ValueOrder,
    fields: Vec<(String, Accumulation)>,
    workspace: Workspace,
}

#[derive(Debug)]
enum GroupKey {
    Value(Expression),
    /// An `_id` object with a single field. Documents are grouped by that field's value, so missing
    /// and null share a group.
    Field(String, Expression),
    /// Groups by `$bucket` range, keyed by its lower boundary.
    Range(ValueRanges),
}

impl GroupKey {
    fn look_up<'d>(&'d self, env: Env<'d>) -> Result<Evaluated<'d>> {
        match self {
            GroupKey::Value(expression) | GroupKey::Field(_, expression) => expression.look_up(env),
            GroupKey::Range(ranges) => ranges.look_up(env),
        }
    }

    /// Returns whether the key is constant, so all documents form one group.
    fn is_constant(&self) -> bool {
        match self {
            GroupKey::Value(expression) | GroupKey::Field(_, expression) => {
                expression.as_constant().is_some()
            }
            GroupKey::Range(_) => false,
        }
    }

    /// Returns the stored field that supplies the key, if the key is a plain field reference.
    fn field_in<'d>(&self, env: Env<'d>) -> Option<RawElement<'d>> {
        match self {
            GroupKey::Value(expression) | GroupKey::Field(_, expression) => {
                expression.field_in(env)
            }
            GroupKey::Range(_) => None,
        }
    }

    fn reads(&self) -> FieldSet {
        match self {
            GroupKey::Value(expression) | GroupKey::Field(_, expression) => {
                expression.reads().clone()
            }
            GroupKey::Range(ranges) => ranges.by.reads().clone(),
        }
    }

    fn reads_below(&self, field: &str) -> FieldSet {
        match self {
            GroupKey::Value(expression) | GroupKey::Field(_, expression) => {
                expression.reads_below(field)
            }
            GroupKey::Range(ranges) => ranges.by.reads_below(field),
        }
    }

    /// Maps the input fields that make up the group key to their output paths under `_id`.
    fn renames(&self) -> Vec<RenamedField> {
        let within = |name: &str| format!("_id.{name}");
        let renamed: Vec<(String, String)> = match self {
            GroupKey::Value(expression) => {
                let whole = expression.as_field_path().map(|path| (path, "_id".to_owned()));
                let fields = expression.field_paths().map(|(name, path)| (path, within(name)));
                whole.into_iter().chain(fields).collect()
            }
            GroupKey::Field(name, field) => {
                field.as_field_path().map(|path| (path, within(name))).into_iter().collect()
            }
            GroupKey::Range(_) => Vec::new(),
        };
        renamed.into_iter().filter_map(|(from, to)| RenamedField::of(from, &to)).collect()
    }

    /// Builds a group's output `_id` from its key value.
    fn output(&self, value: Evaluated<'_>) -> Bson {
        let value = value.into_value().unwrap_or(Bson::Null);
        match self {
            GroupKey::Value(_) | GroupKey::Range(_) => value,
            GroupKey::Field(name, _) => {
                Bson::Document(Document::from_iter([(name.clone(), value)]))
            }
        }
    }
}

#[derive(Debug)]
struct Group {
    spec: Arc<GroupSpec>,
}

impl StageDefinition for Group {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        let has_ranking = self.spec.fields.iter().any(|(_, field)| field.ranking().is_some());
        Box::new(Running {
            spec: Arc::clone(&self.spec),
            needs_whole_document: has_ranking || matches!(self.reads(), FieldSet::AllBut(_)),
            extractor: self.spec.extractor(),
            variables: variables.clone(),
            groups: GroupTable::new(&self.spec.workspace),
            emitting: None,
            spilled: Vec::new(),
            output: ScratchBuffer::default(),
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::Blocking
    }

    fn reads(&self) -> FieldSet {
        let mut reads = self.spec.id.reads();
        self.spec.fields.iter().for_each(|(_, field)| field.add_reads(&mut reads));
        reads
    }

    fn reads_below(&self, field: &str) -> FieldSet {
        let mut reads = self.spec.id.reads_below(field);
        for (_, accumulation) in &self.spec.fields {
            accumulation.add_reads_below(field, &mut reads);
        }
        reads
    }

    fn renames(&self) -> Vec<RenamedField> {
        self.spec.id.renames()
    }

    fn for_distinct_input(
        &self,
        written: RawValue<'_>,
        input_sort: &[(String, i32)],
    ) -> Option<DistinctInput> {
        self.spec.for_distinct_input(written.as_document()?, input_sort)
    }

    fn ignores_field_order(&self) -> bool {
        true
    }
}

struct Running {
    spec: Arc<GroupSpec>,
    /// True if accumulators read the whole document, so a `$lookup` + `$unwind` result must be
    /// built in full before grouping.
    needs_whole_document: bool,
    extractor: Option<FieldExtractor>,
    variables: Variables,
    groups: GroupTable,
    /// The completed in-memory groups that remain to be emitted.
    emitting: Option<(std::vec::IntoIter<Bson>, std::vec::IntoIter<AccumulatorSlot>)>,
    /// A stack of spill files. Each file splits one hash partition of the previous file into
    /// smaller partitions.
    spilled: Vec<SpilledPartitions>,
    output: ScratchBuffer,
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let mut fields = ExtractedFields::new();
        let env = environment(row, &self.variables, self.extractor.as_ref(), &mut fields);
        self.groups
            .add(&self.spec, env)
            .map(|()| StageStep::NoRow(Flow::More))
            .map_err(with_sbe_error_code)
    }

    fn push_joined<'a>(&'a mut self, joined: JoinedRow<'a>) -> Result<StageStep<'a>> {
        let Some(beside) = joined.virtual_field().filter(|_| !self.needs_whole_document) else {
            return self.push(joined.materialise());
        };
        let env = Env::new(joined.row, &self.variables).with_overlay(&beside);
        self.groups
            .add(&self.spec, env)
            .map(|()| StageStep::NoRow(Flow::More))
            .map_err(with_sbe_error_code)
    }

    fn finish(&mut self, output: &mut dyn Output, _: &mut dyn ForeignCollections) -> Result<Flow> {
        loop {
            let flow = self.emit_groups(output)?;
            if flow != Flow::More || !self.read_spilled().map_err(with_sbe_error_code)? {
                return Ok(flow);
            }
        }
    }

    fn partial(&self) -> Option<Box<dyn PartialStage>> {
        Some(Box::new(PartialGroup::new(&self.spec, &self.variables)))
    }

    fn merge(&mut self, result: PartialResult) -> Result<()> {
        let morsel: MorselGroups = result.into_inner()?;
        let merged = morsel.merge_into(&mut self.groups, &self.spec, &self.variables);
        merged.map_err(with_sbe_error_code)
    }

    fn on_idle(&mut self) -> usize {
        self.groups.on_idle()
    }

    fn input_needed(&self, _: u64) -> u64 {
        ALL_ROWS
    }
}

impl Running {
    fn emit_groups(&mut self, output: &mut dyn Output) -> Result<Flow> {
        let (ids, states) = self.emitting.get_or_insert_with(|| {
            let (ids, states) = self.groups.take_groups();
            (ids.into_iter(), states.into_iter())
        });
        for id in ids {
            let shown = self.output.try_make(|shown| self.spec.write_group(&id, states, shown))?;
            let flow = output.push(shown.into())?;
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        self.groups.release_memory();
        Ok(Flow::More)
    }

    /// Aggregates the next spilled partition. Returns false if none remain.
    fn read_spilled(&mut self) -> Result<bool> {
        self.spilled.extend(self.groups.take_spilled()?);
        let Running { spec, variables, groups, spilled, emitting, .. } = self;
        while let Some(file) = spilled.last_mut() {
            let mut add = |key: &[u8], record: PipelineRow<'_>| match key.is_empty() {
                true => groups.add_input(spec, variables, None, record),
                false => groups.add_states(spec, variables, key, record),
            };
            if file.read_next(&mut add)? {
                *emitting = None;
                return Ok(true);
            }
            spilled.pop();
        }
        Ok(false)
    }
}

/// Returns the environment in which a row's key and accumulator arguments are evaluated.
#[inline]
fn environment<'a, 'd: 'a>(
    row: PipelineRow<'d>,
    variables: &'a Variables,
    extractor: Option<&FieldExtractor>,
    fields: &'a mut ExtractedFields<'d>,
) -> Env<'a> {
    let env = Env::new(row, variables);
    let Some(extractor) = extractor else { return env };
    extractor.extract(row.doc, fields);
    env.with_extracted(fields.as_slice())
}

/// Maps error codes to those of MongoDB's slot-based engine, which executes `$group` and numbers
/// the same errors differently.
fn with_sbe_error_code(error: CommandError) -> CommandError {
    let number = match error.code().number() {
        2 if error.message() == "can't $divide by zero" => 4_848_401,
        16610 => 4_848_403,
        40066 => 7_158_303,
        40400 => 5_911_200,
        _ => return error,
    };
    CommandError::location(number, error.message())
}

impl GroupSpec {
    /// Returns an extractor of the fields that the expressions read, if that saves time.
    fn extractor(&self) -> Option<FieldExtractor> {
        let mut reads = self.id.reads();
        let count = |fields: &FieldSet| match fields {
            FieldSet::Of(names) => names.len(),
            FieldSet::AllBut(_) => 0,
        };
        let mut references = count(&reads);
        for (_, field) in &self.fields {
            references = references.saturating_add(count(field.argument.reads()));
            reads.extend(field.argument.reads());
        }
        if references < EXTRACTED_REFERENCES_MIN { None } else { FieldExtractor::of(&reads) }
    }

    /// Evaluates the argument of each accumulator.
    fn arguments<'d>(&'d self, env: Env<'d>) -> impl Iterator<Item = Result<Evaluated<'d>>> {
        self.fields.iter().map(move |(_, field)| field.argument.look_up(env))
    }

    /// Writes one group's result, consuming its accumulator states from `states`.
    fn write_group(
        &self,
        id: &Bson,
        states: &mut impl Iterator<Item = AccumulatorSlot>,
        out: &mut DocBuilder,
    ) -> Result<()> {
        out.append_bson("_id", id);
        write_accumulated_fields(&self.fields, states, out)
    }
}

/// Writes the result of each accumulator, consuming its state from `states`.
fn write_accumulated_fields(
    fields: &[(String, Accumulation)],
    states: &mut impl Iterator<Item = AccumulatorSlot>,
    out: &mut DocBuilder,
) -> Result<()> {
    for ((name, _), mut state) in fields.iter().zip(states) {
        // Every accumulator's field appears in the output. A missing result becomes null.
        out.append_bson(name, &state.finish()?.unwrap_or(Bson::Null));
    }
    Ok(())
}
