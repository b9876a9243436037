//! Zero-copy views over validated BSON bytes.
//!
//! A [`RawDoc`] wraps bytes that [`crate::validate`] accepted or that this process wrote. On other
//! input, iteration stops at the first malformed element instead of panicking.
//!
//! Text is validated with SIMD instructions, because the standard library is many times slower for text that is not ASCII.

use crate::field_name::FieldName;
use crate::hooks::{call_checkpoint_hook, elements_to_decode};
use crate::layout::{i32_at, is_framed, key_at, memchr_nul, value_length};
use bson::oid::ObjectId;
use bson::{Bson, Decimal128, Document};
use simdutf8::basic::from_utf8;

/// The number of elements that a lookup passes between checkpoints. Callers treat a lookup as one step, and
/// can repeat it for each of thousands of paths in a request.
const SHORT_SCAN_ELEMENTS: usize = 256;

/// A borrowed, encoded document or array, including its length prefix and terminator.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct RawDoc<'a> {
    bytes: &'a [u8],
}

const EMPTY: &[u8] = &[5, 0, 0, 0, 0];

impl<'a> RawDoc<'a> {
    pub const EMPTY: RawDoc<'static> = RawDoc { bytes: EMPTY };

    /// Wraps bytes that are known to be one well-formed document. Checks only the framing, and
    /// returns an empty document if it is broken.
    #[inline]
    pub fn from_validated(bytes: &'a [u8]) -> RawDoc<'a> {
        if is_framed(bytes) { RawDoc { bytes } } else { RawDoc::EMPTY }
    }

    pub fn as_bytes(self) -> &'a [u8] {
        self.bytes
    }

    pub fn is_empty(self) -> bool {
        self.bytes.len() <= 5
    }

    #[inline]
    pub fn iter(self) -> Elements<'a> {
        Elements { rest: self.bytes.get(4..self.bytes.len().saturating_sub(1)).unwrap_or(&[]) }
    }

    /// Like [`RawDoc::iter`], but calls the checkpoint hook before each element of a large document.
    #[inline]
    pub fn iter_interruptibly(self) -> impl Iterator<Item = RawElement<'a>> {
        /// So few elements are quickly compared or encoded, even if they are decimals.
        const SMALL_BYTES_MAX: usize = 4 << 10;

        let is_large = self.bytes.len() > SMALL_BYTES_MAX;
        self.iter().inspect(move |_| {
            if is_large {
                call_checkpoint_hook();
            }
        })
    }

    /// Returns the value of the first element named `key`.
    #[inline]
    pub fn get(self, key: &str) -> Option<RawValue<'a>> {
        self.find(key).map(|e| e.value())
    }

    /// Returns the first element named `key`. A long search calls the checkpoint hook.
    pub fn find(self, key: &str) -> Option<RawElement<'a>> {
        let name = FieldName::new(key);
        let mut elements = self.iter();
        loop {
            for _ in 0..SHORT_SCAN_ELEMENTS {
                let element = elements.step()?;
                if name.matches(element) {
                    return Some(element);
                }
            }
            call_checkpoint_hook();
        }
    }

    /// Returns the element at zero-based position `n`, ignoring keys. A long search calls the checkpoint hook.
    pub fn nth(self, n: usize) -> Option<RawElement<'a>> {
        let mut elements = self.iter();
        for _ in 0..n / SHORT_SCAN_ELEMENTS {
            elements.nth(SHORT_SCAN_ELEMENTS - 1)?;
            call_checkpoint_hook();
        }
        elements.nth(n % SHORT_SCAN_ELEMENTS)
    }

    /// Counts the elements in linear time.
    pub fn count(self) -> usize {
        self.iter().count()
    }

    /// Decodes into an owned document. Not for hot paths.
    pub fn to_document(self) -> Document {
        elements_to_decode(self).map(|e| (e.key().to_owned(), e.value().to_bson())).collect()
    }
}

