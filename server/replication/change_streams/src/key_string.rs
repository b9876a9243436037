//! MongoDB's `KeyString` encoding, as used in resume tokens: bytes that sort in BSON order.
//!
//! Encodes any value, but decodes only the types at the start of a token. Decimals are encoded as
//! the nearest double, since they only identify an event and are never decoded.

use quire_bson::{Number, RawDoc, RawValue};

/// Type tags. Each field of a document starts with a tag shared by all comparable types (such as
/// all numbers), so fields sort by type, then name, then value.
mod tag {
    pub(crate) const MIN_KEY: u8 = 10;
    pub(crate) const UNDEFINED: u8 = 15;
    pub(crate) const NULL: u8 = 20;
    pub(crate) const NUMBER: u8 = 30;
    pub(crate) const NOT_A_NUMBER: u8 = 30;
    pub(crate) const BELOW_INTEGERS: u8 = 31;
    pub(crate) const NEGATIVE_OF_8_BYTES: u8 = 32;
    pub(crate) const NEGATIVE_FRACTION: u8 = 40;
    pub(crate) const ZERO: u8 = 41;
    pub(crate) const FRACTION: u8 = 42;
    pub(crate) const POSITIVE_OF_8_BYTES: u8 = 50;
    pub(crate) const ABOVE_INTEGERS: u8 = 51;
    pub(crate) const STRING: u8 = 60;
    pub(crate) const DOCUMENT: u8 = 70;
    pub(crate) const ARRAY: u8 = 80;
    pub(crate) const BINARY: u8 = 90;
    pub(crate) const OBJECT_ID: u8 = 100;
    pub(crate) const FALSE: u8 = 110;
    pub(crate) const TRUE: u8 = 111;
    pub(crate) const DATE: u8 = 120;
    pub(crate) const TIMESTAMP: u8 = 130;
    pub(crate) const REGEX: u8 = 140;
    pub(crate) const DB_POINTER: u8 = 150;
    pub(crate) const CODE: u8 = 160;
    pub(crate) const CODE_WITH_SCOPE: u8 = 170;
    pub(crate) const MAX_KEY: u8 = 240;
}

pub(crate) const END: u8 = 4;

const SIGN: u64 = 1 << 63;

/// 2^63, the smallest double that does not fit an `i64`.
const INTEGERS_END: f64 = 9_223_372_036_854_775_808.0;

/// Values below 2^-255 are scaled by 2^256, because the encoding has no bits for smaller exponents.
const SMALL: f64 = f64::from_bits((1023 - 255) << 52);
const RAISED: f64 = f64::from_bits((1023 + 256) << 52);

pub(crate) fn append(out: &mut Vec<u8>, value: RawValue<'_>) {
    match value {
        RawValue::MinKey | RawValue::MaxKey | RawValue::Undefined | RawValue::Null => {
            out.push(kind(value));
        }
        RawValue::Int32(n) => append_integer(out, i64::from(n)),
        RawValue::Int64(n) => append_integer(out, n),
        RawValue::Double(x) => append_double(out, x),
        RawValue::Decimal128(_) => {
            append_double(out, Number::from_raw(value).map_or(0.0, Number::to_f64));
        }
        RawValue::Boolean(flag) => out.push(if flag { tag::TRUE } else { tag::FALSE }),
        RawValue::String(text) | RawValue::Symbol(text) | RawValue::Code(text) => {
            out.push(kind(value));
            append_text(out, text);
        }
        RawValue::Document(doc) => {
            out.push(tag::DOCUMENT);
            append_fields(out, doc);
        }
        RawValue::Array(items) => {
            out.push(tag::ARRAY);
            items.iter().for_each(|item| append(out, item.value()));
            out.push(0);
        }
        RawValue::Binary { subtype, bytes } => append_binary(out, subtype, bytes),
        RawValue::ObjectId(id) => {
            out.push(tag::OBJECT_ID);
            out.extend_from_slice(&id.bytes());
        }
        RawValue::DateTime(millis) => {
            out.push(tag::DATE);
            out.extend_from_slice(&(millis.cast_unsigned() ^ SIGN).to_be_bytes());
        }
        RawValue::Timestamp { time, increment } => {
            out.push(tag::TIMESTAMP);
            out.extend_from_slice(&time.to_be_bytes());
            out.extend_from_slice(&increment.to_be_bytes());
        }
        RawValue::Regex { pattern, options } => {
            out.push(tag::REGEX);
            for part in [pattern, options] {
                out.extend_from_slice(part.as_bytes());
                out.push(0);
            }
        }
        RawValue::DbPointer { namespace, id } => {
            out.push(tag::DB_POINTER);
            out.extend_from_slice(&length(namespace.len()));
            out.extend_from_slice(namespace.as_bytes());
            out.extend_from_slice(&id.bytes());
        }
        RawValue::CodeWithScope { code, scope } => {
            out.push(tag::CODE_WITH_SCOPE);
            append_text(out, code);
            append_fields(out, scope);
        }
    }
}

