//! Helpers for numeric operands of any BSON number type.

use super::value::{NULL, Value, double_text, present, type_name};
use quire_bson::decimal::Rounding;
use quire_bson::{Bson, Decimal, Number};
use quire_errors::{CommandError, Result};

/// Returns the value as an integer, if it is a whole number that fits.
pub(crate) fn exact_i64(value: &Bson) -> Option<i64> {
    Number::from_bson(value)?.to_exact_i64()
}

pub(crate) fn exact_i32(value: &Bson) -> Option<i32> {
    Number::from_bson(value)?.to_exact_i32()
}

/// Coerces a number to an `i64` as MongoDB does: doubles are truncated, decimals are rounded, and
/// an out-of-range decimal becomes `i64::MIN`.
pub(crate) fn coerced_i64(value: Option<&Bson>) -> Result<i64> {
    match value.and_then(Number::from_bson) {
        Some(Number::Int32(n)) => Ok(n.into()),
        Some(Number::Int64(n)) => Ok(n),
        Some(double @ Number::Double(x)) => double.to_i64_truncating().ok_or_else(|| {
            CommandError::location(
                31109,
                format!("Can't coerce out of range value {} to long", double_text(x)),
            )
        }),
        Some(Number::Decimal(decimal)) => {
            Ok(decimal.round(0, Rounding::HalfEven).to_exact_i64().unwrap_or(i64::MIN))
        }
        None => Err(CommandError::location(
            16004,
            format!("can't convert from BSON type {} to long", type_name(value)),
        )),
    }
}

pub(crate) fn decimal(decimal: Decimal) -> Bson {
    Number::Decimal(decimal).to_bson()
}

/// Returns an int32 if the value fits and `long` is false; otherwise an int64.
pub(crate) fn int_or_long(n: i64, long: bool) -> Bson {
    match i32::try_from(n) {
        Ok(n) if !long => Bson::Int32(n),
        _ => Bson::Int64(n),
    }
}

/// Applies a unary numeric operator. Null yields null, and other non-numbers are an error.
pub(crate) fn of_number(
    value: Value,
    operator: &str,
    function: impl FnOnce(Number) -> Result<Bson>,
) -> Result<Value> {
    let Some(value) = present(value) else { return Ok(NULL) };
    let number = Number::from_bson(&value).ok_or_else(|| {
        CommandError::location(
            28765,
            format!("{operator} only supports numeric types, not {}", type_name(Some(&value))),
        )
    })?;
    function(number).map(Some)
}