impl std::fmt::Debug for RawDoc<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.to_document())
    }
}

impl<'a> IntoIterator for RawDoc<'a> {
    type Item = RawElement<'a>;
    type IntoIter = Elements<'a>;
    fn into_iter(self) -> Elements<'a> {
        self.iter()
    }
}

/// A BSON element: its key and its undecoded value. Equality is bytewise.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct RawElement<'a> {
    tag: u8,
    key_word: u64,
    key: &'a [u8],
    value: &'a [u8],
}

impl<'a> RawElement<'a> {
    /// Splits the first element off `bytes`, returning it and the rest. Checks only its length.
    pub fn split_first(bytes: &'a [u8]) -> Option<(RawElement<'a>, &'a [u8])> {
        let mut elements = Elements::over(bytes);
        let first = elements.step()?;
        Some((first, elements.rest()))
    }

    /// Returns the key, which validation guarantees to be UTF-8.
    pub fn key(self) -> &'a str {
        from_utf8(self.key).unwrap_or_default()
    }

    /// Returns the key's bytes, avoiding the UTF-8 check.
    #[inline]
    pub fn key_bytes(self) -> &'a [u8] {
        self.key
    }

    /// Returns the key's zero-padded 8-byte prefix, cached during parsing.
    #[inline]
    pub fn key_word(self) -> u64 {
        self.key_word
    }

    #[inline]
    pub fn tag(self) -> u8 {
        self.tag
    }

    #[inline]
    pub fn value_bytes(self) -> &'a [u8] {
        self.value
    }

    /// Decodes the value. Text is validated again, which takes linear time.
    #[inline]
    pub fn value(self) -> RawValue<'a> {
        RawValue::decode(self.tag, self.value)
    }
}

#[derive(Clone, Debug)]
pub struct Elements<'a> {
    rest: &'a [u8],
}

impl<'a> Elements<'a> {
    /// Iterates over encoded elements that have no length prefix or terminator.
    pub(crate) fn over(bytes: &'a [u8]) -> Elements<'a> {
        Elements { rest: bytes }
    }

    /// Returns the encoded elements between this iterator and a later one over the same document.
    #[inline]
    pub fn until(&self, later: &Elements<'_>) -> &'a [u8] {
        let length = self.rest.len().saturating_sub(later.rest.len());
        self.rest.get(..length).unwrap_or_default()
    }

    /// Returns the byte size of the remaining elements, which identifies the iterator's position
    /// without borrowing the document.
    pub fn bytes_left(&self) -> usize {
        self.rest.len()
    }

    /// Moves the iterator, in constant time, to a position that [`Elements::bytes_left`] returned
    /// earlier for the same document.
    #[must_use]
    pub fn resumed_at(self, bytes_left: usize) -> Elements<'a> {
        Elements { rest: self.rest.split_at(self.rest.len().saturating_sub(bytes_left)).1 }
    }

    /// Returns the encoded elements not yet visited.
    pub(crate) fn rest(&self) -> &'a [u8] {
        self.rest
    }
}

impl<'a> Iterator for Elements<'a> {
    type Item = RawElement<'a>;

    #[inline]
    fn next(&mut self) -> Option<RawElement<'a>> {
        self.step()
    }
}

impl<'a> Elements<'a> {
    // Inlined, because a call per element would double the cost of iterating a document.
    #[inline(always)]
    fn step(&mut self) -> Option<RawElement<'a>> {
        let (&tag, after_tag) = self.rest.split_first()?;
        let (key_len, key_word) = key_at(after_tag)?;
        let (key, after_key) = after_tag.split_at_checked(key_len)?;
        let (_, body) = after_key.split_first()?;
        let value_len = value_length(tag, body)?;
        let Some((value, rest)) = body.split_at_checked(value_len) else {
            self.rest = &[];
            return None;
        };
        self.rest = rest;
        Some(RawElement { tag, key_word, key, value })
    }
}

