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
    ArrayBuilder, DocBuf, DocBuilder, RawValue, call_checkpoint_hook, call_long_step_hook,
};
use std::convert::Infallible;

/// The key of a longer string takes milliseconds, in which the collator may write nothing.
const LONG_TEXT_BYTES: usize = 128 << 10;

/// The growth of a key between two checkpoints.
const CHECKPOINT_BYTES: usize = 4 << 10;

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

/// Receives a sort key, which can be twenty times as large as its string. The collator can be interrupted
/// only here.
struct KeyText(String);

impl CollationKeySink for KeyText {
    type Error = Infallible;
    type State = ();
    type Output = ();

    fn write(&mut self, (): &mut (), bytes: &[u8]) -> Result<(), Infallible> {
        let checkpoints_before = self.0.len() / CHECKPOINT_BYTES;
        self.0.extend(bytes.iter().copied().map(char::from));
        if self.0.len() / CHECKPOINT_BYTES > checkpoints_before {
            call_checkpoint_hook();
        }
        Ok(())
    }

    fn finish(&mut self, (): ()) -> Result<(), Infallible> {
        call_checkpoint_hook();
        Ok(())
    }
}

impl Collation {
    /// Returns the collation key of a string.
    pub fn text_key(&self, text: &str) -> String {
        if text.len() > LONG_TEXT_BYTES {
            call_long_step_hook();
        }

        let mut key = KeyText(String::with_capacity(text.len().saturating_mul(2)));
        let Ok(()) = self.collator.write_sort_key_to(&stream_safe(text), &mut key);
        key.0
    }

    /// Returns the value with every string replaced by its collation key.
    pub fn key<'a>(&self, value: RawValue<'a>) -> CollatedValue<'a> {
        self.key_at_depth(value, 0)
    }

    /// Documents and arrays beyond the depth limit are returned unchanged.
    fn key_at_depth<'a>(&self, value: RawValue<'a>, depth: usize) -> CollatedValue<'a> {
        match value {
            RawValue::String(text) | RawValue::Symbol(text) => {
                CollatedValue::Text(self.text_key(text))
            }
            RawValue::Document(doc) if depth <= DEPTH_MAX => {
                call_checkpoint_hook();
                let mut out = DocBuilder::new();
                for element in doc {
                    let key = self.key_at_depth(element.value(), depth + 1);
                    out.append(element.key(), key.value());
                }
                CollatedValue::Document(out.finish())
            }
            RawValue::Array(items) if depth <= DEPTH_MAX => {
                call_checkpoint_hook();
                let mut out = ArrayBuilder::detached();
                for item in items {
                    out.push(self.key_at_depth(item.value(), depth + 1).value());
                }
                CollatedValue::Array(out.finish())
            }
            other => CollatedValue::Same(other),
        }
    }
}

#[cfg(test)]
mod tests;
