//! Decodes BSON values from index keys, for covered queries.
//!
//! Equal values of different types share a key, so decoding also needs the type tag from
//! [`value_type`]: the BSON type number, or one of these:
//!
//! | tag | meaning |
//! |---|---|
//! | 20 | missing field, which has the same key as null |
//! | 21 | value that cannot be recovered from its key |

use super::{class, number};
use quire_bson::{ObjectId, RawValue};

/// Type tag of a missing field.
pub const MISSING_TYPE: u8 = 0x20;
const UNREADABLE: u8 = 0x21;

/// All double zeros share one key, as do all NaNs. These are the bit patterns that decoding
/// returns.
const ZERO_BITS: u64 = 0;
const NAN_BITS: u64 = 0x7FF8_0000_0000_0000;

/// Maximum length of an encoded integer after its type byte: nine bytes for the value as a double,
/// and two for the remainder.
const MAGNITUDE_BYTES_MAX: usize = 11;

/// Returns the type tag that [`decode_value`] needs to recover `value` from its key.
pub fn value_type(value: RawValue<'_>) -> u8 {
    match value {
        RawValue::Double(x) if x == 0.0 && x.to_bits() != ZERO_BITS => UNREADABLE,
        RawValue::Double(x) if x.is_nan() && x.to_bits() != NAN_BITS => UNREADABLE,
        value => value.tag(),
    }
}

/// Decodes an ascending or descending key, given its type tag. Returns `None` for values that
/// cannot be recovered, such as decimals (trailing zeros are lost), documents and arrays. The
/// result may borrow from the scratch buffer `body`.
pub fn decode_value<'b>(
    bytes: &[u8],
    value_type: u8,
    body: &'b mut Vec<u8>,
) -> Option<RawValue<'b>> {
    let (&first, rest) = bytes.split_first()?;
    let mask = if first > class::MAX_KEY { 0xFF } else { 0x00 };
    let kind = first ^ mask;
    body.clear();
    body.extend(rest.iter().map(|byte| byte ^ mask));
    Some(match (value_type, kind) {
        (0x01, _) => RawValue::Double(double(kind, body)?),
        (0x02, class::TEXT) => {
            unescape_text(body)?;
            RawValue::String(std::str::from_utf8(body).ok()?)
        }
        (0x05, class::BINARY) => binary(body)?,
        (0x06, class::UNDEFINED) => RawValue::Undefined,
        (0x07, class::OBJECT_ID) => {
            RawValue::ObjectId(ObjectId::from_bytes(*body.first_chunk::<12>()?))
        }
        (0x08, class::FALSE) => RawValue::Boolean(false),
        (0x08, class::TRUE) => RawValue::Boolean(true),
        (0x09, class::DATE) => {
            RawValue::DateTime(i64::from_be_bytes(*body.first_chunk::<8>()?) ^ i64::MIN)
        }
        (0x0A, class::NULL) => RawValue::Null,
        (0x10, _) => RawValue::Int32(i32::try_from(integer(kind, body)?).ok()?),
        (0x11, class::TIMESTAMP) => {
            let [a, b, c, d, rest @ ..] = *body.first_chunk::<8>()?;
            let (time, increment) = (u32::from_be_bytes([a, b, c, d]), u32::from_be_bytes(rest));
            RawValue::Timestamp { time, increment }
        }
        (0x12, _) => RawValue::Int64(integer(kind, body)?),
        (0x7F, class::MAX_KEY) => RawValue::MaxKey,
        (0xFF, class::MIN_KEY) => RawValue::MinKey,
        _ => return None,
    })
}

/// Decodes an integer from an ascending key. Returns `None` if the key is not a number.
pub fn decode_integer(bytes: &[u8]) -> Option<i64> {
    let (&kind, rest) = bytes.split_first()?;
    let mut body = [0; MAGNITUDE_BYTES_MAX];
    let body = body.get_mut(..rest.len())?;
    body.copy_from_slice(rest);
    integer(kind, body)
}

fn double(kind: u8, body: &mut [u8]) -> Option<f64> {
    if kind == class::NAN {
        return Some(f64::from_bits(NAN_BITS));
    }
    let (is_negative, double, missing) = signed(kind, body)?;
    (missing == 0).then_some(if is_negative { -double } else { double })
}

fn integer(kind: u8, body: &mut [u8]) -> Option<i64> {
    let (is_negative, double, missing) = signed(kind, body)?;
    let magnitude = i128::from(double as u64) + i128::from(missing);
    i64::try_from(if is_negative { -magnitude } else { magnitude }).ok()
}

/// Decodes a number from an index key. Returns whether it is negative, its magnitude truncated to a
/// double, and the integer remainder that the truncation lost.
fn signed(kind: u8, body: &mut [u8]) -> Option<(bool, f64, u16)> {
    let is_negative = kind == class::NEGATIVE;
    if is_negative {
        body.iter_mut().for_each(|byte| *byte = !*byte);
    }
    match kind {
        class::ZERO => Some((false, 0.0, 0)),
        class::POSITIVE | class::NEGATIVE => {
            let (double, missing) = number::decode(body)?;
            Some((is_negative, double, missing))
        }
        _ => None,
    }
}

/// Truncates `bytes` at the text terminator and unescapes them in place.
fn unescape_text(bytes: &mut Vec<u8>) -> Option<()> {
    let end = bytes.iter().position(|byte| *byte == 0)?;
    bytes.truncate(end);
    if bytes.contains(&1) {
        let mut is_escaped = false;
        bytes.retain_mut(|byte| {
            if std::mem::take(&mut is_escaped) {
                *byte = byte.saturating_sub(1);
                return true;
            }
            is_escaped = *byte == 1;
            !is_escaped
        });
    }
    Some(())
}

fn binary(body: &[u8]) -> Option<RawValue<'_>> {
    let (&length, rest) = body.split_first()?;
    let rest = if length == 0xFF { rest.get(4..)? } else { rest };
    let (&subtype, bytes) = rest.split_first()?;
    Some(RawValue::Binary { subtype, bytes })
}