/// Returns the `KeyString` tag of the value's type. Types that compare with each other, such as all
/// numbers, share one tag.
fn kind(value: RawValue<'_>) -> u8 {
    match value {
        RawValue::MinKey => tag::MIN_KEY,
        RawValue::Undefined => tag::UNDEFINED,
        RawValue::Null => tag::NULL,
        RawValue::Int32(_) | RawValue::Int64(_) | RawValue::Double(_) | RawValue::Decimal128(_) => {
            tag::NUMBER
        }
        RawValue::String(_) | RawValue::Symbol(_) => tag::STRING,
        RawValue::Document(_) => tag::DOCUMENT,
        RawValue::Array(_) => tag::ARRAY,
        RawValue::Binary { .. } => tag::BINARY,
        RawValue::ObjectId(_) => tag::OBJECT_ID,
        RawValue::Boolean(_) => tag::FALSE,
        RawValue::DateTime(_) => tag::DATE,
        RawValue::Timestamp { .. } => tag::TIMESTAMP,
        RawValue::Regex { .. } => tag::REGEX,
        RawValue::DbPointer { .. } => tag::DB_POINTER,
        RawValue::Code(_) => tag::CODE,
        RawValue::CodeWithScope { .. } => tag::CODE_WITH_SCOPE,
        RawValue::MaxKey => tag::MAX_KEY,
    }
}

fn append_fields(out: &mut Vec<u8>, doc: RawDoc<'_>) {
    for field in doc {
        out.push(kind(field.value()));
        out.extend_from_slice(field.key_bytes());
        out.push(0);
        append(out, field.value());
    }
    out.push(0);
}

/// Appends a NUL-terminated string. An embedded NUL is escaped as `00 FF`; no type tag is `FF`.
fn append_text(out: &mut Vec<u8>, text: &str) {
    for (n, part) in text.as_bytes().split(|byte| *byte == 0).enumerate() {
        if n > 0 {
            out.extend_from_slice(&[0, 0xFF]);
        }
        out.extend_from_slice(part);
    }
    out.push(0);
}

fn append_binary(out: &mut Vec<u8>, subtype: u8, bytes: &[u8]) {
    out.push(tag::BINARY);
    match u8::try_from(bytes.len()) {
        Ok(short) if short < 0xFF => out.push(short),
        _ => {
            out.push(0xFF);
            out.extend_from_slice(&length(bytes.len()));
        }
    }
    out.push(subtype);
    out.extend_from_slice(bytes);
}

fn length(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).unwrap_or(u32::MAX).to_be_bytes()
}

fn append_integer(out: &mut Vec<u8>, n: i64) {
    match n.checked_abs() {
        Some(0) => out.push(tag::ZERO),
        Some(magnitude) => append_magnitude(out, magnitude.cast_unsigned(), n < 0),
        None => append_large(out, INTEGERS_END, true),
    }
}

/// Appends a non-zero integer in as few bytes as possible. The lowest bit is clear, meaning that no
/// fraction follows.
fn append_magnitude(out: &mut Vec<u8>, magnitude: u64, is_negative: bool) {
    let shifted = magnitude << 1;
    let left_out = shifted.leading_zeros() as u8 / 8;
    let bytes = apply_sign(shifted, is_negative).to_be_bytes();
    out.push(magnitude_tag(left_out, is_negative));
    out.extend_from_slice(bytes.get(usize::from(left_out)..).unwrap_or_default());
}

