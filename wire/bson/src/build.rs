//! BSON builders, and [`DocBuf`], the owned counterpart of [`RawDoc`].
//!
//! A builder writes directly into one `Vec<u8>` and patches lengths in afterwards, so each value is
//! copied once.

use crate::layout::{is_framed, memchr_nul};
use crate::raw::{Elements, RawDoc, RawElement, RawValue};
use bson::{Bson, Document};

/// Initial buffer capacity, which avoids reallocation for short documents.
const INITIAL_CAPACITY: usize = 64;

#[derive(Clone, PartialEq, Eq)]
pub struct DocBuf {
    bytes: Vec<u8>,
}

impl DocBuf {
    pub fn new() -> DocBuf {
        DocBuf { bytes: RawDoc::EMPTY.as_bytes().to_vec() }
    }

    /// Wraps bytes that are known to be one well-formed document. Like [`RawDoc::from_validated`],
    /// checks only the framing and returns an empty document if it is broken.
    pub fn from_validated(bytes: Vec<u8>) -> DocBuf {
        if is_framed(&bytes) { DocBuf { bytes } } else { DocBuf::new() }
    }

    /// Encodes a single value as a document with one unnamed field.
    pub fn of_value(value: &Bson) -> DocBuf {
        let mut builder = DocBuilder::new();
        builder.append_bson("", value);
        builder.finish()
    }

    pub fn as_raw(&self) -> RawDoc<'_> {
        RawDoc::from_validated(&self.bytes)
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// Resizes the allocation to the document's size. It is reallocated even if it has that size, because
    /// that moves it to the current memory account.
    pub fn reallocate_exactly(&mut self) {
        self.bytes.reserve_exact(1);
        self.bytes.shrink_to_fit();
    }

    /// Replaces the contents with a copy of `doc`, reusing the allocation.
    pub fn copy_from(&mut self, doc: RawDoc<'_>) {
        self.bytes.clear();
        self.bytes.extend_from_slice(doc.as_bytes());
    }
}

impl Default for DocBuf {
    fn default() -> DocBuf {
        DocBuf::new()
    }
}

impl std::fmt::Debug for DocBuf {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.as_raw().fmt(f)
    }
}

impl From<RawDoc<'_>> for DocBuf {
    fn from(doc: RawDoc<'_>) -> DocBuf {
        DocBuf { bytes: doc.as_bytes().to_vec() }
    }
}

impl From<&Document> for DocBuf {
    fn from(doc: &Document) -> DocBuf {
        let mut builder = DocBuilder::new();
        for (key, value) in doc {
            builder.append_bson(key, value);
        }
        builder.finish()
    }
}

/// Builds a BSON document. Nested documents and arrays are written in place through closures, so
/// they cannot be left unterminated.
pub struct DocBuilder {
    bytes: Vec<u8>,
    start: usize,
}

impl DocBuilder {
    pub fn new() -> DocBuilder {
        DocBuilder::in_buffer(Vec::with_capacity(INITIAL_CAPACITY))
    }

    /// Starts a document at the end of `bytes`. [`DocBuilder::finish_buffer`] returns the buffer.
    pub fn in_buffer(mut bytes: Vec<u8>) -> DocBuilder {
        let start = bytes.len();
        bytes.extend_from_slice(&[0; 4]);
        DocBuilder { bytes, start }
    }

    /// Returns the document's current size in bytes, including the terminator.
    pub fn len(&self) -> usize {
        self.bytes.len() - self.start + 1
    }

    /// Returns the size of the whole buffer, including enclosing documents.
    pub fn buffer_len(&self) -> usize {
        self.bytes.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 5
    }

