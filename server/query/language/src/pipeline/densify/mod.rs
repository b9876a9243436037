//! The `$densify` stage, which generates documents for gaps in a field's values.
//!
//! Documents are sorted by partition and field value. The stage steps through each partition's
//! range and generates a document at every step that has none:
//!
//! ```text
//! {x: 1, p: "a"}   {x: 4, p: "a"}   {x: 5, p: "a"}       step 1, bounds [0, 7)
//! 0   1   2   3   4   5   6                               generated: 0, 2, 3, 6, each with p: "a"
//! ```

mod parse;
mod range;

pub(super) use parse::parse;

use super::axis_point::AxisPoint;
use super::flow::{ALL_ROWS, Output, Stage, StageStep};
use super::foreign::ForeignCollections;
use super::nested_field::{find, set};
use super::partition_sorter::PartitionSorter;
use super::stage::{RowMapping, StageDefinition};
use crate::context::workspace::Workspace;
use crate::document::row::{Flow, OwnedPipelineRow, PipelineRow};
use crate::expression::value_key::append_evaluated_key;
use crate::expression::{Evaluated, Variables};
use crate::limits::interruption::checkpoint;
use crate::sort::SortPattern;
use quire_bson::{Bson, DocBuf, RawDoc, RawValue, ScratchBuffer};
use quire_errors::{CommandError, Result};
use range::{DenseBounds, DenseRange};
use std::sync::Arc;

/// Maximum number of generated documents (MongoDB's `internalQueryMaxAllowedDensifyDocs`).
const GENERATED_MAX: usize = 500_000;

#[derive(Debug)]
struct Spec {
    field: Vec<String>,
    /// An ascending sort on the field that `$densify` fills.
    sort: SortPattern,
    partition_by: Vec<Vec<String>>,
    range: DenseRange,
    workspace: Workspace,
}

#[derive(Debug)]
struct Densify(Arc<Spec>);

impl StageDefinition for Densify {
    fn start(&self, _: &Variables) -> Box<dyn Stage> {
        let spec = Arc::clone(&self.0);
        Box::new(Running {
            sorter: PartitionSorter::new("$densify", spec.sort.clone(), &spec.workspace),
            extent: None,
            partition: spec.initial_partition(),
            lookahead: None,
            input_exhausted: false,
            generated: 0,
            scratch: ScratchBuffer::default(),
            spec,
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::Blocking
    }
}

struct DensePartition {
    key: Vec<u8>,
    /// The partition fields, which are copied into each generated document.
    fields: DocBuf,
    /// The next value for which `$densify` may have to generate a document.
    next: AxisPoint,
}

struct SortedRow {
    partition: Vec<u8>,
    at: AxisPoint,
    row: OwnedPipelineRow,
}

/// An exclusive or inclusive upper bound for generated values.
#[derive(Clone, Copy)]
enum UpperBound {
    Before(AxisPoint),
    UpTo(AxisPoint),
}

impl UpperBound {
    fn reaches(self, step: AxisPoint) -> bool {
        match self {
            UpperBound::Before(end) => step.compare(end).is_some_and(std::cmp::Ordering::is_lt),
            UpperBound::UpTo(last) => step.compare(last).is_some_and(std::cmp::Ordering::is_le),
        }
    }
}

struct Running {
    spec: Arc<Spec>,
    sorter: PartitionSorter,
    /// The minimum and maximum input values.
    extent: Option<(AxisPoint, AxisPoint)>,
    partition: Option<DensePartition>,
    lookahead: Option<SortedRow>,
    input_exhausted: bool,
    generated: usize,
    scratch: ScratchBuffer,
}

impl Spec {
    /// Returns the single partition of a `$densify` that has explicit bounds and no
    /// `partitionByFields`. Its range is filled even if there is no input.
    fn initial_partition(&self) -> Option<DensePartition> {
        match self.range.bounds {
            DenseBounds::Between(next, _) if self.partition_by.is_empty() => {
                let mut key = Vec::new();
                append_evaluated_key(&mut key, &Evaluated::Missing, self.sort.order());
                Some(DensePartition { key, fields: DocBuf::new(), next })
            }
            _ => None,
        }
    }

    /// Extracts the `partitionByFields` of a document.
    fn partition_fields(&self, doc: RawDoc<'_>) -> Result<DocBuf> {
        let (mut fields, mut scratch) = (DocBuf::new(), ScratchBuffer::default());
        for path in &self.partition_by {
            checkpoint()?;
            if let Some(value) = find(doc, path) {
                let value = value.to_bson();
                fields = DocBuf::from(with_value(&mut scratch, fields.as_raw(), path, &value));
            }
        }
        Ok(fields)
    }
}

fn with_value<'s>(
    scratch: &'s mut ScratchBuffer,
    doc: RawDoc<'_>,
    path: &[String],
    value: &Bson,
) -> RawDoc<'s> {
    let value = DocBuf::of_value(value);
    let value = value.as_raw().nth(0).map(|value| (value.tag(), value.value_bytes()));
    set(scratch, doc, path, value)
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let value = match find(row.doc, &self.spec.field) {
            None | Some(RawValue::Null | RawValue::Undefined) => return Ok(StageStep::Row(row)),
            Some(value) => value.to_bson(),
        };
        let at = AxisPoint::of(Some(&value));
        self.spec.range.check(at)?;
        let (least, most) = self.extent.unwrap_or((at, at));
        let least = if at.compare(least).is_some_and(|order| order.is_lt()) { at } else { least };
        let most = if at.compare(most).is_some_and(|order| order.is_gt()) { at } else { most };
        self.extent = Some((least, most));
        if self.spec.partition_by.is_empty() {
            return self
                .sorter
                .add(&Evaluated::Missing, row)
                .map(|()| StageStep::NoRow(Flow::More));
        }
        let fields = self.spec.partition_fields(row.doc)?;
        let partition = Evaluated::Borrowed(RawValue::Document(fields.as_raw()));
        self.sorter.add(&partition, row).map(|()| StageStep::NoRow(Flow::More))
    }

    fn finish(&mut self, output: &mut dyn Output, _: &mut dyn ForeignCollections) -> Result<Flow> {
        loop {
            if self.lookahead.is_none() && !self.input_exhausted {
                self.read()?;
            }
            let flow = self.fill(output)?;
            if flow != Flow::More {
                return Ok(flow);
            }
            let Some(SortedRow { partition: key, at, row }) = self.lookahead.take() else {
                return Ok(Flow::More);
            };
            let Some(partition) = &mut self.partition else {
                let next = self.first_step(at);
                let fields = self.spec.partition_fields(row.as_row().doc)?;
                self.partition = Some(DensePartition { key: key.clone(), fields, next });
                self.lookahead = Some(SortedRow { partition: key, at, row });
                continue;
            };
            if partition.next.compare(at).is_some_and(|order| order.is_eq()) {
                partition.next = self.spec.range.next(at)?;
            }
            let flow = output.push(row.as_row())?;
            if flow != Flow::More {
                return Ok(flow);
            }
        }
    }

    fn on_idle(&mut self) -> usize {
        self.sorter.on_idle()
    }

    fn input_needed(&self, _: u64) -> u64 {
        ALL_ROWS
    }
}

