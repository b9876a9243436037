//! Date operators. A date is milliseconds since the Unix epoch, interpreted in a time zone.
//!
//! BSON dates extend beyond four-digit years, so calendar arithmetic is implemented here. Only the
//! rules of named zones come from the built-in time zone database.

mod arithmetic;
mod calendar;
mod construction;
mod difference;
mod format;
mod parse;
mod parts;
mod text;
mod time_unit;
mod truncate;
mod unit;
mod unit_options;
mod zone;

pub(super) use arithmetic::TABLE as ARITHMETIC;
pub(super) use construction::TABLE as CONSTRUCTION;
pub(super) use difference::TABLE as DIFFERENCE;
pub(super) use parse::parse_date;
pub(super) use parts::TABLE as PARTS;
pub(super) use text::TABLE as TEXT;
pub(crate) use time_unit::TimeUnit;
pub(super) use truncate::TABLE as TRUNCATION;
pub(super) use zone::Zone;

use super::value::type_name;
use calendar::Civil;
use quire_bson::{Bson, DateTime};
use quire_errors::{CommandError, Result};

/// Formats a date as ISO 8601 with milliseconds, for messages and conversions.
pub(crate) fn iso_string(when: DateTime) -> String {
    let millis = when.timestamp_millis();
    let Civil { year, month, day, hour, minute, second, millisecond } = Civil::from_millis(millis);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millisecond:03}Z")
}

/// Formats a date like `Jan  1 00:00:00`, in UTC.
pub(crate) fn short_time(millis: i64) -> String {
    let Civil { month, day, hour, minute, second, .. } = Civil::from_millis(millis);
    let name = format::month_name_of(month).get(..3).unwrap_or_default();
    format!("{name} {day:>2} {hour:02}:{minute:02}:{second:02}")
}

/// Returns the milliseconds since the epoch of a date, timestamp or ObjectId.
pub(super) fn point_in_time(value: &Bson) -> Option<i64> {
    match value {
        Bson::DateTime(when) => Some(when.timestamp_millis()),
        Bson::Timestamp(at) => Some(i64::from(at.time) * 1000),
        // An ObjectId's seconds are signed, so half of all ids predate 1970.
        Bson::ObjectId(id) => {
            let [a, b, c, d, ..] = id.bytes();
            Some(i64::from(i32::from_be_bytes([a, b, c, d])) * 1000)
        }
        _ => None,
    }
}

fn require_date(value: Option<&Bson>) -> Result<i64> {
    value.and_then(point_in_time).ok_or_else(|| {
        CommandError::location(
            16006,
            format!("can't convert from BSON type {} to Date", type_name(value)),
        )
    })
}

/// Converts an operator's `field` argument to a date, or fails.
fn required_date(value: &Bson, operator: &str, field: &str) -> Result<i64> {
    point_in_time(value).ok_or_else(|| {
        CommandError::location(
            5_166_307,
            format!(
                "{operator} requires '{field}' to be a date, but got {}",
                type_name(Some(value))
            ),
        )
    })
}
