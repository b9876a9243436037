//! Documents in the order in which they came, put into a file for whoever will read them later.

use super::records::{RecordReader, RecordWriter};
use super::{SpillFile, SpillStore};
use crate::document::row::{Flow, PipelineRow};
use quire_bson::RawDoc;
use quire_errors::Result;

/// What is read at once.
const READ_BYTES: usize = 64 << 10;

/// Documents on their way into a file.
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

/// Documents in a file. Between two readers it has nothing in memory but its place.
pub struct SpilledDocuments {
    file: Box<dyn SpillFile>,
    reader: RecordReader,
}

impl SpilledDocuments {
    /// Gives the documents that follow, until the output has enough; [`Flow::More`] when there are no
    /// more.
    pub fn give(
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

    /// Nobody reads for a while.
    pub fn rest(&mut self) {
        self.reader.rest();
    }
}
