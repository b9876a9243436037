//! Validation of untrusted BSON, and the limits on document size and nesting.
//!
//! Checks lengths, terminators, type tags, UTF-8, booleans, the inner length of binary subtype 2,
//! and depth. Array keys are not checked, since nothing reads them. Validated bytes can be read
//! with [`RawDoc`]. The validator uses an explicit stack and does not allocate.

use crate::RawValue;
use crate::layout::{i32_at, key_at};
use crate::raw::RawDoc;
use std::fmt;

/// Maximum nesting depth of any document in this process; the outermost document is level 0.
/// Recursive code may rely on this bound.
pub const DEPTH_MAX: usize = 200;

/// Maximum number of levels in a stored document, including the outermost. Lower than [`DEPTH_MAX`]
/// because replies and log entries add levels.
pub const STORED_LEVELS_MAX: usize = 180;

/// Maximum size of a user document.
pub const USER_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum size of any document: a user document plus its envelope.
pub const BYTES_MAX: usize = USER_BYTES_MAX + 16 * 1024;

/// Minimum bytes per nesting level, used to skip the depth check for short documents.
const LEVEL_BYTES_MIN: usize = 7;

/// The high bit of each byte, which is clear in ASCII.
const NON_ASCII_MASK: u64 = 0x8080_8080_8080_8080;

/// Size and depth limits for BSON validation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DocumentLimits {
    pub bytes_max: usize,
    /// Maximum levels below the outermost document, capped at [`DEPTH_MAX`].
    pub depth_max: usize,
}

impl Default for DocumentLimits {
    fn default() -> DocumentLimits {
        DocumentLimits { bytes_max: BYTES_MAX, depth_max: DEPTH_MAX }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidBson {
    pub reason: InvalidReason,
    /// The byte offset at which the error was detected.
    pub offset: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidReason {
    /// The length prefix is less than 5 or exceeds the size limit.
    Size {
        bytes: i32,
        bytes_max: usize,
    },
    /// A length prefix does not match the content.
    Length,
    /// A document, string or key lacks its NUL terminator.
    Unterminated,
    /// A value extends past the end of its document.
    Truncated,
    UnknownType(u8),
    Boolean(u8),
    Utf8,
    /// The inner length of a subtype 2 binary is not the outer length minus four.
    BinaryLength,
    Depth {
        depth_max: usize,
    },
}

impl InvalidBson {
    /// Returns MongoDB's error code.
    pub fn code(&self) -> i32 {
        match self.reason {
            InvalidReason::Depth { .. } => 15,
            InvalidReason::Size { .. } => 10334,
            _ => 22,
        }
    }
}

impl fmt::Display for InvalidBson {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.reason {
            InvalidReason::Depth { depth_max } => {
                return write!(f, "BSONObj exceeded maximum nested object depth: {depth_max}");
            }
            InvalidReason::Size { bytes, bytes_max } => {
                return write!(
                    f,
                    "BSONObj size: {bytes} (0x{bytes:X}) is invalid. Size must be between 0 and \
                     {bytes_max}({}MB)",
                    bytes_max / (1024 * 1024)
                );
            }
            InvalidReason::Length => f.write_str("incorrect BSON length")?,
            InvalidReason::Unterminated => f.write_str("Not null terminated string or document")?,
            InvalidReason::Truncated => f.write_str("BSON size is larger than buffer size")?,
            InvalidReason::UnknownType(tag) => write!(f, "Unrecognized BSON type {tag}")?,
            InvalidReason::Boolean(value) => write!(f, "Invalid boolean value {value}")?,
            InvalidReason::Utf8 => f.write_str("Invalid UTF-8 in a string or field name")?,
            InvalidReason::BinaryLength => {
                f.write_str("Incorrect length of binary data of subtype 2")?
            }
        }
        write!(f, " at offset {}", self.offset)
    }
}

impl std::error::Error for InvalidBson {}

/// Validates that `bytes` is exactly one document.
pub fn validate(bytes: &[u8], limits: DocumentLimits) -> Result<RawDoc<'_>, InvalidBson> {
    let (doc, rest) = validate_first(bytes, limits)?;
    if rest.is_empty() {
        Ok(doc)
    } else {
        Err(InvalidBson { reason: InvalidReason::Length, offset: 0 })
    }
}

/// Validates the document at the start of `bytes`, and returns it with the remaining bytes.
pub fn validate_first(
    bytes: &[u8],
    limits: DocumentLimits,
) -> Result<(RawDoc<'_>, &[u8]), InvalidBson> {
    let at_start = |reason| InvalidBson { reason, offset: 0 };
    let prefix = i32_at(bytes, 0).ok_or(at_start(InvalidReason::Truncated))?;
    let length = usize::try_from(prefix).ok().filter(|n| (5..=limits.bytes_max).contains(n));
    let length = length
        .ok_or(at_start(InvalidReason::Size { bytes: prefix, bytes_max: limits.bytes_max }))?;
    let (document, rest) =
        bytes.split_at_checked(length).ok_or(at_start(InvalidReason::Truncated))?;
    Validator { bytes: document, at: 4, end: 0 }.run(limits.depth_max.min(DEPTH_MAX))?;
    Ok((RawDoc::from_validated(document), rest))
}

/// Returns whether `doc` has more than `levels_max` levels, including itself. Empty documents and
/// arrays do not count as a level; a JavaScript scope does.
#[inline]
pub fn is_nested_deeper_than(doc: RawDoc<'_>, levels_max: usize) -> bool {
    doc.as_bytes().len() / LEVEL_BYTES_MIN >= levels_max && has_more_levels(doc, levels_max)
}

/// Returns whether `doc` nests deeper than `levels_max`, which also bounds the recursion.
fn has_more_levels(doc: RawDoc<'_>, levels_max: usize) -> bool {
    // Check each element's type before decoding it, because decoding a string would validate its
    // UTF-8 again.
    doc.iter().any(|element| {
        let inner = match element.tag() {
            0x03 | 0x04 => RawDoc::from_validated(element.value_bytes()),
            0x0F => match element.value() {
                RawValue::CodeWithScope { scope, .. } => scope,
                _ => return false,
            },
            _ => return false,
        };
        !inner.is_empty() && (levels_max <= 1 || is_nested_deeper_than(inner, levels_max - 1))
    })
}

/// Validator state: `at` is the offset of the next byte, `end` that of the innermost open
/// document's terminator.
struct Validator<'a> {
    bytes: &'a [u8],
    at: usize,
    end: usize,
}

