//! A numeric or date field value as a point on an axis, used by range windows, `$linearFill` and
//! `$densify`.

use crate::expression::type_name;
use quire_bson::{Bson, DateTime, Number};
use std::cmp::Ordering;

#[derive(Clone, Copy, Debug)]
pub(super) enum AxisPoint {
    Number(Number),
    Date(i64),
    /// A value that is neither a number nor a date, identified by its type name.
    Other(&'static str),
}

impl AxisPoint {
    pub(super) fn of(value: Option<&Bson>) -> AxisPoint {
        match value {
            Some(Bson::DateTime(at)) => AxisPoint::Date(at.timestamp_millis()),
            _ => match value.and_then(Number::from_bson) {
                Some(number) => AxisPoint::Number(number),
                None => AxisPoint::Other(type_name(value)),
            },
        }
    }

    /// Converts a number to a decimal, so that 0.7 and 0.8 are exactly 0.1 apart.
    pub(super) fn as_decimal(self) -> AxisPoint {
        match self {
            AxisPoint::Number(number) => AxisPoint::Number(Number::Decimal(number.to_decimal())),
            other => other,
        }
    }

    pub(super) fn compare(self, other: AxisPoint) -> Option<Ordering> {
        match (self, other) {
            (AxisPoint::Number(a), AxisPoint::Number(b)) => Some(a.compare(b)),
            (AxisPoint::Date(a), AxisPoint::Date(b)) => Some(a.cmp(&b)),
            _ => None,
        }
    }

    /// Returns `self - other`, in milliseconds for dates.
    pub(super) fn distance_from(self, other: AxisPoint) -> Option<Number> {
        match (self, other) {
            (AxisPoint::Number(a), AxisPoint::Number(b)) => Some(a - b),
            (AxisPoint::Date(a), AxisPoint::Date(b)) => Some(Number::Int64(a.saturating_sub(b))),
            _ => None,
        }
    }

    pub(super) fn to_bson(self) -> Bson {
        match self {
            AxisPoint::Number(number) => number.to_bson(),
            AxisPoint::Date(at) => Bson::DateTime(DateTime::from_millis(at)),
            AxisPoint::Other(_) => Bson::Null,
        }
    }
}
