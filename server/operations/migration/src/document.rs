//! Helpers for reading, patching and quoting BSON documents.

use crate::error::{fatal, malformed};
use quire_bson::{Bson, DocBuf, DocBuilder, Document, RawDoc, RawValue, difference, shell_text};
use quire_documents::id_document;
use quire_errors::Result;

const EXCERPT_BYTES_MAX: usize = 500;

/// Room for the generic arguments of a command, so that appending them does not double its buffer.
const ARGUMENTS_BYTES: usize = 1 << 10;

/// Returns a builder that continues `command`. Frees the original, which can hold 16 MB of documents.
pub(crate) fn reopen(command: DocBuf) -> DocBuilder {
    let buffer = Vec::with_capacity(command.as_bytes().len() + ARGUMENTS_BYTES);
    let mut builder = DocBuilder::in_buffer(buffer);
    builder.append_rest(&command.as_raw().iter());
    builder
}

/// Returns the value of a document's `_id`, or an error if it has none.
pub(crate) fn id_of(doc: RawDoc<'_>) -> Result<RawValue<'_>> {
    doc.get("_id").ok_or_else(|| malformed("document without _id"))
}

/// Returns a new document that contains only the `_id` field of `doc`.
pub(crate) fn id_document_of(doc: RawDoc<'_>) -> Result<DocBuf> {
    id_document(doc).ok_or_else(|| malformed("document without _id"))
}

/// Iterates over the documents in an array field. A missing field counts as an empty array.
pub(crate) fn documents_in<'a>(
    doc: &'a Document,
    field: &str,
) -> impl Iterator<Item = &'a Document> + use<'a> {
    doc.get(field).and_then(Bson::as_array).into_iter().flatten().filter_map(Bson::as_document)
}

/// Applies a diff in the oplog's `$v: 2` update format, and returns the updated document.
pub(crate) fn apply_diff(doc: RawDoc<'_>, diff: RawDoc<'_>) -> Result<DocBuf> {
    difference::apply(doc, diff).map_err(|error| fatal(error.to_string()))
}

/// Formats a document in shell syntax, truncated so that it fits into an error message.
pub(crate) fn excerpt(doc: RawDoc<'_>) -> String {
    let mut text = shell_text(doc);
    text.truncate(text.floor_char_boundary(EXCERPT_BYTES_MAX));
    text
}
