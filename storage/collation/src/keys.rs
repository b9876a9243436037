//! Collation sort keys, used for index entries, sorting and grouping.
//!
//! Each byte of an ICU sort key is stored as the character with that code point. The key is
//! therefore an ordinary string, and code that compares, encodes or bounds values needs no
//! knowledge of collations.

use crate::Collation;
use crate::collation::stream_safe;
use icu_collator::CollationKeySink;
use quire_bson::validate::DEPTH_MAX;
use quire_bson::{ArrayBuilder, DocBuf, DocBuilder, RawDoc, RawValue, call_decode_hook};
use std::convert::Infallible;

/// A value whose strings are replaced by collation keys.
#[derive(Clone, Debug)]
pub enum CollatedValue<'a> {
    Same(RawValue<'a>),
    Text(String),
    Document(DocBuf),
    Array(DocBuf),
}

impl CollatedValue<'_> {
    #[inline]
    pub fn value(&self) -> RawValue<'_> {
        match self {
            CollatedValue::Same(value) => *value,
            CollatedValue::Text(text) => RawValue::String(text),
            CollatedValue::Document(doc) => RawValue::Document(doc.as_raw()),
            CollatedValue::Array(items) => RawValue::Array(items.as_raw()),
        }
    }
}

/// Receives a sort key, which can be twenty times as large as its string.
struct KeyText(String);

impl CollationKeySink for KeyText {
    type Error = Infallible;
    type State = ();
    type Output = ();

    fn write(&mut self, (): &mut (), bytes: &[u8]) -> Result<(), Infallible> {
        let capacity = self.0.capacity();
        self.0.extend(bytes.iter().copied().map(char::from));
        if self.0.capacity() != capacity {
            call_decode_hook();
        }
        Ok(())
    }

    fn finish(&mut self, (): ()) -> Result<(), Infallible> {
        call_decode_hook();
        Ok(())
    }
}

impl Collation {
    /// Returns the collation key of a string.
    pub fn text_key(&self, text: &str) -> String {
        let mut key = KeyText(String::with_capacity(text.len().saturating_mul(2)));
        let Ok(()) = self.collator.write_sort_key_to(&stream_safe(text), &mut key);
        key.0
    }

    /// Returns the value with every string replaced by its collation key.
    pub fn key<'a>(&self, value: RawValue<'a>) -> CollatedValue<'a> {
        match value {
            RawValue::String(text) | RawValue::Symbol(text) => {
                CollatedValue::Text(self.text_key(text))
            }
            RawValue::Document(doc) => CollatedValue::Document(self.document(doc, 0)),
            RawValue::Array(items) => CollatedValue::Array(self.array(items, 0)),
            other => CollatedValue::Same(other),
        }
    }

    fn document(&self, doc: RawDoc<'_>, depth: usize) -> DocBuf {
        let mut out = DocBuilder::new();
        for element in doc {
            self.with_key(element.value(), depth, |value| {
                out.append(element.key(), value);
            });
        }
        out.finish()
    }

    fn array(&self, items: RawDoc<'_>, depth: usize) -> DocBuf {
        let mut out = ArrayBuilder::detached();
        for item in items {
            self.with_key(item.value(), depth, |value| {
                out.push(value);
            });
        }
        out.finish()
    }

    /// Passes the collation key of a nested value to a callback. Values beyond the depth limit are
    /// passed unchanged.
    fn with_key(&self, value: RawValue<'_>, depth: usize, consume: impl FnOnce(RawValue<'_>)) {
        match value {
            RawValue::String(text) | RawValue::Symbol(text) => {
                consume(RawValue::String(&self.text_key(text)));
            }
            RawValue::Document(doc) if depth < DEPTH_MAX => {
                consume(RawValue::Document(self.document(doc, depth + 1).as_raw()));
            }
            RawValue::Array(items) if depth < DEPTH_MAX => {
                consume(RawValue::Array(self.array(items, depth + 1).as_raw()));
            }
            other => consume(other),
        }
    }
}

#[cfg(test)]
mod tests;