    /// Returns the elements appended so far.
    pub fn elements(&self) -> Elements<'_> {
        Elements::over(self.bytes.get(self.start.saturating_add(4)..).unwrap_or_default())
    }

    /// Writes an element's type tag and name. The name is truncated at a NUL, so it cannot corrupt
    /// the document.
    fn header(&mut self, tag: u8, key: &str) {
        self.bytes.push(tag);
        write_cstring(&mut self.bytes, key.as_bytes());
    }

    /// Copies an element verbatim.
    pub fn append_element(&mut self, element: RawElement<'_>) -> &mut Self {
        self.bytes.push(element.tag());
        self.bytes.extend_from_slice(element.key_bytes());
        self.bytes.push(0);
        self.bytes.extend_from_slice(element.value_bytes());
        self
    }

    /// Copies the iterator's remaining elements verbatim.
    pub fn append_rest(&mut self, elements: &Elements<'_>) {
        self.append_elements(elements.rest());
    }

    /// Copies the elements between two iterator positions in the same document.
    #[inline]
    pub fn append_between(&mut self, from: &Elements<'_>, to: &Elements<'_>) {
        let elements = from.until(to);
        if !elements.is_empty() {
            self.append_elements(elements);
        }
    }

    pub(crate) fn append_elements(&mut self, elements: &[u8]) {
        self.bytes.extend_from_slice(elements);
    }

    /// Appends an already encoded value of type `tag`.
    pub fn append_raw(&mut self, key: &[u8], tag: u8, value: &[u8]) -> &mut Self {
        self.bytes.push(tag);
        write_cstring(&mut self.bytes, key);
        self.bytes.extend_from_slice(value);
        self
    }

    pub fn append(&mut self, key: &str, value: RawValue<'_>) -> &mut Self {
        self.header(value.tag(), key);
        write_value(&mut self.bytes, value);
        self
    }

    pub fn append_bson(&mut self, key: &str, value: &Bson) -> &mut Self {
        match value {
            Bson::Document(doc) => self.append_with(key, |b| {
                for (key, value) in doc {
                    b.append_bson(key, value);
                }
            }),
            Bson::Array(items) => self.append_array(key, |b| {
                for item in items {
                    b.push_bson(item);
                }
            }),
            _ => {
                self.header(value.element_type() as u8, key);
                write_scalar(&mut self.bytes, value);
                self
            }
        }
    }

    pub fn append_doc(&mut self, key: &str, doc: RawDoc<'_>) -> &mut Self {
        self.append(key, RawValue::Document(doc))
    }

    pub fn append_str(&mut self, key: &str, value: &str) -> &mut Self {
        self.append(key, RawValue::String(value))
    }

    pub fn append_i32(&mut self, key: &str, value: i32) -> &mut Self {
        self.append(key, RawValue::Int32(value))
    }

    pub fn append_i64(&mut self, key: &str, value: i64) -> &mut Self {
        self.append(key, RawValue::Int64(value))
    }

    pub fn append_f64(&mut self, key: &str, value: f64) -> &mut Self {
        self.append(key, RawValue::Double(value))
    }

    pub fn append_bool(&mut self, key: &str, value: bool) -> &mut Self {
        self.append(key, RawValue::Boolean(value))
    }

    pub fn append_with(&mut self, key: &str, fill: impl FnOnce(&mut DocBuilder)) -> &mut Self {
        self.nested(0x03, key, fill)
    }

    pub fn append_array(&mut self, key: &str, fill: impl FnOnce(&mut ArrayBuilder)) -> &mut Self {
        self.nested(0x04, key, |inner| {
            let bytes = std::mem::take(&mut inner.bytes);
            let parent = DocBuilder { bytes, start: inner.start };
            let mut array = ArrayBuilder { inner: parent, next: 0 };
            fill(&mut array);
            *inner = array.inner;
        })
    }

    /// Starts a nested document, which [`DocBuilder::close`] ends.
    pub fn open(mut self, key: &str) -> (DocBuilder, ParentDocument) {
        self.header(0x03, key);
        (DocBuilder::in_buffer(self.bytes), ParentDocument { start: self.start })
    }

    /// Starts a nested array, which [`ArrayBuilder::close`] ends.
    pub fn open_array(mut self, key: &str) -> (ArrayBuilder, ParentDocument) {
        self.header(0x04, key);
        (
            ArrayBuilder { inner: DocBuilder::in_buffer(self.bytes), next: 0 },
            ParentDocument { start: self.start },
        )
    }

    /// Ends a nested document and returns the builder of its parent.
    pub fn close(self, parent: ParentDocument) -> DocBuilder {
        DocBuilder { bytes: self.finish_buffer(), start: parent.start }
    }

    pub(crate) fn nested(
        &mut self,
        tag: u8,
        key: &str,
        fill: impl FnOnce(&mut DocBuilder),
    ) -> &mut Self {
        self.header(tag, key);
        let mut inner = DocBuilder::in_buffer(std::mem::take(&mut self.bytes));
        fill(&mut inner);
        self.bytes = inner.finish_buffer();
        self
    }

    /// Ends the document and returns the whole buffer.
    pub fn finish_buffer(mut self) -> Vec<u8> {
        self.bytes.push(0);
        let len = i32::try_from(self.bytes.len() - self.start).unwrap_or(i32::MAX);
        self.bytes[self.start..self.start + 4].copy_from_slice(&len.to_le_bytes());
        self.bytes
    }

    /// Ends the document. Valid only for a builder created by [`DocBuilder::new`].
    pub fn finish(self) -> DocBuf {
        DocBuf { bytes: self.finish_buffer() }
    }
}

