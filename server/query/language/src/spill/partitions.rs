//! Hash-partitioned spill files, which are processed one partition at a time.
//!
//! All partitions share one file, each as a series of small chunks. A partition's records are read
//! back in insertion order.

use super::records::{RecordReader, append_record};
use super::{SpillFile, SpillStore};
use crate::document::row::PipelineRow;
use crate::limits::interruption::checkpoint;
use quire_errors::Result;
use std::ops::Range;

const PARTITIONS: usize = 32;

const CHUNK_BYTES: usize = 16 << 10;

const READ_BYTES: usize = 2 * CHUNK_BYTES;

pub(crate) struct PartitionWriter {
    file: Box<dyn SpillFile>,
    written: u64,
    records: usize,
    partitions: Vec<Partition>,
}

#[derive(Default)]
struct Partition {
    buffer: Vec<u8>,
    /// The file ranges of the partition's written chunks.
    chunks: Vec<Range<u64>>,
}

impl PartitionWriter {
    /// Maximum memory used, except for single records larger than a chunk.
    pub(crate) const BYTES: usize = PARTITIONS * 2 * CHUNK_BYTES;

    pub(crate) fn new(store: &dyn SpillStore) -> Result<PartitionWriter> {
        let partitions = std::iter::repeat_with(Partition::default).take(PARTITIONS).collect();
        Ok(PartitionWriter { file: store.create()?, written: 0, records: 0, partitions })
    }

    pub(crate) fn put(&mut self, hash: u64, key: &[u8], row: PipelineRow<'_>) -> Result<()> {
        let at = hash % PARTITIONS as u64;
        let Some(partition) = self.partitions.get_mut(at as usize) else { return Ok(()) };
        append_record(&mut partition.buffer, key, row)?;
        self.records = self.records.saturating_add(1);
        if partition.buffer.len() < CHUNK_BYTES {
            return Ok(());
        }
        partition.write(self.file.as_mut(), &mut self.written)
    }

    pub(crate) fn finish(mut self) -> Result<SpilledPartitions> {
        for partition in &mut self.partitions {
            partition.write(self.file.as_mut(), &mut self.written)?;
        }
        let chunks = self.partitions.into_iter().map(|partition| partition.chunks);
        let partitions = chunks.filter(|chunks| !chunks.is_empty()).collect();
        let (records, bytes) = (self.records, self.written);
        Ok(SpilledPartitions { file: self.file, partitions, records, bytes })
    }
}

impl Partition {
    fn write(&mut self, file: &mut dyn SpillFile, written: &mut u64) -> Result<()> {
        let buffer = std::mem::take(&mut self.buffer);
        if buffer.is_empty() {
            return Ok(());
        }
        file.append(&buffer)?;
        let start = *written;
        *written = start.saturating_add(buffer.len() as u64);
        self.chunks.push(start..*written);
        Ok(())
    }
}

/// Spilled partitions that have not been read yet.
pub(crate) struct SpilledPartitions {
    file: Box<dyn SpillFile>,
    partitions: Vec<Vec<Range<u64>>>,
    pub(crate) records: usize,
    pub(crate) bytes: u64,
}

impl SpilledPartitions {
    /// Visits each key and row of the next partition. Returns false if no partition remains.
    pub(crate) fn read_next(
        &mut self,
        take: &mut dyn FnMut(&[u8], PipelineRow<'_>) -> Result<()>,
    ) -> Result<bool> {
        let Some(chunks) = self.partitions.pop() else { return Ok(false) };
        for chunk in chunks {
            let mut reader = RecordReader::new(chunk);
            while reader.load(self.file.as_ref(), READ_BYTES)? {
                checkpoint()?;
                take(reader.key(), reader.row())?;
                reader.advance();
            }
        }
        Ok(true)
    }
}
