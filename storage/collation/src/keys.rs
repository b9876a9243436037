//! Collation sort keys, used for index entries, sorting and grouping.
//!
//! Each byte of an ICU sort key is stored as the character with that code point. The key is
//! therefore an ordinary string, and code that compares, encodes or bounds values needs no
//! knowledge of collations.

use crate::Collation;
use crate::collation::stream_safe;
use icu_collator::CollationKeySink;
use quire_bson::validate::DEPTH_MAX;
use quire_bson::{
    ArrayBuilder, DocBuf, DocBuilder, RawValue, call_decode_hook, call_long_step_hook,
};
use std::convert::Infallible;

/// Reading this much text, or writing this much of a key, takes milliseconds.
const LONG_STEP_BYTES: usize = 128 << 10;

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

/// Counts the bytes that the computation of one value's key reads and writes, and lets the server
/// interrupt it at intervals.
#[derive(Default)]
struct KeyProgress {
    unchecked_bytes: usize,
}

impl KeyProgress {
    fn advance(&mut self, bytes: usize) {
        self.unchecked_bytes += bytes;
        if self.unchecked_bytes >= LONG_STEP_BYTES {
            self.unchecked_bytes = 0;
            call_long_step_hook();
        }
    }
}

/// Receives a sort key, which can be twenty times as large as its string. The collator can be interrupted
/// only here.
struct KeyText<'a> {
    text: String,
    progress: &'a mut KeyProgress,
}

impl CollationKeySink for KeyText<'_> {
    type Error = Infallible;
    type State = ();
    type Output = ();

    fn write(&mut self, (): &mut (), bytes: &[u8]) -> Result<(), Infallible> {
        self.text.extend(bytes.iter().copied().map(char::from));
        self.progress.advance(bytes.len());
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
        self.text(text, &mut KeyProgress::default())
    }

    /// Returns the value with every string replaced by its collation key.
    pub fn key<'a>(&self, value: RawValue<'a>) -> CollatedValue<'a> {
        self.value(value, 0, &mut KeyProgress::default())
    }

    /// Documents and arrays beyond the depth limit are returned unchanged.
    fn value<'a>(
        &self,
        value: RawValue<'a>,
        depth: usize,
        progress: &mut KeyProgress,
    ) -> CollatedValue<'a> {
        match value {
            RawValue::String(text) | RawValue::Symbol(text) => {
                CollatedValue::Text(self.text(text, progress))
            }
            RawValue::Document(doc) if depth <= DEPTH_MAX => {
                let mut out = DocBuilder::new();
                for element in doc {
                    let key = self.value(element.value(), depth + 1, progress);
                    out.append(element.key(), key.value());
                }
                CollatedValue::Document(out.finish())
            }
            RawValue::Array(items) if depth <= DEPTH_MAX => {
                let mut out = ArrayBuilder::detached();
                for item in items {
                    out.push(self.value(item.value(), depth + 1, progress).value());
                }
                CollatedValue::Array(out.finish())
            }
            other => CollatedValue::Same(other),
        }
    }

    fn text(&self, text: &str, progress: &mut KeyProgress) -> String {
        progress.advance(text.len());
        let mut key =
            KeyText { text: String::with_capacity(text.len().saturating_mul(2)), progress };
        let Ok(()) = self.collator.write_sort_key_to(&stream_safe(text), &mut key);
        key.text
    }
}

#[cfg(test)]
mod tests;