/// Returns the type tag for an integer part whose encoding omits `left_out` leading zero bytes.
fn magnitude_tag(left_out: u8, is_negative: bool) -> u8 {
    match is_negative {
        true => tag::NEGATIVE_OF_8_BYTES + left_out,
        false => tag::POSITIVE_OF_8_BYTES - left_out,
    }
}

/// Inverts the bits of a negative number, so that larger magnitudes sort first.
fn apply_sign(bits: u64, is_negative: bool) -> u64 {
    if is_negative { !bits } else { bits }
}

fn append_double(out: &mut Vec<u8>, x: f64) {
    let (magnitude, is_negative) = (x.abs(), x < 0.0);
    if x.is_nan() {
        out.push(tag::NOT_A_NUMBER);
    } else if magnitude == 0.0 {
        out.push(tag::ZERO);
    } else if magnitude < 1.0 {
        append_small(out, magnitude, is_negative);
    } else if magnitude >= INTEGERS_END {
        append_large(out, magnitude, is_negative);
    } else if magnitude.fract() == 0.0 {
        append_magnitude(out, magnitude as u64, is_negative);
    } else {
        append_mixed(out, magnitude, is_negative);
    }
}

fn append_small(out: &mut Vec<u8>, magnitude: f64, is_negative: bool) {
    let bits = match magnitude >= SMALL {
        true => magnitude.to_bits() << 2,
        false => ((magnitude * RAISED).to_bits() << 1).wrapping_add(1 << 62),
    };
    out.push(if is_negative { tag::NEGATIVE_FRACTION } else { tag::FRACTION });
    out.extend_from_slice(&apply_sign(bits, is_negative).to_be_bytes());
}

fn append_large(out: &mut Vec<u8>, magnitude: f64, is_negative: bool) {
    let bits = match magnitude.is_finite() {
        true => (magnitude.to_bits() << 1) & !SIGN,
        false => u64::MAX,
    };
    out.push(if is_negative { tag::BELOW_INTEGERS } else { tag::ABOVE_INTEGERS });
    out.extend_from_slice(&apply_sign(bits, is_negative).to_be_bytes());
}

/// Appends a non-integer in eight bytes: the integer part, a 1 bit, then the fraction.
fn append_mixed(out: &mut Vec<u8>, magnitude: f64, is_negative: bool) {
    let whole = magnitude as u64;
    let left = (whole << 1).leading_zeros() as u8 / 8;
    let scale = (1_u64 << (u32::from(left) * 8)) as f64;
    let marked = (whole + 1) << (u32::from(left) * 8);
    let bits = ((magnitude * scale) as u64).wrapping_add(marked);
    out.push(magnitude_tag(left, is_negative));
    out.extend_from_slice(&apply_sign(bits, is_negative).to_be_bytes());
}

/// Decodes the leading values of a `KeyString`. Each method returns `None` if the next value is
/// missing or has another type.
pub(crate) struct KeyStringReader<'a> {
    rest: &'a [u8],
}

