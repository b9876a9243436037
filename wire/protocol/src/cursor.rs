//! A bounds-checked reader over a wire message, which validates each incoming document.
//!
//! Returns offsets rather than slices, so that a request can own the bytes it refers to.

use crate::header::i32_at;
use quire_bson::{DocumentLimits, validate};
use quire_errors::{Code, CommandError, Result};
use std::ops::Range;

const DOCUMENT_BYTES_MIN: usize = 5;

pub(crate) struct MessageCursor<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> MessageCursor<'a> {
    /// Starts reading at offset `at`. Offsets are relative to the start of `bytes`.
    pub(crate) fn new(bytes: &'a [u8], at: usize) -> MessageCursor<'a> {
        MessageCursor { bytes, at }
    }

    pub(crate) fn at_end(&self) -> bool {
        self.at >= self.bytes.len()
    }

    fn rest(&self) -> &'a [u8] {
        self.bytes.get(self.at..).unwrap_or_default()
    }

    pub(crate) fn byte(&mut self) -> Result<u8> {
        let &byte = self.rest().first().ok_or_else(|| self.overrun(1))?;
        self.at += 1;
        Ok(byte)
    }

    pub(crate) fn int32(&mut self) -> Result<i32> {
        let number = i32_at(self.bytes, self.at).ok_or_else(|| self.overrun(4))?;
        self.at += 4;
        Ok(number)
    }

    /// Reads a NUL-terminated UTF-8 string and returns its range, excluding the NUL.
    pub(crate) fn cstring(&mut self) -> Result<Range<usize>> {
        let rest = self.rest();
        let len = rest.iter().position(|&b| b == 0).ok_or_else(|| self.overrun(rest.len() + 1))?;
        let text = rest.get(..len).unwrap_or_default();
        if std::str::from_utf8(text).is_err() {
            return Err(CommandError::new(
                Code::InvalidBSON,
                "Invalid UTF-8 in a namespace or document sequence name",
            ));
        }
        let range = self.at..self.at + len;
        self.at += len + 1;
        Ok(range)
    }

    /// Advances by `len` bytes and returns a cursor limited to them.
    pub(crate) fn part(&mut self, len: usize) -> Result<MessageCursor<'a>> {
        let end = self.at.checked_add(len).filter(|&end| end <= self.bytes.len());
        let end = end.ok_or_else(|| self.overrun(len))?;
        let part = MessageCursor { bytes: self.bytes.get(..end).unwrap_or_default(), at: self.at };
        self.at = end;
        Ok(part)
    }

    pub(crate) fn at(&self) -> usize {
        self.at
    }

    /// Validates the next document and returns its range.
    pub(crate) fn document(&mut self) -> Result<Range<usize>> {
        let len = usize::try_from(i32_at(self.bytes, self.at).ok_or_else(|| self.overrun(4))?)
            .ok()
            .filter(|&len| len >= DOCUMENT_BYTES_MIN)
            .ok_or_else(|| invalid("document length is less than 5 bytes"))?;
        if len > self.rest().len() {
            return Err(invalid("document extends past the end of its section"));
        }
        let bytes = self.rest().get(..len).unwrap_or_default();
        validate(bytes, DocumentLimits::default()).map_err(|invalid| {
            CommandError::new(Code::from_number(invalid.code()), invalid.to_string())
        })?;
        let range = self.at..self.at + len;
        self.at += len;
        Ok(range)
    }

    fn overrun(&self, wanted: usize) -> CommandError {
        CommandError::new(
            Code::Overflow,
            format!(
                "Truncated message: it ends at offset {}, but {wanted} bytes are needed at offset \
                 {}",
                self.bytes.len(),
                self.at
            ),
        )
    }
}

fn invalid(what: &str) -> CommandError {
    CommandError::new(Code::InvalidBSON, format!("Invalid BSON: {what}"))
}
