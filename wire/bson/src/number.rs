//! [`Number`], a common type for BSON's four numeric types.
//!
//! Provides exact cross-type comparison, checked conversions, and arithmetic with MongoDB's type
//! promotion rules. Callers decide how to report overflow and division by zero.

mod arithmetic;

use crate::decimal::{Decimal, Rounding};
use crate::raw::{RawElement, RawValue};
use bson::{Bson, Decimal128};
use std::cmp::Ordering;

/// 2^63, the smallest double greater than every int64.
const I64_END: f64 = 9_223_372_036_854_775_808.0;

#[derive(Clone, Copy, Debug)]
pub enum Number {
    Int32(i32),
    Int64(i64),
    Double(f64),
    Decimal(Decimal),
}

impl Number {
    #[inline]
    pub fn from_raw(value: RawValue<'_>) -> Option<Number> {
        Some(match value {
            RawValue::Int32(n) => Number::Int32(n),
            RawValue::Int64(n) => Number::Int64(n),
            RawValue::Double(x) => Number::Double(x),
            RawValue::Decimal128(bytes) => Number::Decimal(Decimal::from_bytes(bytes)),
            _ => return None,
        })
    }

    /// Decodes an int32, int64 or double directly from an element. Returns `None` for other types,
    /// including decimals.
    #[inline]
    pub fn from_element(element: RawElement<'_>) -> Option<Number> {
        let bytes = element.value_bytes();
        Some(match element.tag() {
            0x01 => Number::Double(f64::from_le_bytes(*bytes.first_chunk()?)),
            0x10 => Number::Int32(i32::from_le_bytes(*bytes.first_chunk()?)),
            0x12 => Number::Int64(i64::from_le_bytes(*bytes.first_chunk()?)),
            _ => return None,
        })
    }

    pub fn from_bson(value: &Bson) -> Option<Number> {
        Some(match value {
            Bson::Int32(n) => Number::Int32(*n),
            Bson::Int64(n) => Number::Int64(*n),
            Bson::Double(x) => Number::Double(*x),
            Bson::Decimal128(decimal) => Number::Decimal(Decimal::from_bytes(decimal.bytes())),
            _ => return None,
        })
    }

