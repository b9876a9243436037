//! `$exp`, `$ln`, `$log`, `$log10`, `$pow` and `$sqrt`. Decimal operands are computed at full
//! decimal precision.

use super::node::ExpressionNode;
use super::numeric::{decimal, int_or_long, of_number};
use super::parser::Parser;
use super::syntax::{Family, Syntax};
use super::value::{NULL, Value, double_text, is_nullish, present, type_name};
use quire_bson::{Bson, Decimal, Number, RawValue};
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[
    ("$exp", Syntax::Unary(|value| real(value, "$exp", any, f64::exp, Decimal::exp))),
    (
        "$ln",
        Syntax::Unary(|value| {
            real(value, "$ln", |x| positive(x, "$ln's argument", 28766), f64::ln, Decimal::ln)
        }),
    ),
    ("$log", Syntax::Binary(log)),
    (
        "$log10",
        Syntax::Unary(|value| {
            let check = |x| positive(x, "$log10's argument", 28761);
            real(value, "$log10", check, f64::log10, Decimal::log10)
        }),
    ),
    ("$pow", Syntax::Binary(power)),
    ("$sqrt", Syntax::Unary(|value| real(value, "$sqrt", not_negative, f64::sqrt, Decimal::sqrt))),
];

pub(super) const SINCE_8_1: Family = &[("$sigmoid", Syntax::Custom(parse_sigmoid))];

/// Applies a unary real function after checking its domain.
fn real(
    value: Value,
    name: &str,
    check: impl FnOnce(Number) -> Result<()>,
    of_double: fn(f64) -> f64,
    of_decimal: fn(Decimal) -> Decimal,
) -> Result<Value> {
    of_number(value, name, |x| {
        check(x)?;
        Ok(match x {
            Number::Decimal(x) => decimal(of_decimal(x)),
            x => Bson::Double(of_double(x.to_f64())),
        })
    })
}

fn any(_: Number) -> Result<()> {
    Ok(())
}

const ZERO: Number = Number::Int32(0);
const ONE: Number = Number::Int32(1);

fn positive(x: Number, what: &str, code: i32) -> Result<()> {
    if x.is_nan() || x.compare(ZERO).is_gt() {
        return Ok(());
    }
    Err(CommandError::location(
        code,
        format!("{what} must be a positive number, but is {}", double_text(x.to_f64())),
    ))
}

fn not_negative(x: Number) -> Result<()> {
    if x.is_nan() || x.compare(ZERO).is_ge() {
        return Ok(());
    }
    Err(CommandError::location(28714, "$sqrt's argument must be greater than or equal to 0"))
}

fn pair(left: &Value, right: &Value, name: &str, whats: [(&str, i32); 2]) -> Result<[Number; 2]> {
    let read = |value: &Value, (what, code): (&str, i32)| {
        value.as_ref().and_then(Number::from_bson).ok_or_else(|| {
            CommandError::location(
                code,
                format!("{name}'s {what} must be numeric, not {}", type_name(value.as_ref())),
            )
        })
    };
    Ok([read(left, whats[0])?, read(right, whats[1])?])
}

fn log(value: Value, base: Value) -> Result<Value> {
    if is_nullish(&value) || is_nullish(&base) {
        return Ok(NULL);
    }
    let [x, base] = pair(&value, &base, "$log", [("argument", 28756), ("base", 28757)])?;
    positive(x, "$log's argument", 28758)?;
    if !base.is_nan() && (base.compare(ZERO).is_le() || base.compare(ONE).is_eq()) {
        return Err(CommandError::location(
            28759,
            format!(
                "$log's base must be a positive number not equal to 1, but is {}",
                double_text(base.to_f64())
            ),
        ));
    }
    Ok(Some(match (x, base) {
        (Number::Decimal(_), _) | (_, Number::Decimal(_)) => {
            decimal(x.to_decimal().ln() / base.to_decimal().ln())
        }
        _ => Bson::Double(x.to_f64().ln() / base.to_f64().ln()),
    }))
}

fn parse_sigmoid(
    parser: &mut Parser<'_>,
    _: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    // `$sigmoid` treats an array as a single value, not as a list of operands.
    let x = parser.operand(operands)?;
    let constant = x.is_constant();
    Ok(parser.fold_operator(ExpressionNode::Unary(sigmoid, Box::new(x)), constant))
}

fn sigmoid(value: Value) -> Result<Value> {
    let Some(value) = present(value) else { return Ok(NULL) };
    match Number::from_bson(&value) {
        Some(Number::Decimal(x)) => Ok(Some(decimal(Decimal::ONE / (Decimal::ONE + (-x).exp())))),
        Some(x) => Ok(Some(Bson::Double(1.0 / (1.0 + (-x.to_f64()).exp())))),
        None => Err(CommandError::type_mismatch(format!(
            "$sigmoid only supports numeric types, not {}",
            type_name(Some(&value))
        ))),
    }
}

fn power(base: Value, exponent: Value) -> Result<Value> {
    if is_nullish(&base) || is_nullish(&exponent) {
        return Ok(NULL);
    }
    let [base, exponent] = pair(&base, &exponent, "$pow", [("base", 28762), ("exponent", 28763)])?;
    if base.is_zero() && exponent.compare(ZERO).is_lt() && !exponent.is_nan() {
        return Err(CommandError::location(
            28764,
            "$pow cannot take a base of 0 and a negative exponent",
        ));
    }
    let as_double = || Bson::Double(base.to_f64().powf(exponent.to_f64()));
    Ok(Some(match (base, exponent) {
        (Number::Decimal(_), _) | (_, Number::Decimal(_)) => {
            decimal(base.to_decimal().pow(exponent.to_decimal()))
        }
        (Number::Int32(b), Number::Int32(e)) => {
            integer_power(b.into(), e.into(), false).unwrap_or_else(as_double)
        }
        (Number::Double(_), _) | (_, Number::Double(_)) => as_double(),
        _ => match (base.to_exact_i64(), exponent.to_exact_i64()) {
            (Some(b), Some(e)) => integer_power(b, e, true).unwrap_or_else(as_double),
            _ => as_double(),
        },
    }))
}

/// Raises an integer to a power. Returns `None` if the result is fractional or overflows.
fn integer_power(base: i64, exponent: i64, long: bool) -> Option<Bson> {
    let power = match (base, exponent) {
        (1, _) => 1,
        (-1, n) => {
            if n % 2 == 0 {
                1
            } else {
                -1
            }
        }
        (0, 1..) => 0,
        (base, exponent) => base.checked_pow(u32::try_from(exponent).ok()?)?,
    };
    Some(int_or_long(power, long))
}
