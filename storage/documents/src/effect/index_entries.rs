//! The index entries that one step of an index build logs.

use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};

/// Entries of a secondary index, in their logged encoding: each key and then its types, as `bytes`.
/// Any order is valid, but the storage engine inserts ascending keys several times faster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexEntryBatch {
    /// The index fields to mark as multikey; see [`crate::IndexKeys::multikey`].
    pub multikey: u32,
    encoded: Vec<u8>,
}

impl IndexEntryBatch {
    /// Adds an entry. The arguments are those fields of a [`crate::IndexEntry`].
    pub fn push(&mut self, key: &[u8], types: &[u8]) {
        BinaryWriter::append(&mut self.encoded, |out| {
            out.bytes(key);
            out.bytes(types);
        });
    }

    pub(super) fn encoded_bytes(&self) -> usize {
        self.encoded.len()
    }

    /// Calls `visit` with each entry's key and types.
    pub fn for_each(&self, mut visit: impl FnMut(&[u8], &[u8])) -> Result<(), MalformedRecord> {
        let mut input = BinaryReader::new(&self.encoded);
        while input.end().is_err() {
            visit(input.bytes()?, input.bytes()?);
        }
        Ok(())
    }

    pub(super) fn write(&self, out: &mut BinaryWriter) {
        out.u32(self.multikey);
        out.bytes(&self.encoded);
    }

    pub(super) fn read(input: &mut BinaryReader<'_>) -> Result<IndexEntryBatch, MalformedRecord> {
        let batch = IndexEntryBatch { multikey: input.u32()?, encoded: input.bytes()?.to_vec() };
        batch.for_each(|_, _| {})?;
        Ok(batch)
    }
}
