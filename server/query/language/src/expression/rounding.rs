//! `$ceil`, `$floor`, `$round`, `$trunc`.

use super::numeric::{coerced_i64, decimal, exact_i32, int_or_long, of_number};
use super::syntax::{Family, Syntax};
use super::value::{NULL, Value, is_nullish, type_name};
use quire_bson::decimal::Rounding;
use quire_bson::{Bson, Decimal, Number};
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[
    (
        "$ceil",
        Syntax::Unary(|value| round_to_integer(value, "$ceil", f64::ceil, Rounding::Ceiling)),
    ),
    (
        "$floor",
        Syntax::Unary(|value| round_to_integer(value, "$floor", f64::floor, Rounding::Floor)),
    ),
    ("$round", Syntax::Between(1, 2, |operands| to_places(operands, "$round", Mode::HalfToEven))),
    ("$trunc", Syntax::Between(1, 2, |operands| to_places(operands, "$trunc", Mode::TowardZero))),
];

/// Rounds to an integer. As in MongoDB, an infinite decimal or one that needs more than 34 digits
/// yields NaN.
fn round_to_integer(
    value: Value,
    name: &str,
    of_double: fn(f64) -> f64,
    rounding: Rounding,
) -> Result<Value> {
    of_number(value, name, |number| {
        Ok(match number {
            Number::Double(x) => Bson::Double(of_double(x)),
            Number::Decimal(x) => decimal(x.quantize(0, rounding).unwrap_or(Decimal::NAN)),
            whole => whole.to_bson(),
        })
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    HalfToEven,
    TowardZero,
}

const PLACES: std::ops::RangeInclusive<i32> = -20..=100;

fn to_places(operands: Vec<Value>, name: &str, mode: Mode) -> Result<Value> {
    let mut operands = operands.into_iter();
    let value = operands.next().flatten();
    if is_nullish(&value) {
        return Ok(NULL);
    }
    let Some(n) = value.as_ref().and_then(Number::from_bson) else {
        return Err(CommandError::location(
            51081,
            format!("{name} only supports numeric types, not {}", type_name(value.as_ref())),
        ));
    };
    let places = match operands.next() {
        None => 0,
        Some(places) if is_nullish(&places) => return Ok(NULL),
        Some(places) => read_places(&places, name)?,
    };
    Ok(Some(match n {
        Number::Int32(n) => int_or_long(of_integer(n.into(), places, mode, name)?, false),
        Number::Int64(n) => Bson::Int64(of_integer(n, places, mode, name)?),
        Number::Double(x) => Bson::Double(of_double(x, places, mode)),
        Number::Decimal(d) => {
            let rounding = match mode {
                Mode::HalfToEven => Rounding::HalfEven,
                Mode::TowardZero => Rounding::TowardZero,
            };
            // If rounding a decimal would need more than 34 digits, keep its value and pad it to
            // full precision.
            decimal(d.quantize(-places, rounding).unwrap_or_else(|| d.padded()))
        }
    }))
}

fn read_places(places: &Value, name: &str) -> Result<i32> {
    let coerced = coerced_i64(places.as_ref())?;
    let Some(n) = places.as_ref().and_then(exact_i32) else {
        return Err(CommandError::location(
            51082,
            format!("precision argument to  {name} must be a integral value"),
        ));
    };
    if PLACES.contains(&n) {
        return Ok(n);
    }
    Err(CommandError::location(
        51083,
        format!("cannot apply {name} with precision value {coerced} value must be in [-20, 100]"),
    ))
}

fn of_integer(n: i64, places: i32, mode: Mode, name: &str) -> Result<i64> {
    if places >= 0 {
        return Ok(n);
    }
    let unit = 10_i128.pow(places.unsigned_abs());
    let n = i128::from(n);
    let whole = n / unit;
    let rest = (n % unit).abs();
    let away = match mode {
        Mode::TowardZero => false,
        Mode::HalfToEven => rest * 2 > unit || (rest * 2 == unit && whole % 2 != 0),
    };
    let whole = if away { whole + n.signum() } else { whole };
    i64::try_from(whole * unit).map_err(|_| {
        CommandError::location(
            51080,
            format!(
                "invalid conversion from Decimal128 result in {name} resulting from arguments: \
                 [{n}, {places}]"
            ),
        )
    })
}

/// Number of fractional digits that represent any double exactly.
const EXACT_DIGITS: usize = 1074;

fn of_double(x: f64, places: i32, mode: Mode) -> f64 {
    if !x.is_finite() {
        return x;
    }
    match (usize::try_from(places), mode) {
        (Ok(0), Mode::HalfToEven) => x.round_ties_even(),
        (Ok(0), Mode::TowardZero) => x.trunc(),
        // Round via the exact decimal text, because scaling the double would add rounding error.
        (Ok(places), Mode::HalfToEven) => format!("{x:.places$}").parse().unwrap_or(x),
        (Ok(places), Mode::TowardZero) => {
            let exact = format!("{x:.EXACT_DIGITS$}");
            let end = exact.find('.').map_or(exact.len(), |point| point + 1 + places);
            exact.get(..end).and_then(|cut| cut.parse().ok()).unwrap_or(x)
        }
        (Err(_), mode) => {
            let unit = 10_f64.powi(places.saturating_abs());
            let scaled = x / unit;
            unit * match mode {
                Mode::HalfToEven => scaled.round_ties_even(),
                Mode::TowardZero => scaled.trunc(),
            }
        }
    }
}
