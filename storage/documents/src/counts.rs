//! Per-collection document counts and data sizes.
//!
//! They are written in the same batch as the rows, so they are exact in every snapshot.

use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};

const FORMAT: u8 = 1;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CollectionCounts {
    pub documents: u64,
    /// The total size of the documents, reported as `size` by `collStats`.
    pub bytes: u64,
}

impl CollectionCounts {
    pub(crate) fn add(&mut self, doc_bytes: usize) {
        self.documents = self.documents.saturating_add(1);
        self.bytes = self.bytes.saturating_add(doc_bytes as u64);
    }

    /// Removes a document from the counts. Returns `None` on underflow.
    pub(crate) fn subtract(&mut self, doc_bytes: usize) -> Option<()> {
        self.documents = self.documents.checked_sub(1)?;
        self.bytes = self.bytes.checked_sub(doc_bytes as u64)?;
        Some(())
    }

    pub(crate) fn write(self, out: &mut BinaryWriter) {
        out.u8(FORMAT);
        out.u64(self.documents);
        out.u64(self.bytes);
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<CollectionCounts, MalformedRecord> {
        let mut input = BinaryReader::new(bytes);
        let format = input.u8()?;
        if format != FORMAT {
            return Err(MalformedRecord::Format(format));
        }
        let counts = CollectionCounts { documents: input.u64()?, bytes: input.u64()? };
        input.end()?;
        Ok(counts)
    }
}
