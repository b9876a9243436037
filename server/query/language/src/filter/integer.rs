//! Conversion of any BSON number to an integer.
//!
//! Operators need either an exact conversion (`$size`, bit positions) or a truncating one (`$mod`).

use crate::document::render;
use quire_bson::{Number, RawElement, RawValue};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IntegerConversionError {
    NanOrInfinity,
    OutOfRange,
}

/// Returns the integer part as an int64, and whether a fraction was dropped. Returns `None` for
/// non-numbers.
fn split(value: RawValue<'_>) -> Option<Result<(i64, bool), IntegerConversionError>> {
    Some(match Number::from_raw(value)? {
        Number::Int32(n) => Ok((i64::from(n), false)),
        Number::Int64(n) => Ok((n, false)),
        Number::Double(x) if !x.is_finite() => Err(IntegerConversionError::NanOrInfinity),
        Number::Double(x) => {
            // 2^63 is exactly representable as a double, so this checks the int64 range precisely.
            let limit = 9_223_372_036_854_775_808.0;
            let whole = x.trunc();
            if (-limit..limit).contains(&whole) {
                Ok((whole as i64, whole != x))
            } else {
                Err(IntegerConversionError::OutOfRange)
            }
        }
        Number::Decimal(d) if !d.is_finite() => Err(IntegerConversionError::NanOrInfinity),
        Number::Decimal(d) => {
            let signed = d.integer_part().and_then(|(magnitude, fraction)| {
                let magnitude = i128::try_from(magnitude).ok()?;
                let whole = if d.is_negative() { -magnitude } else { magnitude };
                Some((i64::try_from(whole).ok()?, fraction))
            });
            signed.ok_or(IntegerConversionError::OutOfRange)
        }
    })
}

/// Truncates a number towards zero. Returns `None` for non-numbers.
pub(crate) fn truncated(value: RawValue<'_>) -> Option<Result<i64, IntegerConversionError>> {
    Some(split(value)?.map(|(whole, _)| whole))
}

/// Returns the number if it is integral and fits in an int64.
pub(crate) fn exact(value: RawValue<'_>) -> Option<i64> {
    match split(value)? {
        Ok((whole, false)) => Some(whole),
        _ => None,
    }
}

/// Parses a non-negative integer, or returns MongoDB's error message.
pub(crate) fn non_negative(element: RawElement<'_>) -> Result<u64, String> {
    let value = element.value();
    if !value.is_number() {
        return Err(format!(
            "Expected a number in: {}",
            render::element(element.key(), element.value())
        ));
    }
    match exact(value) {
        Some(n) => u64::try_from(n).map_err(|_| {
            format!(
                "Expected a non-negative number in: {}",
                render::element(element.key(), element.value())
            )
        }),
        None if super::comparison::is_nan(value) => Err(format!(
            "Expected an integer, but found NaN in: {}",
            render::element(element.key(), element.value())
        )),
        None => match truncated(value) {
            Some(Err(_)) => Err(format!(
                "Cannot represent as a 64-bit integer: {}",
                render::element(element.key(), element.value())
            )),
            _ => Err(format!(
                "Expected an integer: {}",
                render::element(element.key(), element.value())
            )),
        },
    }
}
