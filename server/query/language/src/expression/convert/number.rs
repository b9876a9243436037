//! Conversions to numbers.

use super::options::{ConvertOptions, NumberBase};
use super::{NO_ON_ERROR, failure, packed, unsupported};
use quire_bson::{Bson, Decimal, Number};
use quire_errors::{CommandError, Result};

fn overflow(value: &Bson) -> CommandError {
    failure(format!(
        "Conversion would overflow target type {NO_ON_ERROR}: {}",
        crate::expression::show(Some(value))
    ))
}

fn not_a_number(text: &str, why: &str) -> CommandError {
    failure(format!("Failed to parse number '{text}' {NO_ON_ERROR}: {why}"))
}

/// Truncates a number to an `i64`. Fails for NaN, infinity or overflow.
fn integer(value: &Bson, number: Number) -> Result<i64> {
    if number.is_nan() {
        return Err(failure(format!("Attempt to convert NaN value to integer type {NO_ON_ERROR}")));
    }
    let infinite = match number {
        Number::Double(x) => x.is_infinite(),
        Number::Decimal(decimal) => decimal.is_infinite(),
        Number::Int32(_) | Number::Int64(_) => false,
    };
    if infinite {
        return Err(failure(format!(
            "Attempt to convert infinity value to integer type {NO_ON_ERROR}"
        )));
    }
    number.to_i64_truncating().ok_or_else(|| overflow(value))
}

/// Parses the whole string as a decimal integer.
fn parse_integer(text: &str) -> Result<i128> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    if text.is_empty() {
        return Err(not_a_number(text, "No digits"));
    }
    if digits.starts_with("0x") {
        return Err(not_a_number(
            text,
            "Illegal hexadecimal input in $convert with no onError value",
        ));
    }
    if !digits.starts_with(|c: char| c.is_ascii_digit()) {
        return Err(not_a_number(text, "Did not consume whole string."));
    }
    if !digits.bytes().all(|b| b.is_ascii_digit()) {
        return Err(not_a_number(text, "Did not consume whole string."));
    }
    text.parse().map_err(|_| not_a_number(text, "Overflow"))
}

/// Parses an integer in the given base. Fractions are rejected whatever the target type.
fn parse_in(base: NumberBase, text: &str) -> Result<i64> {
    let why = "Did not consume whole string.";
    i64::from_str_radix(text, base as u32).map_err(|_| not_a_number(text, why))
}

pub(super) fn write_in(base: NumberBase, number: Number) -> Result<String> {
    let reject = |why| failure(format!("{why} {NO_ON_ERROR}"));
    let whole = number.to_exact_i64().ok_or_else(|| {
        let is_whole = number.to_f64().fract() == 0.0;
        reject(if is_whole {
            "Magnitude of the number provided for base conversion is too large"
        } else {
            "Base conversion is not supported for non-integers"
        })
    })?;
    let (sign, magnitude) = (if whole < 0 { "-" } else { "" }, whole.unsigned_abs());
    Ok(match base {
        NumberBase::Binary => format!("{sign}{magnitude:b}"),
        NumberBase::Octal => format!("{sign}{magnitude:o}"),
        NumberBase::Decimal => format!("{sign}{magnitude}"),
        NumberBase::Hexadecimal => format!("{sign}{magnitude:X}"),
    })
}

pub(super) fn to_int(value: &Bson, options: ConvertOptions) -> Result<Bson> {
    let whole = match value {
        Bson::Binary(data) if options.has_packed_numbers() => {
            packed::to_integer(data, options.byte_order, 4)?
        }
        Bson::String(text) if let Some(base) = options.base => parse_in(base, text)?,
        Bson::String(text) => {
            let n = parse_integer(text)?;
            return i32::try_from(n).map(Bson::Int32).map_err(|_| not_a_number(text, "Overflow"));
        }
        Bson::Boolean(flag) => return Ok(Bson::Int32(i32::from(*flag))),
        value => match Number::from_bson(value) {
            Some(number) => integer(value, number)?,
            None => return Err(unsupported(value, "int")),
        },
    };
    i32::try_from(whole).map(Bson::Int32).map_err(|_| overflow(value))
}

