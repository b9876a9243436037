//! A spill file of rows with random access.

use super::SpillStore;
use super::records::{RecordReader, RecordWriter};
use crate::document::row::PipelineRow;
use quire_errors::Result;

/// Spilled rows, addressed by insertion index.
pub(crate) struct SpilledRows {
    records: RecordWriter,
    offsets: Vec<u64>,
}

impl SpilledRows {
    /// Memory used per spilled row.
    pub(crate) const ROW_BYTES: usize = size_of::<u64>();

    pub(crate) fn new(store: &dyn SpillStore) -> Result<SpilledRows> {
        Ok(SpilledRows { records: RecordWriter::new(store.create()?), offsets: Vec::new() })
    }

    pub(crate) fn put(&mut self, row: PipelineRow<'_>) -> Result<()> {
        self.offsets.push(self.records.position());
        self.records.put(&[], row)
    }

    /// Flushes the spilled rows to the file. Must be called before any row is read.
    pub(crate) fn end(&mut self) -> Result<()> {
        self.records.flush()
    }

    pub(crate) fn len_of(&self, number: usize) -> u64 {
        let start = self.offsets.get(number).copied().unwrap_or(u64::MAX);
        self.end_of(number).saturating_sub(start)
    }

    fn end_of(&self, number: usize) -> u64 {
        let next = self.offsets.get(number.saturating_add(1));
        next.copied().unwrap_or_else(|| self.records.position())
    }

    pub(crate) fn read(&self, number: usize, take: impl FnOnce(PipelineRow<'_>)) -> Result<()> {
        let Some(start) = self.offsets.get(number) else { return Ok(()) };
        let mut reader = RecordReader::new(*start..self.end_of(number));
        if reader.load(self.records.file(), usize::MAX)? {
            take(reader.row());
        }
        Ok(())
    }
}
