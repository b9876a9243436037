//! Pipeline rows: a document together with its metadata.

use quire_bson::{DocBuilder, RawDoc, ScratchBuffer};
use quire_errors::{Code, CommandError, Result};
use smallvec::SmallVec;

/// A row passed between pipeline stages, borrowed for one call.
#[derive(Clone, Copy, Debug)]
pub struct PipelineRow<'a> {
    pub doc: RawDoc<'a>,
    /// The values of `{$meta: …}`, by name. Usually empty.
    pub meta: RawDoc<'a>,
}

impl<'a> From<RawDoc<'a>> for PipelineRow<'a> {
    fn from(doc: RawDoc<'a>) -> PipelineRow<'a> {
        PipelineRow { doc, meta: RawDoc::EMPTY }
    }
}

impl<'a> PipelineRow<'a> {
    #[must_use]
    pub(crate) fn with(self, doc: RawDoc<'a>) -> PipelineRow<'a> {
        PipelineRow { doc, ..self }
    }

    pub(crate) fn with_metadata<'s>(
        self,
        names: &[&str],
        scratch: &'s mut ScratchBuffer,
        append: impl FnOnce(&mut DocBuilder),
    ) -> PipelineRow<'s>
    where
        'a: 's,
    {
        let meta = scratch.make(|scratch| {
            for other in self.meta.iter().filter(|other| !names.contains(&other.key())) {
                scratch.append_element(other);
            }
            append(scratch);
        });
        PipelineRow { doc: self.doc, meta }
    }

    /// Returns the row's serialised form: the document, followed by the metadata if there is any.
    pub(crate) fn parts(self) -> [&'a [u8]; 2] {
        [self.doc.as_bytes(), if self.meta.is_empty() { &[] } else { self.meta.as_bytes() }]
    }

    pub(crate) fn append_parts(self, out: &mut Vec<u8>) {
        self.parts().iter().for_each(|part| out.extend_from_slice(part));
    }

    /// Reconstructs a row from its serialised form.
    #[inline]
    pub(crate) fn of_parts(bytes: &'a [u8]) -> PipelineRow<'a> {
        let length = bytes.first_chunk().map_or(0, |length| u32::from_le_bytes(*length) as usize);
        let (doc, meta) = bytes.split_at_checked(length).unwrap_or((bytes, &[]));
        PipelineRow { doc: RawDoc::from_validated(doc), meta: RawDoc::from_validated(meta) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    More,
    /// The row was accepted and the batch is full. Send the next row when the pipeline resumes.
    Full,
    /// The row was accepted, but a stage must read another collection first. The pipeline then
    /// resumes within the same batch.
    Pause,
    /// No more rows are needed.
    End,
}

/// Maximum size of an intermediate document. It exceeds the 100 MiB that `$facet`, `$lookup` and
/// `$group` may accumulate.
const ROW_BYTES_MAX: usize = 128 << 20;

/// Rejects an intermediate document that has grown too large.
#[inline]
pub(crate) fn check_row_size(bytes: usize) -> Result<()> {
    if bytes <= ROW_BYTES_MAX {
        return Ok(());
    }
    Err(CommandError::new(
        Code::BSONObjectTooLarge,
        format!(
            "a computed document has {bytes} bytes, which exceeds the limit of {ROW_BYTES_MAX}"
        ),
    ))
}

/// Rows up to this size are stored inline.
const SHORT_BYTES: usize = 24;

/// An owned row, for stages that retain rows between calls. Very small rows need no allocation.
#[derive(Debug, Default)]
pub(crate) struct OwnedPipelineRow {
    bytes: SmallVec<u8, SHORT_BYTES>,
}

impl From<PipelineRow<'_>> for OwnedPipelineRow {
    fn from(row: PipelineRow<'_>) -> OwnedPipelineRow {
        let [doc, meta] = row.parts();
        if meta.is_empty() {
            return OwnedPipelineRow { bytes: SmallVec::from(doc) };
        }
        let mut bytes = SmallVec::with_capacity(doc.len().saturating_add(meta.len()));
        bytes.extend_from_slice_copy(doc);
        bytes.extend_from_slice_copy(meta);
        OwnedPipelineRow { bytes }
    }
}

impl OwnedPipelineRow {
    pub(crate) fn as_row(&self) -> PipelineRow<'_> {
        PipelineRow::of_parts(&self.bytes)
    }

    /// Overwrites the row, reusing its allocation.
    pub(crate) fn replace(&mut self, row: PipelineRow<'_>) {
        self.bytes.clear();
        row.parts().iter().for_each(|part| self.bytes.extend_from_slice_copy(part));
    }

    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }
}

#[cfg(test)]
mod tests {
    use super::{OwnedPipelineRow, PipelineRow};
    use quire_bson::{DocBuf, RawDoc, doc};

    #[test]
    fn owned_row_round_trips_metadata() {
        let (doc, meta) = (DocBuf::from(&doc! { "a": 1 }), DocBuf::from(&doc! { "score": 0.5 }));
        let mut kept = OwnedPipelineRow::from(PipelineRow::from(RawDoc::EMPTY));
        for meta in [RawDoc::EMPTY, meta.as_raw(), RawDoc::EMPTY] {
            kept.replace(PipelineRow { doc: doc.as_raw(), meta });
            let row = kept.as_row();
            assert_eq!((row.doc, row.meta), (doc.as_raw(), meta));
            assert_eq!(
                kept.len() == doc.as_bytes().len(),
                meta.is_empty(),
                "empty metadata takes no space"
            );
        }
    }
}