#[derive(Clone, Copy, Debug)]
pub enum RawValue<'a> {
    Double(f64),
    String(&'a str),
    Document(RawDoc<'a>),
    Array(RawDoc<'a>),
    Binary { subtype: u8, bytes: &'a [u8] },
    Undefined,
    ObjectId(ObjectId),
    Boolean(bool),
    DateTime(i64),
    Null,
    Regex { pattern: &'a str, options: &'a str },
    DbPointer { namespace: &'a str, id: ObjectId },
    Code(&'a str),
    Symbol(&'a str),
    CodeWithScope { code: &'a str, scope: RawDoc<'a> },
    Int32(i32),
    Timestamp { time: u32, increment: u32 },
    Int64(i64),
    Decimal128([u8; 16]),
    MinKey,
    MaxKey,
}

impl<'a> RawValue<'a> {
    /// Decodes a value of type `tag`. Malformed input gives null.
    ///
    /// Common types are constructed directly in the return slot, not via an `Option`: copying the
    /// 40-byte value right after a partial write causes a store-forwarding stall.
    pub fn decode(tag: u8, bytes: &'a [u8]) -> RawValue<'a> {
        use RawValue::*;
        let eight = bytes.first_chunk::<8>();
        match tag {
            0x01 => eight.map_or(Null, |word| Double(f64::from_le_bytes(*word))),
            0x02 => text(bytes).map_or(Null, String),
            0x03 => Document(RawDoc::from_validated(bytes)),
            0x04 => Array(RawDoc::from_validated(bytes)),
            0x07 => object_id(bytes).map_or(Null, ObjectId),
            0x08 => bytes.first().map_or(Null, |flag| Boolean(*flag != 0)),
            0x09 => eight.map_or(Null, |word| DateTime(i64::from_le_bytes(*word))),
            0x0A => Null,
            0x10 => i32_at(bytes, 0).map_or(Null, Int32),
            0x12 => eight.map_or(Null, |word| Int64(i64::from_le_bytes(*word))),
            _ => decode_rare(tag, bytes).unwrap_or(Null),
        }
    }

    /// Borrows a decoded scalar. Returns `None` for documents, arrays, code with scope, and
    /// DBPointers, whose fields the `bson` crate keeps private.
    pub fn from_scalar(value: &'a Bson) -> Option<RawValue<'a>> {
        Some(match value {
            Bson::Double(x) => RawValue::Double(*x),
            Bson::String(text) => RawValue::String(text),
            Bson::Binary(binary) => {
                RawValue::Binary { subtype: binary.subtype.into(), bytes: &binary.bytes }
            }
            Bson::ObjectId(id) => RawValue::ObjectId(*id),
            Bson::Boolean(flag) => RawValue::Boolean(*flag),
            Bson::DateTime(when) => RawValue::DateTime(when.timestamp_millis()),
            Bson::RegularExpression(regex) => {
                RawValue::Regex { pattern: regex.pattern.as_str(), options: regex.options.as_str() }
            }
            Bson::JavaScriptCode(code) => RawValue::Code(code),
            Bson::Symbol(text) => RawValue::Symbol(text),
            Bson::Int32(n) => RawValue::Int32(*n),
            Bson::Int64(n) => RawValue::Int64(*n),
            Bson::Timestamp(ts) => RawValue::Timestamp { time: ts.time, increment: ts.increment },
            Bson::Decimal128(decimal) => RawValue::Decimal128(decimal.bytes()),
            Bson::Null => RawValue::Null,
            Bson::Undefined => RawValue::Undefined,
            Bson::MinKey => RawValue::MinKey,
            Bson::MaxKey => RawValue::MaxKey,
            Bson::Document(_)
            | Bson::Array(_)
            | Bson::JavaScriptCodeWithScope(_)
            | Bson::DbPointer(_) => return None,
        })
    }

    pub fn tag(self) -> u8 {
        match self {
            RawValue::Double(_) => 0x01,
            RawValue::String(_) => 0x02,
            RawValue::Document(_) => 0x03,
            RawValue::Array(_) => 0x04,
            RawValue::Binary { .. } => 0x05,
            RawValue::Undefined => 0x06,
            RawValue::ObjectId(_) => 0x07,
            RawValue::Boolean(_) => 0x08,
            RawValue::DateTime(_) => 0x09,
            RawValue::Null => 0x0A,
            RawValue::Regex { .. } => 0x0B,
            RawValue::DbPointer { .. } => 0x0C,
            RawValue::Code(_) => 0x0D,
            RawValue::Symbol(_) => 0x0E,
            RawValue::CodeWithScope { .. } => 0x0F,
            RawValue::Int32(_) => 0x10,
            RawValue::Timestamp { .. } => 0x11,
            RawValue::Int64(_) => 0x12,
            RawValue::Decimal128(_) => 0x13,
            RawValue::MinKey => 0xFF,
            RawValue::MaxKey => 0x7F,
        }
    }

    /// Returns MongoDB's name for the type, as used by `$type` and in error messages.
    pub fn type_name(self) -> &'static str {
        match self {
            RawValue::Double(_) => "double",
            RawValue::String(_) => "string",
            RawValue::Document(_) => "object",
            RawValue::Array(_) => "array",
            RawValue::Binary { .. } => "binData",
            RawValue::Undefined => "undefined",
            RawValue::ObjectId(_) => "objectId",
            RawValue::Boolean(_) => "bool",
            RawValue::DateTime(_) => "date",
            RawValue::Null => "null",
            RawValue::Regex { .. } => "regex",
            RawValue::DbPointer { .. } => "dbPointer",
            RawValue::Code(_) => "javascript",
            RawValue::Symbol(_) => "symbol",
            RawValue::CodeWithScope { .. } => "javascriptWithScope",
            RawValue::Int32(_) => "int",
            RawValue::Timestamp { .. } => "timestamp",
            RawValue::Int64(_) => "long",
            RawValue::Decimal128(_) => "decimal",
            RawValue::MinKey => "minKey",
            RawValue::MaxKey => "maxKey",
        }
    }

    pub fn as_document(self) -> Option<RawDoc<'a>> {
        if let RawValue::Document(doc) = self { Some(doc) } else { None }
    }

    pub fn as_array(self) -> Option<RawDoc<'a>> {
        if let RawValue::Array(doc) = self { Some(doc) } else { None }
    }

    pub fn as_str(self) -> Option<&'a str> {
        if let RawValue::String(text) = self { Some(text) } else { None }
    }

    pub fn as_bool(self) -> Option<bool> {
        if let RawValue::Boolean(flag) = self { Some(flag) } else { None }
    }

    pub fn is_number(self) -> bool {
        matches!(
            self,
            RawValue::Double(_) | RawValue::Int32(_) | RawValue::Int64(_) | RawValue::Decimal128(_)
        )
    }

    /// Decodes into an owned value.
    pub fn to_bson(self) -> Bson {
        match self {
            RawValue::Double(x) => Bson::Double(x),
            RawValue::String(text) => Bson::String(text.to_owned()),
            RawValue::Document(doc) => Bson::Document(doc.to_document()),
            RawValue::Array(doc) => {
                Bson::Array(elements_to_decode(doc).map(|e| e.value().to_bson()).collect())
            }
            RawValue::Binary { subtype, bytes } => {
                Bson::Binary(bson::Binary { subtype: subtype.into(), bytes: bytes.to_vec() })
            }
            RawValue::Undefined => Bson::Undefined,
            RawValue::ObjectId(id) => Bson::ObjectId(id),
            RawValue::Boolean(flag) => Bson::Boolean(flag),
            RawValue::DateTime(millis) => Bson::DateTime(bson::DateTime::from_millis(millis)),
            RawValue::Null => Bson::Null,
            RawValue::Regex { pattern, options } => regex(pattern, options),
            RawValue::DbPointer { .. } => self.decode_through_crate(),
            RawValue::Code(code) => Bson::JavaScriptCode(code.to_owned()),
            RawValue::Symbol(text) => Bson::Symbol(text.to_owned()),
            RawValue::CodeWithScope { code, scope } => {
                Bson::JavaScriptCodeWithScope(bson::JavaScriptCodeWithScope {
                    code: code.to_owned(),
                    scope: scope.to_document(),
                })
            }
            RawValue::Int32(n) => Bson::Int32(n),
            RawValue::Timestamp { time, increment } => {
                Bson::Timestamp(bson::Timestamp { time, increment })
            }
            RawValue::Int64(n) => Bson::Int64(n),
            RawValue::Decimal128(bytes) => Bson::Decimal128(Decimal128::from_bytes(bytes)),
            RawValue::MinKey => Bson::MinKey,
            RawValue::MaxKey => Bson::MaxKey,
        }
    }

    /// Decodes a value with the `bson` crate. This is the only way to build a DBPointer, whose
    /// fields that crate keeps private.
    fn decode_through_crate(self) -> Bson {
        let mut builder = crate::DocBuilder::new();
        builder.append("", self);
        let buf = builder.finish();
        Document::from_reader(buf.as_bytes())
            .ok()
            .and_then(|mut d| d.remove(""))
            .unwrap_or(Bson::Null)
    }
}

/// Builds an owned regex. The conversion cannot fail, since BSON regex strings contain no NUL.
fn regex(pattern: &str, options: &str) -> Bson {
    match (pattern.try_into(), options.try_into()) {
        (Ok(pattern), Ok(options)) => Bson::RegularExpression(bson::Regex { pattern, options }),
        _ => Bson::Null,
    }
}

fn decode_rare(tag: u8, bytes: &[u8]) -> Option<RawValue<'_>> {
    Some(match tag {
        0x05 => RawValue::Binary { subtype: *bytes.get(4)?, bytes: bytes.get(5..)? },
        0x06 => RawValue::Undefined,
        0x0B => {
            let split = memchr_nul(bytes)?;
            let options = bytes.get(split + 1..bytes.len().checked_sub(1)?)?;
            RawValue::Regex {
                pattern: from_utf8(bytes.get(..split)?).ok()?,
                options: from_utf8(options).ok()?,
            }
        }
        0x0C => {
            let split = bytes.len().checked_sub(12)?;
            RawValue::DbPointer {
                namespace: text(bytes.get(..split)?)?,
                id: object_id(bytes.get(split..)?)?,
            }
        }
        0x0D => RawValue::Code(text(bytes)?),
        0x0E => RawValue::Symbol(text(bytes)?),
        0x0F => {
            let code_len = usize::try_from(i32_at(bytes, 4)?).ok()?;
            let split = code_len.checked_add(8)?;
            RawValue::CodeWithScope {
                code: text(bytes.get(4..split)?)?,
                scope: RawDoc::from_validated(bytes.get(split..)?),
            }
        }
        0x11 => {
            let word = u64::from_le_bytes(*bytes.first_chunk()?);
            RawValue::Timestamp { time: (word >> 32) as u32, increment: word as u32 }
        }
        0x13 => RawValue::Decimal128(bytes.get(..16)?.try_into().ok()?),
        0x7F => RawValue::MaxKey,
        0xFF => RawValue::MinKey,
        _ => return None,
    })
}

/// Decodes a BSON string, stripping its length prefix and terminator.
#[inline]
fn text(bytes: &[u8]) -> Option<&str> {
    from_utf8(bytes.get(4..bytes.len().checked_sub(1)?)?).ok()
}

fn object_id(bytes: &[u8]) -> Option<ObjectId> {
    Some(ObjectId::from_bytes(bytes.get(..12)?.try_into().ok()?))
}
