//! The `$bucketAuto` stage, which groups documents into a given number of equally sized buckets by
//! value.
//!
//! All input is sorted first, spilling to disk if necessary, and buckets are then filled in order.
//! A bucket that has reached its target size still accepts equal values and, with a `granularity`,
//! all values below the next allowed boundary.

mod granularity;
mod parse;

pub(in crate::pipeline) use parse::parse_bucket_auto;

use super::accumulators::Accumulation;
use super::state::{AccumulatorSlot, AccumulatorState, Growth};
use super::write_accumulated_fields;
use crate::context::workspace::Workspace;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::value_key::append_evaluated_key;
use crate::expression::{Env, Expression, Variables};
use crate::pipeline::flow::{ALL_ROWS, Output, Stage, StageStep};
use crate::pipeline::foreign::ForeignCollections;
use crate::pipeline::memory::{MemoryLimitHit, StageMemory};
use crate::pipeline::sorter::Sorter;
use crate::pipeline::stage::{RowMapping, StageDefinition};
use granularity::Granularity;
use quire_bson::{Bson, DocBuf, Number, RawDoc, RawValue, ScratchBuffer};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};
use std::sync::Arc;

#[derive(Debug)]
struct Spec {
    by: Expression,
    buckets: u32,
    granularity: Option<Granularity>,
    fields: Vec<(String, Accumulation)>,
    order: ValueOrder,
    workspace: Workspace,
}

#[derive(Debug)]
struct BucketAuto(Arc<Spec>);

impl StageDefinition for BucketAuto {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        let workspace = &self.0.workspace;
        Box::new(Running {
            spec: self.0.clone(),
            variables: variables.clone(),
            sorter: Sorter::new("$bucketAuto", None, workspace),
            documents: 0,
            key: Vec::new(),
            meta: ScratchBuffer::default(),
            filler: BucketFiller {
                target_size: 0,
                started: 0,
                bucket: None,
                end: None,
                memory: StageMemory::new(workspace),
                scratch: ScratchBuffer::default(),
            },
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::Blocking
    }

    fn reads(&self) -> FieldSet {
        let mut reads = self.0.by.reads().clone();
        self.0.fields.iter().for_each(|(_, field)| field.add_reads(&mut reads));
        reads
    }

    fn ignores_field_order(&self) -> bool {
        true
    }
}

struct Running {
    spec: Arc<Spec>,
    variables: Variables,
    sorter: Sorter,
    documents: u64,
    key: Vec<u8>,
    /// Scratch buffer for the current document's metadata, extended with its `groupBy` value.
    meta: ScratchBuffer,
    filler: BucketFiller,
}

/// The metadata field that holds the `groupBy` value. Its name is empty, so a `$meta` expression
/// cannot refer to it.
const VALUE: &str = "";

/// Number of copies of a `groupBy` value in the sort key, metadata and bucket bounds.
const VALUE_COPIES: usize = 5;

fn value_in(meta: RawDoc<'_>) -> RawValue<'_> {
    meta.get(VALUE).unwrap_or(RawValue::Null)
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let value = self.spec.by.look_up(Env::new(row, &self.variables))?;
        if self.spec.granularity.is_some() {
            granularity::check(&value)?;
        }
        self.key.clear();
        append_evaluated_key(&mut self.key, &value, &self.spec.order);
        let meta = self.meta.make(|meta| {
            row.meta.iter().for_each(|known| _ = meta.append_element(known));
            value.with_raw(|value| _ = meta.append(VALUE, value));
        });
        self.documents = self.documents.saturating_add(1);
        self.sorter
            .add(&self.key, PipelineRow { doc: row.doc, meta })
            .map(|()| StageStep::NoRow(Flow::More))
    }

    fn finish(&mut self, output: &mut dyn Output, _: &mut dyn ForeignCollections) -> Result<Flow> {
        let (spec, variables, filler) = (&self.spec, &self.variables, &mut self.filler);
        filler.target_size =
            (self.documents as f64 / f64::from(spec.buckets)).round().max(1.0) as u64;
        let mut fill = |row: PipelineRow<'_>| filler.take(spec, variables, row, output);
        let flow = self.sorter.finish(&mut fill)?;
        if flow != Flow::More {
            return Ok(flow);
        }
        match self.filler.bucket.take() {
            Some(last) => self.filler.emit_bucket(&self.spec, last, None, output),
            None => Ok(Flow::More),
        }
    }

    fn on_idle(&mut self) -> usize {
        self.sorter.on_idle().saturating_add(self.filler.memory.used())
    }

    fn input_needed(&self, _: u64) -> u64 {
        ALL_ROWS
    }
}

/// Fills buckets one at a time from the sorted input.
struct BucketFiller {
    /// Target number of documents per bucket.
    target_size: u64,
    started: u32,
    bucket: Option<Bucket>,
    /// The previous bucket's upper boundary. If `granularity` is set, this is also the next
    /// bucket's lower boundary.
    end: Option<Bson>,
    memory: StageMemory,
    scratch: ScratchBuffer,
}

struct Bucket {
    min: Bson,
    /// Metadata of the bucket's last document.
    last: DocBuf,
    documents: u64,
    /// The rounded upper boundary, set once the bucket reaches its target size.
    end: Option<Number>,
    states: Vec<AccumulatorSlot>,
}

impl BucketFiller {
    /// Adds the next document in sort order, first emitting the current bucket if the document
    /// starts a new one.
    fn take(
        &mut self,
        spec: &Spec,
        variables: &Variables,
        row: PipelineRow<'_>,
        output: &mut dyn Output,
    ) -> Result<Flow> {
        let value = value_in(row.meta);
        let is_last = self.started >= spec.buckets;
        let is_over =
            |bucket: &mut Bucket| !is_last && bucket.ends_before(value, self.target_size, spec);
        let flow = match self.bucket.take_if(is_over) {
            Some(bucket) => self.emit_bucket(spec, bucket, Some(value), output)?,
            None => Flow::More,
        };
        let bucket = match &mut self.bucket {
            Some(bucket) => bucket,
            none => {
                self.started = self.started.saturating_add(1);
                let bounds =
                    self.memory.take(row.meta.as_bytes().len().saturating_mul(VALUE_COPIES));
                bounds.map_err(|full| memory_error(&self.memory, spec, full))?;
                none.insert(Bucket::start_bucket(spec, variables, value, self.end.take())?)
            }
        };
        bucket.add(spec, variables, row, &mut self.memory)?;
        Ok(flow)
    }