/// The buffer offset of a parent document, saved while a nested document is written across several
/// calls.
#[derive(Debug)]
#[must_use]
pub struct ParentDocument {
    start: usize,
}

impl Default for DocBuilder {
    fn default() -> DocBuilder {
        DocBuilder::new()
    }
}

/// Builds a BSON array, generating the index keys.
pub struct ArrayBuilder {
    inner: DocBuilder,
    next: u32,
}

impl ArrayBuilder {
    /// Starts a standalone array, to be embedded later with [`DocBuilder::append_raw`].
    pub fn detached() -> ArrayBuilder {
        ArrayBuilder { inner: DocBuilder::new(), next: 0 }
    }

    pub fn finish(self) -> DocBuf {
        self.inner.finish()
    }

    /// Ends a nested array and returns the builder of its parent.
    pub fn close(self, parent: ParentDocument) -> DocBuilder {
        self.inner.close(parent)
    }

    pub fn reserve(&mut self, bytes: usize) {
        self.inner.bytes.reserve(bytes);
    }

    pub fn count(&self) -> usize {
        usize::try_from(self.next).unwrap_or(usize::MAX)
    }

    pub fn elements(&self) -> Elements<'_> {
        self.inner.elements()
    }

    pub fn len(&self) -> usize {
        self.inner.len()
    }

    pub fn is_empty(&self) -> bool {
        self.next == 0
    }

    fn key(&mut self) -> PositionKey {
        let key = PositionKey::of(self.next);
        self.next = self.next.saturating_add(1);
        key
    }

    pub fn push(&mut self, value: RawValue<'_>) -> &mut Self {
        let key = self.key();
        self.inner.append(&key, value);
        self
    }

    pub fn push_bson(&mut self, value: &Bson) -> &mut Self {
        let key = self.key();
        self.inner.append_bson(&key, value);
        self
    }

    pub fn push_doc(&mut self, doc: RawDoc<'_>) -> &mut Self {
        self.push(RawValue::Document(doc))
    }

    /// Appends an already encoded value of type `tag`.
    pub fn push_raw(&mut self, tag: u8, value: &[u8]) -> &mut Self {
        let key = self.key();
        self.inner.append_raw(key.as_bytes(), tag, value);
        self
    }

    pub fn push_array(&mut self, fill: impl FnOnce(&mut ArrayBuilder)) -> &mut Self {
        let key = self.key();
        self.inner.append_array(&key, fill);
        self
    }

    pub fn push_with(&mut self, fill: impl FnOnce(&mut DocBuilder)) -> &mut Self {
        let key = self.key();
        self.inner.append_with(&key, fill);
        self
    }
}

/// An array index formatted as a field name, without allocating.
struct PositionKey {
    digits: [u8; 10],
    start: usize,
}

impl PositionKey {
    fn of(position: u32) -> PositionKey {
        let (mut digits, mut start, mut left) = ([b'0'; 10], 10, position);
        for digit in digits.iter_mut().rev() {
            *digit = b'0' + (left % 10) as u8;
            left /= 10;
            start -= 1;
            if left == 0 {
                break;
            }
        }
        PositionKey { digits, start }
    }
}