impl Validator<'_> {
    fn run(&mut self, depth_max: usize) -> Result<(), InvalidBson> {
        // End offsets of the enclosing documents.
        let mut outer = [0usize; DEPTH_MAX];
        let mut depth = 0;
        self.open(0, self.bytes.len())?;
        loop {
            let Some(&tag) = self.bytes.get(self.at) else {
                return Err(self.error(InvalidReason::Unterminated));
            };
            if tag == 0 {
                if self.at != self.end {
                    return Err(self.error(InvalidReason::Length));
                }
                self.at += 1;
                if depth == 0 {
                    return Ok(());
                }
                depth -= 1;
                self.end = outer.get(depth).copied().unwrap_or_default();
                continue;
            }
            self.at += 1;
            self.cstring()?;
            if matches!(tag, 0x03 | 0x04 | 0x0F) {
                match outer.get_mut(depth) {
                    Some(slot) if depth < depth_max => *slot = self.end,
                    _ => return Err(self.error(InvalidReason::Depth { depth_max })),
                }
                depth += 1;
                self.enter(tag)?;
            } else {
                self.scalar(tag)?;
            }
        }
    }

    /// Enters the nested document, array or code scope at the current offset.
    fn enter(&mut self, tag: u8) -> Result<(), InvalidBson> {
        let start = self.at;
        let length = self.length(0)?;
        if tag != 0x0F {
            return self.open(start, length);
        }
        // Code with scope consists of a total length, a string and a document.
        self.at += 4;
        self.text()?;
        let scope_start = self.at;
        let scope_length = self.length(0)?;
        if scope_start - start + scope_length != length {
            return Err(self.error(InvalidReason::Length));
        }
        self.open(scope_start, scope_length)
    }

    /// Enters the document of `length` bytes at offset `start`.
    fn open(&mut self, start: usize, length: usize) -> Result<(), InvalidBson> {
        if length < 5 {
            return Err(self.error(InvalidReason::Length));
        }
        let end = start + length - 1;
        if self.bytes.get(end) != Some(&0) {
            return Err(self.error(InvalidReason::Unterminated));
        }
        self.at = start + 4;
        self.end = end;
        Ok(())
    }

    fn scalar(&mut self, tag: u8) -> Result<(), InvalidBson> {
        match tag {
            0x02 | 0x0D | 0x0E => self.text(),
            0x10 => self.skip(4),
            0x07 => self.skip(12),
            0x01 | 0x09 | 0x11 | 0x12 => self.skip(8),
            0x06 | 0x0A | 0x7F | 0xFF => Ok(()),
            0x08 => match self.bytes.get(self.at) {
                Some(0 | 1) => self.skip(1),
                Some(&value) => Err(self.error(InvalidReason::Boolean(value))),
                None => Err(self.error(InvalidReason::Truncated)),
            },
            0x13 => self.skip(16),
            0x05 => self.binary(),
            0x0B => self.cstring().and_then(|()| self.cstring()),
            0x0C => self.text().and_then(|()| self.skip(12)),
            _ => Err(self.error(InvalidReason::UnknownType(tag))),
        }
    }

    fn error(&self, reason: InvalidReason) -> InvalidBson {
        InvalidBson { reason, offset: self.at }
    }

    /// Skips `count` bytes, which must lie within the innermost document.
    fn skip(&mut self, count: usize) -> Result<(), InvalidBson> {
        if count > self.end.saturating_sub(self.at) {
            return Err(self.error(InvalidReason::Truncated));
        }
        self.at += count;
        Ok(())
    }

    /// Peeks at a length prefix, and checks that this length plus `extra` bytes fits in the
    /// innermost document.
    fn length(&self, extra: usize) -> Result<usize, InvalidBson> {
        let available = self.end.saturating_sub(self.at);
        i32_at(self.bytes, self.at)
            .and_then(|n| usize::try_from(n).ok())
            .filter(|n| n.checked_add(extra).is_some_and(|whole| whole <= available))
            .ok_or(self.error(InvalidReason::Truncated))
    }

    /// Validates a length-prefixed string.
    fn text(&mut self) -> Result<(), InvalidBson> {
        let length = self.length(4)?;
        let start = self.at + 4;
        let body = self.bytes.get(start..start + length);
        match body.and_then(|body| body.split_last()) {
            Some((0, text)) if is_utf8(text) => {
                self.at = start + length;
                Ok(())
            }
            Some((0, _)) => Err(self.error(InvalidReason::Utf8)),
            _ => Err(self.error(InvalidReason::Unterminated)),
        }
    }

    /// Validates a NUL-terminated string, which must end within the innermost document.
    fn cstring(&mut self) -> Result<(), InvalidBson> {
        let available = self.bytes.get(self.at..self.end).unwrap_or_default();
        let Some((length, first_eight)) = key_at(available) else {
            return Err(self.error(InvalidReason::Unterminated));
        };
        // Field names are usually ASCII, so skip UTF-8 validation for those. The first eight bytes
        // are checked at once, which covers most names.
        let is_ascii = first_eight & NON_ASCII_MASK == 0
            && available.get(8..length).is_none_or(<[u8]>::is_ascii);
        if !is_ascii && !available.get(..length).is_some_and(is_utf8) {
            return Err(self.error(InvalidReason::Utf8));
        }
        self.at += length + 1;
        Ok(())
    }

    fn binary(&mut self) -> Result<(), InvalidBson> {
        let length = self.length(5)?;
        if self.bytes.get(self.at + 4) == Some(&2) {
            let inner = i32_at(self.bytes, self.at + 5);
            let fits = inner.and_then(|n| usize::try_from(n).ok()).map(|n| n.checked_add(4));
            if length < 4 || fits != Some(Some(length)) {
                return Err(self.error(InvalidReason::BinaryLength));
            }
        }
        self.at += 5 + length;
        Ok(())
    }
}

fn is_utf8(text: &[u8]) -> bool {
    simdutf8::basic::from_utf8(text).is_ok()
}

#[cfg(test)]
mod tests;
