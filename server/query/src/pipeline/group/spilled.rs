//! What of a `$group` does not fit into memory: documents, and whole groups.
//!
//! All that belongs to one group lies in one partition, in the order in which it came, with the states of the
//! group in front if it was in memory before. So whoever reads it goes on where it stopped, and no accumulator has
//! to join two states. Of a document nothing is kept but what the accumulators ask for.

use super::GroupSpec;
use super::state::{AccumulatorState, Kept};
use crate::document::row::PipelineRow;
use crate::document::row::check_row_size;
use crate::expression::Evaluated;
use crate::spill::{PartitionWriter, SpillStore, SpilledPartitions};
use quire_bson::{Bson, DocBuilder, RawDoc, RawElement, ScratchBuffer};
use quire_errors::Result;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher};

/// The names of values that are there, and of those that are missing.
const THERE: &str = "";
const MISSING: &str = "-";

pub(super) struct GroupSpill {
    partitions: PartitionWriter,
    /// The number of the file. What shares a partition in one file is divided by the next.
    number: u64,
    /// The fields by which accumulators rank documents.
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

    /// Puts aside what the accumulators would see of a document, for the group with this key.
    pub(super) fn put_document<'a>(
        &mut self,
        key: &[u8],
        doc: RawDoc<'_>,
        id: &Evaluated<'_>,
        mut arguments: impl Iterator<Item = Result<Evaluated<'a>>>,
    ) -> Result<()> {
        let hash = self.hash(key);
        let values = self.values.try_make(|values| {
            id.look(|id| _ = values.append(THERE, id));
            arguments.try_for_each(|argument| {
                let argument = argument?;
                let name = if matches!(argument, Evaluated::Missing) { MISSING } else { THERE };
                argument.look(|argument| _ = values.append(name, argument));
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

    /// Puts aside a group. Only groups have their keys beside their values.
    pub(super) fn put_group(
        &mut self,
        key: &[u8],
        id: &Bson,
        states: impl Iterator<Item = Kept>,
    ) -> Result<()> {
        let mut values = DocBuilder::new();
        values.append_bson(THERE, id);
        states.for_each(|mut state| _ = values.append_bson(THERE, &state.save()));
        self.pass_on(key, values.finish().as_raw().into())
    }

    /// Puts aside a group as it came out of another file.
    pub(super) fn pass_on(&mut self, key: &[u8], row: PipelineRow<'_>) -> Result<()> {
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

/// A value that was put aside of a document.
pub(super) fn argument(value: RawElement<'_>) -> Evaluated<'_> {
    if value.key() == MISSING { Evaluated::Missing } else { Evaluated::Stored(value.value()) }
}
