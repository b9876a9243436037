//! A FIFO queue of rows in a spill file, which can be read while it is being written.

use super::SpillStore;
use super::records::{RecordReader, RecordWriter};
use crate::document::row::{OwnedPipelineRow, PipelineRow};
use quire_errors::Result;

const READ_BYTES: usize = 64 << 10;

pub(crate) struct SpilledQueue {
    records: RecordWriter,
    reader: RecordReader,
}

impl SpilledQueue {
    pub(crate) fn new(store: &dyn SpillStore) -> Result<SpilledQueue> {
        let records = RecordWriter::new(store.create()?);
        Ok(SpilledQueue { records, reader: RecordReader::new(0..0) })
    }

    pub(crate) fn put(&mut self, row: PipelineRow<'_>) -> Result<()> {
        self.records.put(&[], row)
    }

    pub(crate) fn take(&mut self) -> Result<Option<OwnedPipelineRow>> {
        if !self.reader.load(self.records.file(), READ_BYTES)? {
            self.records.flush()?;
            self.reader.extend(self.records.position());
            if !self.reader.load(self.records.file(), READ_BYTES)? {
                return Ok(None);
            }
        }
        let row = OwnedPipelineRow::from(self.reader.row());
        self.reader.advance();
        self.reader.release_consumed(self.records.file_mut());
        Ok(Some(row))
    }

    pub(crate) fn on_idle(&mut self) {
        self.reader.rest();
    }
}