impl std::ops::Deref for PositionKey {
    type Target = str;
    fn deref(&self) -> &str {
        let digits = self.digits.get(self.start..).unwrap_or_default();
        std::str::from_utf8(digits).unwrap_or_default()
    }
}

fn write_text(out: &mut Vec<u8>, text: &str) {
    let len = i32::try_from(text.len() + 1).unwrap_or(i32::MAX);
    out.extend_from_slice(&len.to_le_bytes());
    out.extend_from_slice(text.as_bytes());
    out.push(0);
}

/// Writes a NUL-terminated field name or regex pattern. Truncates at an embedded NUL, so that the
/// document stays well-formed.
fn write_cstring(out: &mut Vec<u8>, text: &[u8]) {
    let end = memchr_nul(text).unwrap_or(text.len());
    out.extend_from_slice(text.get(..end).unwrap_or_default());
    out.push(0);
}

fn write_value(out: &mut Vec<u8>, value: RawValue<'_>) {
    match value {
        RawValue::Double(x) => out.extend_from_slice(&x.to_le_bytes()),
        RawValue::String(text) | RawValue::Code(text) | RawValue::Symbol(text) => {
            write_text(out, text);
        }
        RawValue::Document(doc) | RawValue::Array(doc) => out.extend_from_slice(doc.as_bytes()),
        RawValue::Binary { subtype, bytes } => {
            let len = i32::try_from(bytes.len()).unwrap_or(i32::MAX);
            out.extend_from_slice(&len.to_le_bytes());
            out.push(subtype);
            out.extend_from_slice(bytes);
        }
        RawValue::Undefined | RawValue::Null | RawValue::MinKey | RawValue::MaxKey => {}
        RawValue::ObjectId(id) => out.extend_from_slice(&id.bytes()),
        RawValue::Boolean(flag) => out.push(u8::from(flag)),
        RawValue::DateTime(n) | RawValue::Int64(n) => out.extend_from_slice(&n.to_le_bytes()),
        RawValue::Regex { pattern, options } => {
            write_cstring(out, pattern.as_bytes());
            write_cstring(out, options.as_bytes());
        }
        RawValue::DbPointer { namespace, id } => {
            write_text(out, namespace);
            out.extend_from_slice(&id.bytes());
        }
        RawValue::CodeWithScope { code, scope } => {
            let len = 4 + 4 + code.len() + 1 + scope.as_bytes().len();
            out.extend_from_slice(&i32::try_from(len).unwrap_or(i32::MAX).to_le_bytes());
            write_text(out, code);
            out.extend_from_slice(scope.as_bytes());
        }
        RawValue::Int32(n) => out.extend_from_slice(&n.to_le_bytes()),
        RawValue::Timestamp { time, increment } => {
            out.extend_from_slice(&increment.to_le_bytes());
            out.extend_from_slice(&time.to_le_bytes());
        }
        RawValue::Decimal128(bytes) => out.extend_from_slice(&bytes),
    }
}

/// Writes any value other than a document or an array.
fn write_scalar(out: &mut Vec<u8>, value: &Bson) {
    if let Some(raw) = RawValue::from_scalar(value) {
        return write_value(out, raw);
    }
    if let Bson::JavaScriptCodeWithScope(code) = value {
        let scope = DocBuf::from(&code.scope);
        let raw = RawValue::CodeWithScope { code: &code.code, scope: scope.as_raw() };
        return write_value(out, raw);
    }
    write_through_crate(out, value);
}

/// Encodes a value using the `bson` crate's serialiser. This is needed for a DBPointer, whose
/// fields that crate keeps private.
fn write_through_crate(out: &mut Vec<u8>, value: &Bson) {
    let doc = bson::doc! { "": value.clone() };
    let mut bytes = Vec::new();
    if doc.to_writer(&mut bytes).is_ok() {
        // Strip the length, tag and empty key before the value, and the terminator after it.
        out.extend_from_slice(bytes.get(6..bytes.len() - 1).unwrap_or_default());
    }
}

#[cfg(test)]
mod tests;
