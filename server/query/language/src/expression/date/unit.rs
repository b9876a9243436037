//! Time units and weekday names for the date operators.

use crate::expression::value::type_name;
use quire_bson::Bson;
use quire_errors::{CommandError, Result};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    /// The unit's length in months: 12 for a year, 3 for a quarter, 1 for a month.
    Months(i64),
    /// The unit's length in days: 7 for a week, 1 for a day.
    Days(i64),
    /// The unit's length in milliseconds, for an hour or less.
    Millis(i64),
}

impl Unit {
    pub(super) const WEEK: Unit = Unit::Days(7);

    fn parse(name: &str) -> Option<Unit> {
        Some(match name {
            "year" => Unit::Months(12),
            "quarter" => Unit::Months(3),
            "month" => Unit::Months(1),
            "week" => Unit::WEEK,
            "day" => Unit::Days(1),
            "hour" => Unit::Millis(3_600_000),
            "minute" => Unit::Millis(60_000),
            "second" => Unit::Millis(1000),
            "millisecond" => Unit::Millis(1),
            _ => return None,
        })
    }

    pub(super) fn named(name: &str) -> Result<Unit> {
        Unit::parse(name).ok_or_else(|| {
            CommandError::failed_to_parse(format!("unknown time unit value: {name}"))
        })
    }

    pub(super) fn read(value: &Bson, operator: &str) -> Result<Unit> {
        let name = string(value, operator, "unit", 5_439_013)?;
        Unit::named(name).map_err(|error| {
            error.context(&format!("{operator} parameter 'unit' value parsing failed"))
        })
    }
}

fn string<'v>(value: &'v Bson, operator: &str, field: &str, code: i32) -> Result<&'v str> {
    value.as_str().ok_or_else(|| {
        CommandError::location(
            code,
            format!(
                "{operator} requires '{field}' to be a string, but got {}",
                type_name(Some(value))
            ),
        )
    })
}

const DAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// An ISO weekday, from 1 (Monday) to 7 (Sunday).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Weekday(pub(super) i64);

impl Weekday {
    pub(super) const SUNDAY: Weekday = Weekday(7);

    pub(super) fn read(value: &Bson, operator: &str) -> Result<Weekday> {
        let name = string(value, operator, "startOfWeek", 5_439_015)?;
        let wanted = name.to_ascii_lowercase();
        let day = (1..).zip(DAYS).find(|(_, day)| *day == wanted || day.get(..3) == Some(&wanted));
        day.map(|(number, _)| Weekday(number)).ok_or_else(|| {
            CommandError::location(
                5_439_016,
                format!(
                    "{operator} parameter 'startOfWeek' value cannot be recognized as a day of a \
                     week: {name}"
                ),
            )
        })
    }
}
