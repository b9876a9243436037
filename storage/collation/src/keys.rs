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
use std::cmp::Ordering;

/// The key of a longer string takes milliseconds, in which the collator may write nothing.
pub(crate) const LONG_TEXT_BYTES: usize = 128 << 10;

/// The growth of a key between two checkpoints.
const CHECKPOINT_BYTES: usize = 4 << 10;

/// Ends the weights of the base letters in a key.
const LEVEL_SEPARATOR: u8 = 1;

/// Precedes the text itself in the key of a [truncated text](crate::long_runs). It sorts before every byte of a key.
const TIEBREAKER_SEPARATOR: u8 = 0;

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

/// A collation key has exceeded the caller's limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyTooLarge;

/// Receives a sort key, which can be twenty times as large as its string. The collator can be interrupted
/// only here.
struct KeyText {
    key: String,
    bytes_max: usize,
    /// In a long text, the collator can read much between two writes, so each write is a checkpoint.
    is_text_long: bool,
}

impl KeyText {
    fn new(text: &str, bytes_max: usize) -> KeyText {
        let key = String::with_capacity(text.len().saturating_mul(2).min(bytes_max));
        KeyText { key, bytes_max, is_text_long: text.len() > LONG_TEXT_BYTES }
    }
}

impl CollationKeySink for KeyText {
    type Error = KeyTooLarge;
    type State = ();
    type Output = ();

    fn write(&mut self, (): &mut (), bytes: &[u8]) -> Result<(), KeyTooLarge> {
        for chunk in bytes.chunks(CHECKPOINT_BYTES) {
            let checkpoints_before = self.key.len() / CHECKPOINT_BYTES;
            self.key.extend(chunk.iter().copied().map(char::from));
            if self.key.len() > self.bytes_max {
                return Err(KeyTooLarge);
            }

            if self.is_text_long || self.key.len() / CHECKPOINT_BYTES > checkpoints_before {
                call_checkpoint_hook();
            }
        }
        Ok(())
    }

    fn finish(&mut self, (): ()) -> Result<(), KeyTooLarge> {
        call_checkpoint_hook();
        Ok(())
    }
}

impl Collation {
    /// Returns the collation key of a string.
    pub fn text_key(&self, text: &str) -> String {
        without_limit(|bytes_left| self.text_key_within(text, bytes_left))
    }

    /// Returns the value with every string replaced by its collation key.
    pub fn key<'a>(&self, value: RawValue<'a>) -> CollatedValue<'a> {
        without_limit(|bytes_left| self.key_within(value, bytes_left))
    }

    /// Like [`Collation::key`], for callers that cannot be aborted. Subtracts the size of the strings' keys from
    /// `bytes_left`, and fails as soon as they exceed it.
    pub fn key_within<'a>(
        &self,
        value: RawValue<'a>,
        bytes_left: &mut usize,
    ) -> Result<CollatedValue<'a>, KeyTooLarge> {
        self.key_at_depth(value, 0, bytes_left)
    }

    /// Compares two strings by their keys. Computes only as much of the longer string's key as is needed.
    pub(crate) fn compare_keys(&self, a: &str, b: &str) -> Ordering {
        if a.len() > b.len() {
            return self.compare_keys(b, a).reverse();
        }

        let a_key = self.text_key(a);
        let mut b_prefix = KeyText::new(b, a_key.len());
        // If the key exceeds the limit, its prefix is longer than `a_key` and decides the order.
        let (Ok(()) | Err(KeyTooLarge)) = self.write_key(b, &mut b_prefix);
        a_key.cmp(&b_prefix.key)
    }

    fn text_key_within(&self, text: &str, bytes_left: &mut usize) -> Result<String, KeyTooLarge> {
        let mut sink = KeyText::new(text, *bytes_left);
        self.write_key(text, &mut sink)?;

        *bytes_left -= sink.key.len();
        Ok(sink.key)
    }

    fn write_key(&self, text: &str, sink: &mut KeyText) -> Result<(), KeyTooLarge> {
        if sink.is_text_long {
            call_long_step_hook();
        }

        let safe_text = stream_safe(text);
        let shortened = self.shorten_runs(&safe_text);
        self.collator.write_sort_key_to(&shortened.remaining, sink)?;

        if shortened.is_truncated {
            sink.write(&mut (), &[TIEBREAKER_SEPARATOR])?;
            sink.write(&mut (), text.as_bytes())?;
        }
        Ok(())
    }

    /// Returns whether a stream-safe text has a primary weight. Reads only up to the first one.
    pub(crate) fn has_base_letter(&self, text: &str) -> bool {
        let mut first_write = KeyText::new(text, 0);
        let (Ok(()) | Err(KeyTooLarge)) = self.collator.write_sort_key_to(text, &mut first_write);
        first_write.key.bytes().next().is_some_and(|byte| byte != LEVEL_SEPARATOR)
    }

    /// Documents and arrays beyond the depth limit are returned unchanged.
    fn key_at_depth<'a>(
        &self,
        value: RawValue<'a>,
        depth: usize,
        bytes_left: &mut usize,
    ) -> Result<CollatedValue<'a>, KeyTooLarge> {
        Ok(match value {
            RawValue::String(text) | RawValue::Symbol(text) => {
                CollatedValue::Text(self.text_key_within(text, bytes_left)?)
            }
            RawValue::Document(doc) if depth <= DEPTH_MAX => {
                call_checkpoint_hook();
                let mut out = DocBuilder::new();
                for element in doc {
                    let key = self.key_at_depth(element.value(), depth + 1, bytes_left)?;
                    out.append(element.key(), key.value());
                }
                CollatedValue::Document(out.finish())
            }
            RawValue::Array(items) if depth <= DEPTH_MAX => {
                call_checkpoint_hook();
                let mut out = ArrayBuilder::detached();
                for item in items {
                    out.push(self.key_at_depth(item.value(), depth + 1, bytes_left)?.value());
                }
                CollatedValue::Array(out.finish())
            }
            other => CollatedValue::Same(other),
        })
    }
}

fn without_limit<T>(compute: impl FnOnce(&mut usize) -> Result<T, KeyTooLarge>) -> T {
    let mut bytes_left = usize::MAX;
    compute(&mut bytes_left).unwrap_or_else(|_| unreachable!("a key exceeds the address space"))
}

#[cfg(test)]
mod tests;