impl Running {
    fn read(&mut self) -> Result<()> {
        let (field, lookahead) = (&self.spec.field, &mut self.lookahead);
        let flow = self.sorter.finish(&mut |keys, row| {
            let at = AxisPoint::of(find(row.doc, field).map(RawValue::to_bson).as_ref());
            let partition = keys.partition.to_vec();
            *lookahead = Some(SortedRow { partition, at, row: OwnedPipelineRow::from(row) });
            Ok(Flow::Full)
        })?;
        self.input_exhausted = flow == Flow::More;
        Ok(())
    }

    /// Returns the value at which `$densify` starts, given the partition's smallest value.
    fn first_step(&self, first: AxisPoint) -> AxisPoint {
        match self.spec.range.bounds {
            DenseBounds::Full => self.extent.map_or(first, |(least, _)| least),
            DenseBounds::Partition => first,
            DenseBounds::Between(from, _) => from,
        }
    }

    /// Generates the missing documents up to the partition's next input row, or else to the end of
    /// the range.
    fn fill(&mut self, output: &mut dyn Output) -> Result<Flow> {
        let Some(partition) = &mut self.partition else { return Ok(Flow::More) };
        let next = self.lookahead.as_ref().filter(|row| row.partition == partition.key);
        let until = match (self.spec.range.bounds, next) {
            (DenseBounds::Between(_, end), Some(next))
                if UpperBound::Before(end).reaches(next.at) =>
            {
                Some(UpperBound::Before(next.at))
            }
            (DenseBounds::Between(_, end), _) => Some(UpperBound::Before(end)),
            (_, Some(next)) => Some(UpperBound::Before(next.at)),
            (DenseBounds::Full, None) => self.extent.map(|(_, most)| UpperBound::UpTo(most)),
            (DenseBounds::Partition, None) => None,
        };
        while until.is_some_and(|until| until.reaches(partition.next)) {
            self.generated += 1;
            if self.generated > GENERATED_MAX {
                return Err(too_many(self.generated));
            }
            let (fields, value) = (partition.fields.as_raw(), partition.next.to_bson());
            let generated = with_value(&mut self.scratch, fields, &self.spec.field, &value);
            partition.next = self.spec.range.next(partition.next)?;
            let flow = output.push(generated.into())?;
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        if next.is_none() {
            self.partition = None;
        }
        Ok(Flow::More)
    }
}

fn too_many(generated: usize) -> CommandError {
    CommandError::location(
        5_897_900,
        format!(
            "Generated {generated} documents in $densify, which is over the limit of {GENERATED_MAX}"
        ),
    )
}
