//! String operators. Offsets are in bytes or code points, depending on the operator. Result lengths
//! are limited, because nested expressions can double a string at every level.

mod basic;
mod regex;
mod search;
mod substring;
mod trim;

pub(super) use basic::TABLE as WHOLE;
pub(super) use regex::TABLE as REGEX;
pub(super) use search::TABLE as SEARCH;
pub(super) use substring::TABLE as SUBSTRING;
pub(super) use trim::TABLE as TRIM;

use super::date::short_time;
use super::value::{Value, general, is_nullish, type_name};
use quire_bson::{Bson, Timestamp};
use quire_errors::{CommandError, Result};

/// Maximum size of a computed string.
const STRING_BYTES_MAX: usize = 64 * 1024 * 1024;

fn check_length(len: usize) -> Result<()> {
    if len <= STRING_BYTES_MAX {
        return Ok(());
    }
    Err(CommandError::location(
        13548,
        format!("computed string of {len} bytes exceeds the 64MB limit."),
    ))
}

/// Significant digits kept when a double is coerced to a string.
const DOUBLE_DIGITS: usize = 6;

/// Coerces an operand, including numbers and dates, to a string. Null and missing become the empty
/// string.
fn coerce(value: Value) -> Result<String> {
    Ok(match value {
        value if is_nullish(&value) => String::new(),
        Some(Bson::String(text) | Bson::Symbol(text) | Bson::JavaScriptCode(text)) => text,
        Some(Bson::Int32(n)) => n.to_string(),
        Some(Bson::Int64(n)) => n.to_string(),
        Some(Bson::Double(x)) => general(x, DOUBLE_DIGITS),
        Some(Bson::Decimal128(decimal)) => decimal.to_string(),
        Some(Bson::DateTime(when)) => super::date::iso_string(when),
        Some(Bson::Timestamp(at)) => timestamp_text(at),
        other => {
            return Err(CommandError::location(
                16007,
                format!("can't convert from BSON type {} to String", type_name(other.as_ref())),
            ));
        }
    })
}

/// Formats a timestamp like `Jan  1 00:00:01:1`, with the increment in hexadecimal.
fn timestamp_text(at: Timestamp) -> String {
    format!("{}:{:x}", short_time(i64::from(at.time) * 1000), at.increment)
}