impl<'a> KeyStringReader<'a> {
    pub(crate) fn new(key: &'a [u8]) -> KeyStringReader<'a> {
        KeyStringReader { rest: key }
    }

    pub(crate) fn is_at_end(&self) -> bool {
        self.rest.is_empty()
    }

    fn byte(&mut self) -> Option<u8> {
        let (first, rest) = self.rest.split_first()?;
        self.rest = rest;
        Some(*first)
    }

    /// Reads a timestamp: seconds in the high 32 bits, the increment in the low 32 bits.
    pub(crate) fn timestamp(&mut self) -> Option<u64> {
        let (bytes, rest) = self.rest.strip_prefix(&[tag::TIMESTAMP])?.split_first_chunk::<8>()?;
        self.rest = rest;
        Some(u64::from_be_bytes(*bytes))
    }

    pub(crate) fn flag(&mut self) -> Option<bool> {
        match self.byte()? {
            tag::FALSE => Some(false),
            tag::TRUE => Some(true),
            _ => None,
        }
    }

    pub(crate) fn uuid(&mut self) -> Option<[u8; 16]> {
        let (bytes, rest) = self.rest.strip_prefix(&[tag::BINARY, 16, 4])?.split_first_chunk()?;
        self.rest = rest;
        Some(*bytes)
    }

    /// Returns whether the next value is a document that starts with this `operationType`.
    pub(crate) fn has_operation_type(&self, name: &str) -> bool {
        let mut prefix = vec![tag::DOCUMENT, tag::STRING];
        prefix.extend_from_slice(b"operationType\0");
        append(&mut prefix, RawValue::String(name));
        self.rest.starts_with(&prefix)
    }

    /// Reads a non-negative integer.
    pub(crate) fn count(&mut self) -> Option<u64> {
        let first = self.byte()?;
        if first == tag::ZERO {
            return Some(0);
        }
        let bytes = first.checked_sub(tag::FRACTION).filter(|bytes| (1..=8).contains(bytes))?;
        let (number, rest) = self.rest.split_at_checked(usize::from(bytes))?;
        self.rest = rest;
        let shifted = number.iter().fold(0, |sum: u64, byte| sum << 8 | u64::from(*byte));
        (shifted & 1 == 0).then_some(shifted >> 1)
    }
}

#[cfg(test)]
mod tests {
    use super::{KeyStringReader, append};
    use proptest::prelude::*;
    use quire_bson::{Bson, DocBuf, RawValue, doc};

    fn key(value: impl Into<Bson>) -> Vec<u8> {
        let holder = DocBuf::of_value(&value.into());
        let mut out = Vec::new();
        append(&mut out, holder.as_raw().nth(0).unwrap().value());
        out
    }

    /// The expected bytes come from MongoDB.
    #[test]
    fn encoding_matches_mongodb() {
        let table: [(Bson, &[u8]); 14] = [
            (0.into(), &[0x29]),
            (1.into(), &[0x2B, 0x02]),
            (100.into(), &[0x2B, 0xC8]),
            (128.into(), &[0x2C, 0x01, 0x00]),
            (200_i64.into(), &[0x2C, 0x01, 0x90]),
            ((-1).into(), &[0x27, 0xFD]),
            (1_099_511_627_776_i64.into(), &[0x30, 0x02, 0, 0, 0, 0, 0]),
            (1.5.into(), &[0x2B, 0x03, 0x80, 0, 0, 0, 0, 0, 0]),
            (2.5.into(), &[0x2B, 0x05, 0x80, 0, 0, 0, 0, 0, 0]),
            (Bson::Null, &[0x14]),
            (true.into(), &[0x6F]),
            ("str".into(), b"\x3Cstr\0"),
            (doc! {"a": 1, "b": 2}.into(), b"\x46\x1Ea\0\x2B\x02\x1Eb\0\x2B\x04\0"),
            (vec![Bson::from(1)].into(), &[0x50, 0x2B, 0x02, 0]),
        ];
        for (value, bytes) in table {
            assert_eq!(key(value.clone()), bytes, "{value}");
        }
        let mut uuid = Vec::new();
        append(&mut uuid, RawValue::Binary { subtype: 4, bytes: &[7; 16] });
        assert_eq!(uuid, [&[0x5A, 16, 4][..], &[7; 16]].concat());
    }

    proptest! {
        #[test]
        fn encoding_preserves_numeric_order(a in any::<f64>(), b in any::<f64>(), n in any::<i64>()) {
            prop_assume!(!a.is_nan() && !b.is_nan());
            prop_assert_eq!(key(a).cmp(&key(b)), a.partial_cmp(&b).unwrap());
            let below = n.saturating_sub(1);
            prop_assert_eq!(key(below).cmp(&key(n)), below.cmp(&n));
        }

        #[test]
        fn count_round_trips(n in 0..=i64::MAX) {
            let key = key(n);
            prop_assert_eq!(KeyStringReader::new(&key).count(), Some(n.cast_unsigned()));
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..12)) {
            let mut reader = KeyStringReader::new(&bytes);
            let _ = (reader.timestamp(), reader.count(), reader.flag(), reader.uuid());
        }
    }
}
