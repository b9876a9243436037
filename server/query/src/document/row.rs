//! What flows between the stages of a pipeline: documents, and what is known of each besides its fields.

use quire_bson::{DocBuilder, RawDoc, ScratchBuffer};
use quire_errors::{Code, CommandError, Result};
use smallvec::SmallVec;

/// A document on its way through a pipeline, there for one call only.
#[derive(Clone, Copy, Debug)]
pub struct PipelineRow<'a> {
    pub doc: RawDoc<'a>,
    /// What `{$meta: …}` gives, by the names it has there. Mostly there is nothing, which costs nothing.
    pub meta: RawDoc<'a>,
}

impl<'a> From<RawDoc<'a>> for PipelineRow<'a> {
    fn from(doc: RawDoc<'a>) -> PipelineRow<'a> {
        PipelineRow { doc, meta: RawDoc::EMPTY }
    }
}

impl<'a> PipelineRow<'a> {
    /// What became of the document. It is known of it what was known before.
    #[must_use]
    pub(crate) fn with(self, doc: RawDoc<'a>) -> PipelineRow<'a> {
        PipelineRow { doc, ..self }
    }

    /// The same, of which more is known, in place of what had these names. `known` is where it is put.
    pub(crate) fn telling<'s>(
        self,
        names: &[&str],
        known: &'s mut ScratchBuffer,
        append: impl FnOnce(&mut DocBuilder),
    ) -> PipelineRow<'s>
    where
        'a: 's,
    {
        let meta = known.make(|known| {
            for other in self.meta.iter().filter(|other| !names.contains(&other.key())) {
                known.append_element(other);
            }
            append(known);
        });
        PipelineRow { doc: self.doc, meta }
    }

    /// The bytes by which it is kept, in memory or in a file: the document, and behind it what is known
    /// of it, if anything is.
    pub(crate) fn parts(self) -> [&'a [u8]; 2] {
        [self.doc.as_bytes(), if self.meta.is_empty() { &[] } else { self.meta.as_bytes() }]
    }

    pub(crate) fn append_parts(self, out: &mut Vec<u8>) {
        self.parts().iter().for_each(|part| out.extend_from_slice(part));
    }

    /// The row that was kept by these bytes.
    #[inline]
    pub(crate) fn of_parts(bytes: &'a [u8]) -> PipelineRow<'a> {
        let length = bytes.first_chunk().map_or(0, |length| u32::from_le_bytes(*length) as usize);
        let (doc, meta) = bytes.split_at_checked(length).unwrap_or((bytes, &[]));
        PipelineRow { doc: RawDoc::from_validated(doc), meta: RawDoc::from_validated(meta) }
    }
}

/// What whoever takes documents says after each of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// The next one, please.
    More,
    /// Enough for now. This document was taken, and the next one follows when the pipeline goes on.
    Full,
    /// The same, but nobody has to ask for more: a stage has to read something else before it goes on.
    Pause,
    /// No further document would be looked at.
    End,
}

/// The largest intermediate document. It exceeds the 100 MiB that `$facet`, `$lookup` and `$group` may gather.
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

/// Rows that are no longer take no memory elsewhere.
const SHORT_BYTES: usize = 24;

/// A row that is kept for longer than a call. One of which only a short field was kept takes no memory elsewhere.
#[derive(Debug, Default)]
pub(crate) struct KeptRow {
    bytes: SmallVec<[u8; SHORT_BYTES]>,
}

impl From<PipelineRow<'_>> for KeptRow {
    fn from(row: PipelineRow<'_>) -> KeptRow {
        let [doc, meta] = row.parts();
        if meta.is_empty() {
            return KeptRow { bytes: SmallVec::from_slice(doc) };
        }
        let mut bytes = SmallVec::with_capacity(doc.len().saturating_add(meta.len()));
        bytes.extend_from_slice(doc);
        bytes.extend_from_slice(meta);
        KeptRow { bytes }
    }
}

impl KeptRow {
    pub(crate) fn as_row(&self) -> PipelineRow<'_> {
        PipelineRow::of_parts(&self.bytes)
    }

    /// Becomes another one in the same memory.
    pub(crate) fn replace(&mut self, row: PipelineRow<'_>) {
        self.bytes.clear();
        row.parts().iter().for_each(|part| self.bytes.extend_from_slice(part));
    }

    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }
}

#[cfg(test)]
mod tests {
    use super::{KeptRow, PipelineRow};
    use quire_bson::{DocBuf, RawDoc, doc};

    #[test]
    fn a_row_is_kept_with_what_is_known_of_it() {
        let (doc, meta) = (DocBuf::from(&doc! { "a": 1 }), DocBuf::from(&doc! { "score": 0.5 }));
        let mut kept = KeptRow::from(PipelineRow::from(RawDoc::EMPTY));
        for meta in [RawDoc::EMPTY, meta.as_raw(), RawDoc::EMPTY] {
            kept.replace(PipelineRow { doc: doc.as_raw(), meta });
            let row = kept.as_row();
            assert_eq!((row.doc, row.meta), (doc.as_raw(), meta));
            assert_eq!(
                kept.len() == doc.as_bytes().len(),
                meta.is_empty(),
                "nothing takes nothing"
            );
        }
    }
}
