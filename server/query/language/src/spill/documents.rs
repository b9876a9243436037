//! A spill file of documents that are read back sequentially.

use super::records::{RecordReader, RecordWriter};
use super::{SpillFile, SpillStore};
use crate::document::row::{Flow, PipelineRow};
use quire_bson::RawDoc;
use quire_errors::Result;

const READ_BYTES: usize = 64 << 10;

pub struct DocumentSpill(RecordWriter);

impl DocumentSpill {
    pub fn new(store: &dyn SpillStore) -> Result<DocumentSpill> {
        store.create().map(RecordWriter::new).map(DocumentSpill)
    }

    pub fn put(&mut self, doc: RawDoc<'_>) -> Result<()> {
        self.0.put(&[], doc.into())
    }

    pub fn bytes(&self) -> u64 {
        self.0.position()
    }

    pub fn finish(self) -> Result<SpilledDocuments> {
        let end = self.0.position();
        Ok(SpilledDocuments { file: self.0.finish()?, reader: RecordReader::new(0..end) })
    }
}

/// Reads documents from a spill file. While idle it holds only its offset in memory.
pub struct SpilledDocuments {
    file: Box<dyn SpillFile>,
    reader: RecordReader,
}

impl SpilledDocuments {
    /// Passes the next documents to `output` until it asks to stop. Returns [`Flow::More`] if the
    /// end of the file was reached.
    pub fn produce(
        &mut self,
        output: &mut dyn FnMut(PipelineRow<'_>) -> Result<Flow>,
    ) -> Result<Flow> {
        while self.reader.load(self.file.as_ref(), READ_BYTES)? {
            let flow = output(self.reader.row())?;
            self.reader.advance();
            self.reader.release_consumed(self.file.as_mut());
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        Ok(Flow::More)
    }

    pub fn on_idle(&mut self) {
        self.reader.rest();
    }
}