    pub fn to_raw(self) -> RawValue<'static> {
        match self {
            Number::Int32(n) => RawValue::Int32(n),
            Number::Int64(n) => RawValue::Int64(n),
            Number::Double(x) => RawValue::Double(x),
            Number::Decimal(decimal) => RawValue::Decimal128(decimal.to_bytes()),
        }
    }

    pub fn to_bson(self) -> Bson {
        match self {
            Number::Int32(n) => Bson::Int32(n),
            Number::Int64(n) => Bson::Int64(n),
            Number::Double(x) => Bson::Double(x),
            Number::Decimal(decimal) => {
                Bson::Decimal128(Decimal128::from_bytes(decimal.to_bytes()))
            }
        }
    }

    pub fn is_nan(self) -> bool {
        match self {
            Number::Int32(_) | Number::Int64(_) => false,
            Number::Double(x) => x.is_nan(),
            Number::Decimal(decimal) => decimal.is_nan(),
        }
    }

    pub fn is_infinite(self) -> bool {
        match self {
            Number::Int32(_) | Number::Int64(_) => false,
            Number::Double(x) => x.is_infinite(),
            Number::Decimal(decimal) => decimal.is_infinite(),
        }
    }

    pub fn is_zero(self) -> bool {
        match self {
            Number::Int32(n) => n == 0,
            Number::Int64(n) => n == 0,
            Number::Double(x) => x == 0.0,
            Number::Decimal(decimal) => decimal.is_zero(),
        }
    }

    /// Returns the nearest double.
    pub fn to_f64(self) -> f64 {
        match self {
            Number::Int32(n) => f64::from(n),
            Number::Int64(n) => n as f64,
            Number::Double(x) => x,
            Number::Decimal(decimal) => decimal.to_f64(),
        }
    }

    /// Converts for decimal arithmetic. Doubles keep 15 significant digits.
    pub fn to_decimal(self) -> Decimal {
        match self {
            Number::Int32(n) => Decimal::from(n),
            Number::Int64(n) => Decimal::from(n),
            Number::Double(x) => Decimal::from_f64(x),
            Number::Decimal(decimal) => decimal,
        }
    }

    /// Returns the integer part, or `None` if it is out of `i64` range or NaN.
    pub fn to_i64_truncating(self) -> Option<i64> {
        match self {
            Number::Int32(n) => Some(i64::from(n)),
            Number::Int64(n) => Some(n),
            Number::Double(x) if (-I64_END..I64_END).contains(&x) => Some(x as i64),
            Number::Double(_) => None,
            Number::Decimal(decimal) => decimal.to_i64_truncating(),
        }
    }

    /// Returns the value, if it is an integer that fits an `i64`.
    pub fn to_exact_i64(self) -> Option<i64> {
        match self {
            Number::Double(x) if x.trunc() != x => None,
            Number::Decimal(decimal) => decimal.to_exact_i64(),
            whole => whole.to_i64_truncating(),
        }
    }

    /// Returns the value, if it is an integer that fits an `i32`.
    pub fn to_exact_i32(self) -> Option<i32> {
        self.to_exact_i64().and_then(|n| i32::try_from(n).ok())
    }

    /// Coerces to an `i64` as MongoDB does: doubles are truncated, decimals are rounded half to
    /// even, out-of-range values are clamped, and NaN is zero.
    pub fn to_i64_clamped(self) -> i64 {
        self.to_exact_i64().unwrap_or_else(|| match self {
            // Round the decimal directly. Converting it to a double first could move it to exactly
            // halfway between two integers, and change the result.
            Number::Decimal(decimal) => {
                let whole = Number::Decimal(decimal.round(0, Rounding::HalfEven));
                whole.to_exact_i64().unwrap_or_else(|| whole.to_f64() as i64)
            }
            _ => self.to_f64() as i64,
        })
    }

    /// Compares by exact value: NaN below everything and equal to itself, -0 equal to 0.
    pub fn compare(self, other: Number) -> Ordering {
        use Number::*;
        match (self, other) {
            (Int32(a), Int32(b)) => a.cmp(&b),
            (Double(a), Double(b)) => compare_doubles(a, b),
            (Decimal(a), Decimal(b)) => a.compare(b),
            (Double(a), Decimal(b)) => b.compare_f64(a).reverse(),
            (Decimal(a), Double(b)) => a.compare_f64(b),
            (Double(a), Int32(b)) => compare_i64_to_double(i64::from(b), a).reverse(),
            (Double(a), Int64(b)) => compare_i64_to_double(b, a).reverse(),
            (Int32(a), Double(b)) => compare_i64_to_double(i64::from(a), b),
            (Int64(a), Double(b)) => compare_i64_to_double(a, b),
            (Int64(a), Int64(b)) => a.cmp(&b),
            (Int32(a), Int64(b)) => i64::from(a).cmp(&b),
            (Int64(a), Int32(b)) => a.cmp(&i64::from(b)),
            (Int32(a), Decimal(b)) => crate::decimal::Decimal::from(a).compare(b),
            (Int64(a), Decimal(b)) => crate::decimal::Decimal::from(a).compare(b),
            (Decimal(a), Int32(b)) => a.compare(b.into()),
            (Decimal(a), Int64(b)) => a.compare(b.into()),
        }
    }
}

impl PartialEq for Number {
    fn eq(&self, other: &Number) -> bool {
        self.compare(*other) == Ordering::Equal
    }
}

/// Compares two values, or returns `None` unless both are numbers.
#[inline]
pub fn compare_numbers(a: RawValue<'_>, b: RawValue<'_>) -> Option<Ordering> {
    Some(Number::from_raw(a)?.compare(Number::from_raw(b)?))
}

/// Returns the value of an integral number of any type (`5`, `5.0`, decimal `5.00`), if it fits an
/// `i64`.
pub fn as_exact_i64(value: RawValue<'_>) -> Option<i64> {
    Number::from_raw(value)?.to_exact_i64()
}

fn compare_doubles(a: f64, b: f64) -> Ordering {
    // `partial_cmp` fails only for NaN, which sorts first.
    a.partial_cmp(&b).unwrap_or_else(|| b.is_nan().cmp(&a.is_nan()))
}

fn compare_i64_to_double(a: i64, b: f64) -> Ordering {
    if b.is_nan() || b < -I64_END {
        return Ordering::Greater;
    }
    if b >= I64_END {
        return Ordering::Less;
    }
    // `b` is within the `i64` range, so truncation is exact. Compare the fraction if the integer
    // parts are equal.
    a.cmp(&(b.trunc() as i64)).then_with(|| compare_doubles(0.0, b.fract()))
}

#[cfg(test)]
mod tests;
