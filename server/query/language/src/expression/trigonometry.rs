//! Trigonometric operators. Decimal operands give full-precision decimals; other numbers give
//! doubles.

use super::numeric::{decimal, of_number};
use super::syntax::{Family, Syntax};
use super::value::{NULL, Value, double_text, is_nullish, type_name};
use quire_bson::{Bson, Decimal, Number};
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[
    ("$acos", Syntax::Unary(|x| bounded(x, "$acos", UNIT, f64::acos, Decimal::acos))),
    ("$acosh", Syntax::Unary(|x| bounded(x, "$acosh", FROM_ONE, f64::acosh, Decimal::acosh))),
    ("$asin", Syntax::Unary(|x| bounded(x, "$asin", UNIT, f64::asin, Decimal::asin))),
    ("$asinh", Syntax::Unary(|x| any(x, "$asinh", f64::asinh, Decimal::asinh))),
    ("$atan", Syntax::Unary(|x| any(x, "$atan", f64::atan, Decimal::atan))),
    ("$atan2", Syntax::Binary(atan2)),
    ("$atanh", Syntax::Unary(|x| bounded(x, "$atanh", UNIT, f64::atanh, Decimal::atanh))),
    ("$cos", Syntax::Unary(|x| finite(x, "$cos", f64::cos, Decimal::cos))),
    ("$cosh", Syntax::Unary(|x| any(x, "$cosh", f64::cosh, Decimal::cosh))),
    (
        "$degreesToRadians",
        Syntax::Unary(|x| {
            any(x, "$degreesToRadians", f64::to_radians, |x| x * Decimal::RADIANS_IN_DEGREE)
        }),
    ),
    (
        "$radiansToDegrees",
        Syntax::Unary(|x| {
            any(x, "$radiansToDegrees", f64::to_degrees, |x| x * Decimal::DEGREES_IN_RADIAN)
        }),
    ),
    ("$sin", Syntax::Unary(|x| finite(x, "$sin", f64::sin, Decimal::sin))),
    ("$sinh", Syntax::Unary(|x| any(x, "$sinh", f64::sinh, Decimal::sinh))),
    ("$tan", Syntax::Unary(|x| finite(x, "$tan", f64::tan, Decimal::tan))),
    ("$tanh", Syntax::Unary(|x| any(x, "$tanh", f64::tanh, Decimal::tanh))),
];

type OfDouble = fn(f64) -> f64;
type OfDecimal = fn(Decimal) -> Decimal;

/// The inclusive domain of a function.
#[derive(Clone, Copy)]
struct Bounds(f64, f64);

const UNIT: Bounds = Bounds(-1.0, 1.0);
const FROM_ONE: Bounds = Bounds(1.0, f64::INFINITY);

fn any(value: Value, name: &str, of_double: OfDouble, of_decimal: OfDecimal) -> Result<Value> {
    of_number(value, name, |x| Ok(apply(x, of_double, of_decimal)))
}

fn apply(x: Number, of_double: OfDouble, of_decimal: OfDecimal) -> Bson {
    match x {
        Number::Decimal(x) => decimal(of_decimal(x)),
        x => Bson::Double(of_double(x.to_f64())),
    }
}

fn bounded(
    value: Value,
    name: &str,
    Bounds(min, max): Bounds,
    of_double: OfDouble,
    of_decimal: OfDecimal,
) -> Result<Value> {
    of_number(value, name, |x| {
        let is_within =
            x.compare(Number::Double(min)).is_ge() && x.compare(Number::Double(max)).is_le();
        if x.is_nan() || is_within {
            return Ok(apply(x, of_double, of_decimal));
        }
        let bounds = format!("[{},{}]", double_text(min), double_text(max));
        Err(out_of_bounds(name, x, &bounds))
    })
}

fn finite(value: Value, name: &str, of_double: OfDouble, of_decimal: OfDecimal) -> Result<Value> {
    of_number(value, name, |x| {
        if x.is_infinite() {
            return Err(out_of_bounds(name, x, "(-inf,inf)"));
        }
        Ok(apply(x, of_double, of_decimal))
    })
}

fn out_of_bounds(name: &str, x: Number, bounds: &str) -> CommandError {
    CommandError::location(
        50989,
        format!("cannot apply {name} to {}, value must be in {bounds}", double_text(x.to_f64())),
    )
}

fn atan2(y: Value, x: Value) -> Result<Value> {
    if is_nullish(&y) {
        return Ok(NULL);
    }
    let number = |side: &Value, code| {
        side.as_ref().and_then(Number::from_bson).ok_or_else(|| {
            CommandError::location(
                code,
                format!("$atan2 only supports numeric types, not {}", type_name(side.as_ref())),
            )
        })
    };
    let y = number(&y, 51044)?;
    if is_nullish(&x) {
        return Ok(NULL);
    }
    let x = number(&x, 51045)?;
    Ok(Some(match (y, x) {
        (Number::Decimal(_), _) | (_, Number::Decimal(_)) => {
            decimal(y.to_decimal().atan2(x.to_decimal()))
        }
        _ => Bson::Double(y.to_f64().atan2(x.to_f64())),
    }))
}
