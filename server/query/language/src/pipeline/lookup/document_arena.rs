//! An arena that stores documents contiguously in large chunks.

use quire_bson::RawDoc;

/// Size of the first chunk. Chunks double up to `CHUNK_BYTES_MAX`; a larger document gets its own.
const CHUNK_BYTES_MIN: usize = 4 << 10;
const CHUNK_BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
pub(super) struct DocumentArena {
    chunks: Vec<Vec<u8>>,
    starts: Vec<DocumentStart>,
}

#[derive(Clone, Copy)]
struct DocumentStart {
    chunk: usize,
    at: usize,
}

impl DocumentArena {
    pub(super) fn push(&mut self, document: RawDoc<'_>) {
        let bytes = document.as_bytes();
        let (held, length) =
            self.chunks.last().map_or((0, 0), |chunk| (chunk.capacity(), chunk.len()));
        if held.saturating_sub(length) < bytes.len() {
            let next = held.saturating_mul(2).clamp(CHUNK_BYTES_MIN, CHUNK_BYTES_MAX);
            self.chunks.push(Vec::with_capacity(next.max(bytes.len())));
        }
        let chunk = self.chunks.len().saturating_sub(1);
        if let Some(last) = self.chunks.last_mut() {
            self.starts.push(DocumentStart { chunk, at: last.len() });
            last.extend_from_slice(bytes);
        }
    }

    /// Returns the document with the given insertion index.
    pub(super) fn get(&self, number: usize) -> Option<RawDoc<'_>> {
        let DocumentStart { chunk, at } = *self.starts.get(number)?;
        let bytes = self.chunks.get(chunk)?.get(at..)?;
        let length = u32::from_le_bytes(*bytes.first_chunk()?);
        Some(RawDoc::from_validated(bytes.get(..length as usize)?))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = RawDoc<'_>> {
        (0..self.starts.len()).filter_map(|number| self.get(number))
    }
}

#[cfg(test)]
mod tests {
    use super::{CHUNK_BYTES_MAX, DocumentArena};
    use quire_bson::{DocBuf, doc};

    #[test]
    fn documents_of_all_sizes_round_trip() {
        let lengths = [0, 10, 5000, 3, CHUNK_BYTES_MAX + 1, 7].into_iter().cycle().take(60);
        let documents: Vec<DocBuf> =
            lengths.map(|length| DocBuf::from(&doc! { "pad": "x".repeat(length) })).collect();
        let mut packed = DocumentArena::default();
        documents.iter().for_each(|document| packed.push(document.as_raw()));
        assert!(packed.iter().eq(documents.iter().map(DocBuf::as_raw)));
        assert!(packed.get(documents.len()).is_none());
    }
}
