//! Spilling of `$group` input rows and group states to disk.
//!
//! All records of one group go to the same hash partition in input order, so aggregation resumes
//! where it stopped. Only the values that accumulators read are spilled, not whole documents.

use super::GroupSpec;
use super::records::RecordEncoder;
use super::state::AccumulatorSlot;
use crate::document::row::PipelineRow;
use crate::expression::Evaluated;
use crate::spill::{PartitionWriter, SpillStore, SpilledPartitions};
use quire_bson::{Bson, RawDoc};
use quire_errors::Result;
use std::hash::{DefaultHasher, Hasher};

pub(super) struct GroupSpill {
    partitions: PartitionWriter,
    /// The spill file's sequence number. It seeds the partition hash, so that spilling a partition
    /// again splits it further.
    number: u64,
    encoder: RecordEncoder,
}

impl GroupSpill {
    pub(super) fn new(store: &dyn SpillStore, spec: &GroupSpec, number: u64) -> Result<GroupSpill> {
        let partitions = PartitionWriter::new(store)?;
        Ok(GroupSpill { partitions, number, encoder: RecordEncoder::new(spec) })
    }

    /// Spills one document's accumulator arguments for the group with this key.
    pub(super) fn put_document<'a>(
        &mut self,
        key: &[u8],
        doc: RawDoc<'_>,
        id: &Evaluated<'_>,
        arguments: impl Iterator<Item = Result<Evaluated<'a>>>,
    ) -> Result<()> {
        let hash = self.hash(key);
        self.partitions.put(hash, &[], self.encoder.input(doc, id, arguments)?)
    }

    /// Spills a group's accumulator states. Unlike a spilled input row, the record has a key.
    pub(super) fn put_group(
        &mut self,
        key: &[u8],
        id: &Bson,
        states: impl Iterator<Item = AccumulatorSlot>,
    ) -> Result<()> {
        let hash = self.hash(key);
        self.partitions.put(hash, key, self.encoder.states(id, states))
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
