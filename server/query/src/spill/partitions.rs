//! Records in partitions, for whoever cannot have all of them in memory and works on one partition after the
//! other.
//!
//! All lie in one file, each partition in pieces of some kilobytes. Its records come back in the order in which
//! they were put in.

use super::records::{RecordReader, append_record};
use super::{SpillFile, SpillStore};
use crate::document::row::PipelineRow;
use crate::limits::interruption::checkpoint;
use quire_errors::Result;
use std::ops::Range;

const PARTITIONS: usize = 32;

/// What is gathered of a partition before it is written.
const PIECE_BYTES: usize = 16 << 10;

/// What is read of a piece at once: all of most.
const READ_BYTES: usize = 2 * PIECE_BYTES;

/// Writes records into the partitions that hashes choose.
pub(crate) struct PartitionWriter {
    file: Box<dyn SpillFile>,
    written: u64,
    records: usize,
    partitions: Vec<Partition>,
}

#[derive(Default)]
struct Partition {
    gathered: Vec<u8>,
    /// Where the file has what was written of it.
    pieces: Vec<Range<u64>>,
}

impl PartitionWriter {
    /// What it has in memory, at the most, but for single records that are longer than a piece.
    pub(crate) const BYTES: usize = PARTITIONS * 2 * PIECE_BYTES;

    pub(crate) fn new(store: &dyn SpillStore) -> Result<PartitionWriter> {
        let partitions = std::iter::repeat_with(Partition::default).take(PARTITIONS).collect();
        Ok(PartitionWriter { file: store.create()?, written: 0, records: 0, partitions })
    }

    pub(crate) fn put(&mut self, hash: u64, key: &[u8], row: PipelineRow<'_>) -> Result<()> {
        let at = hash % PARTITIONS as u64;
        let Some(partition) = self.partitions.get_mut(at as usize) else { return Ok(()) };
        append_record(&mut partition.gathered, key, row)?;
        self.records = self.records.saturating_add(1);
        if partition.gathered.len() < PIECE_BYTES {
            return Ok(());
        }
        partition.write(self.file.as_mut(), &mut self.written)
    }

    pub(crate) fn finish(mut self) -> Result<SpilledPartitions> {
        for partition in &mut self.partitions {
            partition.write(self.file.as_mut(), &mut self.written)?;
        }
        let pieces = self.partitions.into_iter().map(|partition| partition.pieces);
        let partitions = pieces.filter(|pieces| !pieces.is_empty()).collect();
        let (records, bytes) = (self.records, self.written);
        Ok(SpilledPartitions { file: self.file, partitions, records, bytes })
    }
}

impl Partition {
    fn write(&mut self, file: &mut dyn SpillFile, written: &mut u64) -> Result<()> {
        let gathered = std::mem::take(&mut self.gathered);
        if gathered.is_empty() {
            return Ok(());
        }
        file.append(&gathered)?;
        let start = *written;
        *written = start.saturating_add(gathered.len() as u64);
        self.pieces.push(start..*written);
        Ok(())
    }
}

/// Partitions that were written and not read yet.
pub(crate) struct SpilledPartitions {
    file: Box<dyn SpillFile>,
    partitions: Vec<Vec<Range<u64>>>,
    /// What all of them had when they were written.
    pub(crate) records: usize,
    pub(crate) bytes: u64,
}

impl SpilledPartitions {
    /// Gives the records of the next partition with their keys; false when there is none left.
    pub(crate) fn read_next(
        &mut self,
        take: &mut dyn FnMut(&[u8], PipelineRow<'_>) -> Result<()>,
    ) -> Result<bool> {
        let Some(pieces) = self.partitions.pop() else { return Ok(false) };
        for piece in pieces {
            let mut reader = RecordReader::new(piece);
            while reader.load(self.file.as_ref(), READ_BYTES)? {
                checkpoint()?;
                take(reader.key(), reader.row())?;
                reader.advance();
            }
        }
        Ok(true)
    }
}