pub(super) fn to_long(value: &Bson, options: ConvertOptions) -> Result<Bson> {
    Ok(Bson::Int64(match value {
        Bson::Binary(data) if options.has_packed_numbers() => {
            packed::to_integer(data, options.byte_order, 8)?
        }
        Bson::String(text) if let Some(base) = options.base => parse_in(base, text)?,
        Bson::String(text) => {
            i64::try_from(parse_integer(text)?).map_err(|_| not_a_number(text, "Overflow"))?
        }
        Bson::Boolean(flag) => i64::from(*flag),
        Bson::DateTime(when) => when.timestamp_millis(),
        value => match Number::from_bson(value) {
            Some(number) => integer(value, number)?,
            None => return Err(unsupported(value, "long")),
        },
    }))
}

pub(super) fn to_double(value: &Bson, options: ConvertOptions) -> Result<f64> {
    Ok(match value {
        Bson::String(text) if let Some(base) = options.base => parse_in(base, text)? as f64,
        Bson::String(text) => parse_double(text)?,
        Bson::Boolean(flag) => f64::from(u8::from(*flag)),
        Bson::DateTime(when) => when.timestamp_millis() as f64,
        Bson::Binary(data) if options.has_packed_numbers() => {
            packed::to_double(data, options.byte_order)?
        }
        value => match Number::from_bson(value) {
            Some(number @ Number::Decimal(decimal)) => {
                let x = number.to_f64();
                let is_lost =
                    x.is_infinite() && !decimal.is_infinite() || x == 0.0 && !decimal.is_zero();
                if is_lost {
                    return Err(overflow(value));
                }
                x
            }
            Some(number) => number.to_f64(),
            None => return Err(unsupported(value, "double")),
        },
    })
}

fn parse_double(text: &str) -> Result<f64> {
    if text.is_empty() {
        return Err(not_a_number(text, "Empty string"));
    }
    if text.starts_with(char::is_whitespace) {
        return Err(not_a_number(text, "Leading whitespace"));
    }
    let x = match text.parse() {
        Ok(x) => x,
        Err(_) => parse_hexadecimal(text)
            .ok_or_else(|| not_a_number(text, "Did not consume whole string."))?,
    };
    if is_out_of_range(text, x.is_infinite(), x == 0.0) {
        return Err(not_a_number(text, "Out of range"));
    }
    Ok(x)
}

/// Parses a C-style hexadecimal float such as `+0x1.8p1`. As in MongoDB, a lowercase `0x` must be
/// preceded by a sign.
fn parse_hexadecimal(text: &str) -> Option<f64> {
    if text.starts_with("0x") {
        return None;
    }
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let digits = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X"))?;
    let (digits, exponent) = digits.split_once(['p', 'P']).unwrap_or((digits, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let all = [whole, fraction].concat();
    if !all.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    // Each hexadecimal fraction digit lowers the binary exponent by four. Inputs of more than 64
    // bits are rejected.
    let magnitude = u64::from_str_radix(&all, 16).ok()? as f64;
    let exponent = exponent.parse::<i32>().ok()?.checked_sub(4 * fraction.len() as i32)?;
    let x = magnitude * 2_f64.powi(exponent);
    Some(if text.starts_with('-') { -x } else { x })
}

/// Returns true if parsing overflowed to infinity or underflowed to zero.
fn is_out_of_range(text: &str, is_infinite: bool, is_zero: bool) -> bool {
    let names_infinity = text.to_ascii_lowercase().contains("inf");
    let digits = text.split(['e', 'E']).next().unwrap_or_default();
    let has_digit = digits.contains(|c: char| matches!(c, '1'..='9'));
    is_infinite && !names_infinity || is_zero && has_digit
}

pub(super) fn to_decimal(value: &Bson, options: ConvertOptions) -> Result<Bson> {
    let decimal = match value {
        Bson::String(text) if let Some(base) = options.base => Decimal::from(parse_in(base, text)?),
        Bson::String(text) => {
            let decimal =
                text.parse::<Decimal>().map_err(|error| not_a_number(text, &error.to_string()))?;
            if is_out_of_range(text, decimal.is_infinite(), decimal.is_zero()) {
                return Err(not_a_number(
                    text,
                    "Conversion from string to decimal is out of range",
                ));
            }
            decimal
        }
        Bson::Boolean(flag) => Decimal::from(i32::from(*flag)),
        Bson::DateTime(when) => Decimal::from(when.timestamp_millis()),
        value => match Number::from_bson(value) {
            Some(number) => number.to_decimal(),
            None => return Err(unsupported(value, "decimal")),
        },
    };
    Ok(Number::Decimal(decimal).to_bson())
}
