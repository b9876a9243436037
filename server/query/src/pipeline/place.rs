//! A numeric or date field value as a point on an axis, used by range windows, `$linearFill` and
//! `$densify`.

use crate::expression::type_name;
use quire_bson::{Bson, DateTime, Number};
use std::cmp::Ordering;

#[derive(Clone, Copy, Debug)]
pub(super) enum Place {
    Number(Number),
    /// Milliseconds since the epoch.
    Date(i64),
    /// A value that is neither a number nor a date, identified by its type name.
    Other(&'static str),
}

impl Place {
    pub(super) fn of(value: Option<&Bson>) -> Place {
        match value {
            Some(Bson::DateTime(at)) => Place::Date(at.timestamp_millis()),
            _ => match value.and_then(Number::from_bson) {
                Some(number) => Place::Number(number),
                None => Place::Other(type_name(value)),
            },
        }
    }

    /// Converts a number to a decimal, so that 0.7 and 0.8 are exactly 0.1 apart.
    pub(super) fn as_decimal(self) -> Place {
        match self {
            Place::Number(number) => Place::Number(Number::Decimal(number.to_decimal())),
            other => other,
        }
    }

    /// Compares two numbers or two dates. Returns `None` for other combinations.
    pub(super) fn compare(self, other: Place) -> Option<Ordering> {
        match (self, other) {
            (Place::Number(a), Place::Number(b)) => Some(a.compare(b)),
            (Place::Date(a), Place::Date(b)) => Some(a.cmp(&b)),
            _ => None,
        }
    }

    /// Returns `self - other`, in milliseconds for dates.
    pub(super) fn distance_from(self, other: Place) -> Option<Number> {
        match (self, other) {
            (Place::Number(a), Place::Number(b)) => Some(a - b),
            (Place::Date(a), Place::Date(b)) => Some(Number::Int64(a.saturating_sub(b))),
            _ => None,
        }
    }

    pub(super) fn to_bson(self) -> Bson {
        match self {
            Place::Number(number) => number.to_bson(),
            Place::Date(at) => Bson::DateTime(DateTime::from_millis(at)),
            Place::Other(_) => Bson::Null,
        }
    }
}
