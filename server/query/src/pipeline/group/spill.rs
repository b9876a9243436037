//! Spilling of `$group` input rows and group states to disk.
//!
//! All records of one group go to the same hash partition in input order, preceded by the group's
//! accumulator states if it was evicted from memory. Aggregation therefore resumes where it
//! stopped, and accumulators never need to merge two states. Only the values that accumulators read
//! are spilled, not whole documents.

use super::GroupSpec;
use super::state::{AccumulatorSlot, AccumulatorState};
use crate::document::row::{PipelineRow, check_row_size};
use crate::expression::Evaluated;
use crate::spill::{PartitionWriter, SpillStore, SpilledPartitions};
use quire_bson::{Bson, DocBuilder, RawDoc, RawElement, ScratchBuffer};
use quire_errors::Result;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher};

/// The field names that mark a spilled value as present or missing.
const PRESENT: &str = "";
const MISSING: &str = "-";

pub(super) struct GroupSpill {
    partitions: PartitionWriter,
    /// The spill file's sequence number. It seeds the partition hash, so that spilling a partition
    /// again splits it further.
    number: u64,
    /// The top-level fields in the accumulators' `sortBy` patterns.
    ranked_by: BTreeSet<Box<str>>,
    values: ScratchBuffer,
    ranked: ScratchBuffer,
}

impl GroupSpill {
    pub(super) fn new(store: &dyn SpillStore, spec: &GroupSpec, number: u64) -> Result<GroupSpill> {
        let rankings = spec.fields.iter().filter_map(|(_, field)| field.ranking());
        let paths = rankings.flat_map(|pattern| pattern.fields());
        Ok(GroupSpill {
            partitions: PartitionWriter::new(store)?,
            number,
            ranked_by: paths
                .filter_map(|(path, _)| path.split('.').next())
                .map(Box::from)
                .collect(),
            values: ScratchBuffer::default(),
            ranked: ScratchBuffer::default(),
        })
    }

    /// Spills one document's accumulator arguments for the group with this key.
    pub(super) fn put_document<'a>(
        &mut self,
        key: &[u8],
        doc: RawDoc<'_>,
        id: &Evaluated<'_>,
        mut arguments: impl Iterator<Item = Result<Evaluated<'a>>>,
    ) -> Result<()> {
        let hash = self.hash(key);
        let values = self.values.try_make(|values| {
            id.with_raw(|id| _ = values.append(PRESENT, id));
            arguments.try_for_each(|argument| {
                let argument = argument?;
                let name = if matches!(argument, Evaluated::Missing) { MISSING } else { PRESENT };
                argument.with_raw(|argument| _ = values.append(name, argument));
                check_row_size(values.len())
            })
        })?;
        let ranked_by = &self.ranked_by;
        let meta = match ranked_by.is_empty() {
            true => RawDoc::EMPTY,
            false => self.ranked.make(|ranked| {
                let fields = doc.iter().filter(|field| ranked_by.contains(field.key()));
                fields.for_each(|field| _ = ranked.append_element(field));
            }),
        };
        self.partitions.put(hash, &[], PipelineRow { doc: values, meta })
    }

    /// Spills a group's accumulator states. Unlike a spilled input row, the record has a key.
    pub(super) fn put_group(
        &mut self,
        key: &[u8],
        id: &Bson,
        states: impl Iterator<Item = AccumulatorSlot>,
    ) -> Result<()> {
        let mut values = DocBuilder::new();
        values.append_bson(PRESENT, id);
        states.for_each(|mut state| _ = values.append_bson(PRESENT, &state.save()));
        self.put_group_record(key, values.finish().as_raw().into())
    }

    /// Writes an already serialised group record, such as one read from another spill file.
    pub(super) fn put_group_record(&mut self, key: &[u8], row: PipelineRow<'_>) -> Result<()> {
        self.partitions.put(self.hash(key), key, row)
    }

    fn hash(&self, key: &[u8]) -> u64 {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.number);
        hasher.write(key);
        hasher.finish()
    }

    pub(super) fn finish(self) -> Result<SpilledPartitions> {
        self.partitions.finish()
    }
}

pub(super) fn argument(value: RawElement<'_>) -> Evaluated<'_> {
    if value.key() == MISSING { Evaluated::Missing } else { Evaluated::Borrowed(value.value()) }
}