    /// Emits a completed bucket. `next` is the first value after it.
    fn emit_bucket(
        &mut self,
        spec: &Spec,
        bucket: Bucket,
        next: Option<RawValue<'_>>,
        output: &mut dyn Output,
    ) -> Result<Flow> {
        let last = value_in(bucket.last.as_raw());
        let max = match spec.granularity {
            None => next.unwrap_or(last).to_bson(),
            Some(granularity) => {
                let end = bucket.end.unwrap_or_else(|| granularity.above(number(last)));
                // An upper boundary of zero cannot be rounded up, so use the next bucket's lower
                // boundary.
                let next =
                    next.filter(|_| end.is_zero()).map(|next| granularity.below(number(next)));
                next.unwrap_or(end).to_bson()
            }
        };
        let scratch = self.scratch.try_make(|scratch| {
            scratch.append_with("_id", |id| {
                id.append_bson("min", &bucket.min).append_bson("max", &max);
            });
            write_accumulated_fields(&spec.fields, &mut bucket.states.into_iter(), scratch)
        })?;
        self.end = spec.granularity.map(|_| max);
        self.memory.release(self.memory.used());
        output.push(scratch.into())
    }
}

impl Bucket {
    fn start_bucket(
        spec: &Spec,
        variables: &Variables,
        first: RawValue<'_>,
        end: Option<Bson>,
    ) -> Result<Bucket> {
        let min = match spec.granularity {
            None => first.to_bson(),
            Some(granularity) => end.unwrap_or_else(|| granularity.below(number(first)).to_bson()),
        };
        let states =
            spec.fields.iter().map(|(_, it)| it.start(&Bson::Null, variables, &spec.order));
        let states = states.collect::<Result<_>>()?;
        Ok(Bucket { min, last: DocBuf::new(), documents: 0, end: None, states })
    }

    /// Returns whether `next` belongs in a new bucket.
    fn ends_before(&mut self, next: RawValue<'_>, target_size: u64, spec: &Spec) -> bool {
        let last = value_in(self.last.as_raw());
        if self.documents < target_size || spec.order.compare(next, last).is_eq() {
            return false;
        }
        let Some(granularity) = spec.granularity else { return true };
        let end = self.end.get_or_insert_with(|| granularity.above(number(last)));
        number(next).compare(*end).is_ge()
    }

    fn add(
        &mut self,
        spec: &Spec,
        variables: &Variables,
        row: PipelineRow<'_>,
        memory: &mut StageMemory,
    ) -> Result<()> {
        self.last.copy_from(row.meta);
        self.documents = self.documents.saturating_add(1);
        let env = Env::new(row, variables);
        for (state, (_, accumulation)) in self.states.iter_mut().zip(&spec.fields) {
            let Growth(bytes) = state.add(row.doc, accumulation.argument.look_up(env)?)?;
            memory.take(bytes).map_err(|full| memory_error(memory, spec, full))?;
        }
        Ok(())
    }
}

fn number(value: RawValue<'_>) -> Number {
    Number::from_raw(value).unwrap_or(Number::Int32(0))
}

fn memory_error(memory: &StageMemory, spec: &Spec, full: MemoryLimitHit) -> CommandError {
    memory.limit_error(full, "$bucketAuto", &spec.workspace.disk, || {
        "Exceeded memory limit for $bucketAuto, but didn't allow external sort. Pass \
         allowDiskUse:true to opt in."
            .to_owned()
    })
}
