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
use super::show_fields;
use super::state::{AccumulatorState, Growth, Kept};
use crate::context::workspace::Workspace;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::value_key::append_evaluated_key;
use crate::expression::{Env, Expression, Variables};
use crate::pipeline::flow::{EVERYTHING, Output, Stage, StageStep};
use crate::pipeline::foreign::ForeignCollections;
use crate::pipeline::memory::{Full, StageMemory};
use crate::pipeline::sorter::Sorter;
use crate::pipeline::stage::{Definition, Rows};
use granularity::Granularity;
use quire_bson::{Bson, DocBuf, Number, RawDoc, RawValue, ScratchBuffer};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};
use std::sync::Arc;

/// A parsed `$bucketAuto`.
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

impl Definition for BucketAuto {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        let workspace = &self.0.workspace;
        Box::new(Running {
            spec: self.0.clone(),
            variables: variables.clone(),
            sorter: Sorter::new("$bucketAuto", None, workspace),
            documents: 0,
            key: Vec::new(),
            meta: ScratchBuffer::default(),
            filling: Filling {
                share: 0,
                begun: 0,
                bucket: None,
                end: None,
                memory: StageMemory::new(workspace),
                shown: ScratchBuffer::default(),
            },
        })
    }

    fn rows(&self) -> Rows {
        Rows::OfSeveral
    }

    fn reads(&self) -> FieldSet {
        let mut reads = self.0.by.reads().clone();
        self.0.fields.iter().for_each(|(_, field)| field.add_reads(&mut reads));
        reads
    }

    fn only_looks_up(&self) -> bool {
        true
    }
}

struct Running {
    spec: Arc<Spec>,
    variables: Variables,
    sorter: Sorter,
    documents: u64,
    /// Scratch buffer for the current document's sort key.
    key: Vec<u8>,
    /// Scratch buffer for the current document's metadata, extended with its `groupBy` value.
    meta: ScratchBuffer,
    filling: Filling,
}

/// The metadata field that holds the `groupBy` value. The empty name is unreachable from `$meta`.
const VALUE: &str = "";

/// The copies of a value that exist outside the sorter: sort key, metadata, and the bounds of its bucket.
const VALUE_COPIES: usize = 5;

fn value_in(meta: RawDoc<'_>) -> RawValue<'_> {
    meta.get(VALUE).unwrap_or(RawValue::Null)
}

impl Stage for Running {
    fn take<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let value = self.spec.by.look_up(Env::new(row, &self.variables))?;
        if self.spec.granularity.is_some() {
            granularity::check(&value)?;
        }
        self.key.clear();
        append_evaluated_key(&mut self.key, &value, &self.spec.order);
        let meta = self.meta.make(|meta| {
            row.meta.iter().for_each(|known| _ = meta.append_element(known));
            value.look(|value| _ = meta.append(VALUE, value));
        });
        self.documents = self.documents.saturating_add(1);
        self.sorter
            .add(&self.key, PipelineRow { doc: row.doc, meta })
            .map(|()| StageStep::NoRow(Flow::More))
    }

    fn finish(&mut self, output: &mut dyn Output, _: &mut dyn ForeignCollections) -> Result<Flow> {
        let (spec, variables, filling) = (&self.spec, &self.variables, &mut self.filling);
        filling.share = (self.documents as f64 / f64::from(spec.buckets)).round().max(1.0) as u64;
        let mut fill = |row: PipelineRow<'_>| filling.take(spec, variables, row, output);
        let flow = self.sorter.finish(&mut fill)?;
        if flow != Flow::More {
            return Ok(flow);
        }
        match self.filling.bucket.take() {
            Some(last) => self.filling.give(&self.spec, last, None, output),
            None => Ok(Flow::More),
        }
    }

    fn rest(&mut self) -> usize {
        self.sorter.rest().saturating_add(self.filling.memory.used())
    }

    fn needs(&self, _: u64) -> u64 {
        EVERYTHING
    }
}

/// Fills buckets one at a time from the sorted input.
struct Filling {
    /// Target number of documents per bucket.
    share: u64,
    /// Number of buckets started so far.
    begun: u32,
    bucket: Option<Bucket>,
    /// The previous bucket's upper boundary, which with a `granularity` is the next bucket's lower
    /// boundary.
    end: Option<Bson>,
    memory: StageMemory,
    shown: ScratchBuffer,
}

struct Bucket {
    min: Bson,
    /// Metadata of the bucket's last document.
    last: DocBuf,
    documents: u64,
    /// The rounded upper boundary, set once the bucket reaches its target size.
    end: Option<Number>,
    states: Vec<Kept>,
}

impl Filling {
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
        let is_last = self.begun >= spec.buckets;
        let is_over = |bucket: &mut Bucket| !is_last && bucket.ends_before(value, self.share, spec);
        let flow = match self.bucket.take_if(is_over) {
            Some(bucket) => self.give(spec, bucket, Some(value), output)?,
            None => Flow::More,
        };
        let bucket = match &mut self.bucket {
            Some(bucket) => bucket,
            none => {
                self.begun = self.begun.saturating_add(1);
                let bounds =
                    self.memory.take(row.meta.as_bytes().len().saturating_mul(VALUE_COPIES));
                bounds.map_err(|full| refusal(&self.memory, spec, full))?;
                none.insert(Bucket::begin(spec, variables, value, self.end.take())?)
            }
        };
        bucket.add(spec, variables, row, &mut self.memory)?;
        Ok(flow)
    }

    /// Emits a completed bucket. `next` is the first value after it.
    fn give(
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
                // Zero cannot be rounded up, so use the next bucket's lower boundary.
                let next =
                    next.filter(|_| end.is_zero()).map(|next| granularity.below(number(next)));
                next.unwrap_or(end).to_bson()
            }
        };
        let shown = self.shown.try_make(|shown| {
            shown.append_with("_id", |id| {
                id.append_bson("min", &bucket.min).append_bson("max", &max);
            });
            show_fields(&spec.fields, &mut bucket.states.into_iter(), shown)
        })?;
        self.end = spec.granularity.map(|_| max);
        self.memory.give_back(self.memory.used());
        output.take(shown.into())
    }
}

impl Bucket {
    fn begin(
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
    fn ends_before(&mut self, next: RawValue<'_>, share: u64, spec: &Spec) -> bool {
        let last = value_in(self.last.as_raw());
        if self.documents < share || spec.order.compare(next, last).is_eq() {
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
            memory.take(bytes).map_err(|full| refusal(memory, spec, full))?;
        }
        Ok(())
    }
}

/// Converts a value that was already validated as numeric.
fn number(value: RawValue<'_>) -> Number {
    Number::from_raw(value).unwrap_or(Number::Int32(0))
}

fn refusal(memory: &StageMemory, spec: &Spec, full: Full) -> CommandError {
    memory.refusal(full, "$bucketAuto", &spec.workspace.disk, || {
        "Exceeded memory limit for $bucketAuto, but didn't allow external sort. Pass \
         allowDiskUse:true to opt in."
            .to_owned()
    })
}
