//! Order-preserving encoding shared by int32, int64, double and decimal.
//!
//! The magnitude (absolute value) is truncated to a double, whose 63 bits sort like the number.
//! They are written in up to nine 7-bit groups, most significant first; the low bit of each byte is
//! a continuation flag. Trailing zero groups are omitted, so 1 takes two bytes and integers below
//! 2^25 at most five.
//!
//! A continuation flag on the ninth group means that the double is inexact and a remainder follows:
//!
//! | double | remainder |
//! |---|---|
//! | in 2^53 .. 2^64 | uint16 big-endian: twice the integer remainder, plus 1 if digits follow |
//! | any other | digits |
//!
//! The digits encode the entire number: the exponent of the first digit (int16 big-endian, sign bit
//! inverted), then one byte per digit pair (its value plus one), without trailing zero pairs,
//! terminated by 00. They are written only for decimals that equal no double or int64.

use super::class;
use super::encode::invert_from;
use quire_bson::Decimal;

pub(super) const GROUPS: u32 = 9;
/// The magnitudes from 2^53 to 2^64, where a double cannot represent every integer.
pub(super) const WIDE_INTEGERS: std::ops::Range<f64> =
    9_007_199_254_740_992.0..18_446_744_073_709_551_616.0;

/// The part of a number that is lost when it is truncated to a double.
struct Remainder {
    /// The low part of an integer, which is lost when the integer is truncated to a double. Used
    /// only for numbers that a double cannot hold exactly ([`WIDE_INTEGERS`]).
    integer: u16,
    digits: Option<Decimal>,
}

pub(super) fn encode_i64(out: &mut Vec<u8>, n: i64) {
    let magnitude = n.unsigned_abs();
    // A double holds 53 significant bits. Store the extra low bits (at most 11) separately.
    let cut = 11u32.saturating_sub(magnitude.leading_zeros());
    let kept = magnitude >> cut << cut;
    let rest = Remainder { integer: (magnitude - kept) as u16, digits: None };
    signed(out, n < 0, kept as f64, (kept != magnitude).then_some(rest));
}

pub(super) fn encode_f64(out: &mut Vec<u8>, x: f64) {
    if x.is_nan() {
        return out.push(class::NAN);
    }
    signed(out, x < 0.0, x.abs(), None);
}

pub(super) fn encode_decimal(out: &mut Vec<u8>, bytes: [u8; 16]) {
    let decimal = Decimal::from_bytes(bytes);
    if decimal.is_nan() {
        return out.push(class::NAN);
    }
    let negative = decimal.is_negative();
    match decimal.magnitude_toward_zero() {
        None => signed(out, negative, f64::INFINITY, None),
        Some((double, false)) => signed(out, negative, double, None),
        Some((double, true)) => signed(out, negative, double, Some(rest_of(decimal, double))),
    }
}

fn rest_of(decimal: Decimal, double: f64) -> Remainder {
    if !WIDE_INTEGERS.contains(&double) {
        return Remainder { integer: 0, digits: Some(decimal) };
    }
    let (whole, fraction) = decimal.integer_part().unwrap_or_default();
    // The difference between the integer part and the double fits in 16 bits, because doubles below
    // 2^64 are at most 2^11 apart.
    let missing = whole.saturating_sub(double as u128);
    let integer = u16::try_from(missing).unwrap_or(u16::MAX >> 1);
    Remainder { integer, digits: fraction.then_some(decimal) }
}

fn signed(out: &mut Vec<u8>, negative: bool, double: f64, rest: Option<Remainder>) {
    if double == 0.0 && rest.is_none() {
        return out.push(class::ZERO);
    }
    out.push(if negative { class::NEGATIVE } else { class::POSITIVE });
    let start = out.len();
    write_groups(out, double, rest.is_some());
    if let Some(rest) = rest {
        write_remainder(out, double, rest);
    }
    if negative {
        invert_from(out, start);
    }
}

fn write_groups(out: &mut Vec<u8>, double: f64, rest_follows: bool) {
    let mut bits = double.to_bits() << 1;
    let mut groups = [0; GROUPS as usize];
    let mut count = 0;
    for group in &mut groups {
        *group = (bits >> 57) as u8;
        bits <<= 7;
        let more = rest_follows || bits != 0;
        *group = *group << 1 | u8::from(more);
        count += 1;
        if !more {
            break;
        }
    }
    out.extend_from_slice(&groups[..count]);
}

/// Decodes the number at the start of an ascending or descending key, truncated to a double.
/// Returns `None` for other types and NaN.
pub fn leading_number(key: &[u8]) -> Option<f64> {
    let (first, magnitude) = key.split_first()?;
    let mask = if *first > 0x7F { 0xFF } else { 0x00 };
    let read = |mask: u8| read_groups(&mut magnitude.iter().map(|byte| byte ^ mask));
    match first ^ mask {
        class::ZERO => Some(0.0),
        class::POSITIVE => read(mask).map(|(double, _)| double),
        class::NEGATIVE => read(!mask).map(|(double, _)| -double),
        _ => None,
    }
}

/// Decodes a number's absolute value, which is stored as a double in groups of 7 bits. Returns the
/// double, and whether extra precision follows in the key.
fn read_groups(bytes: &mut impl Iterator<Item = u8>) -> Option<(f64, bool)> {
    let mut bits = 0_u64;
    for left in (0..GROUPS).rev() {
        let group = bytes.next()?;
        bits |= u64::from(group >> 1) << (7 * left);
        if group & 1 == 0 {
            return Some((f64::from_bits(bits), false));
        }
    }
    Some((f64::from_bits(bits), true))
}

fn write_remainder(out: &mut Vec<u8>, double: f64, rest: Remainder) {
    if WIDE_INTEGERS.contains(&double) {
        let word = rest.integer << 1 | u16::from(rest.digits.is_some());
        out.extend_from_slice(&word.to_be_bytes());
    }
    if let Some((exponent, digits)) = rest.digits.and_then(Decimal::scientific) {
        let exponent = i16::try_from(exponent).unwrap_or(i16::MIN);
        out.extend_from_slice(&(exponent ^ i16::MIN).to_be_bytes());
        write_digit_pairs(out, digits);
    }
}

/// Decodes an absolute value into a double and the integer remainder that the double cannot hold.
/// Returns `None` if the value needs Decimal128 precision.
pub(super) fn decode(bytes: &[u8]) -> Option<(f64, u16)> {
    let mut bytes = bytes.iter().copied();
    let (double, has_more) = read_groups(&mut bytes)?;
    if !has_more {
        return Some((double, 0));
    }
    if !WIDE_INTEGERS.contains(&double) {
        return None;
    }
    let word = u16::from_be_bytes([bytes.next()?, bytes.next()?]);
    (word & 1 == 0).then_some((double, word >> 1))
}

/// Writes 34 decimal digits, two per byte.
fn write_digit_pairs(out: &mut Vec<u8>, digits: u128) {
    let mut scale = 10u128.pow(32);
    let mut left = digits;
    while left != 0 {
        // A pair of decimal digits is at most 99, so adding one still fits in a byte.
        out.push((left / scale) as u8 + 1);
        left %= scale;
        scale /= 100;
    }
    out.push(0);
}
