//! Arithmetic operators on numbers and dates: `$add`, `$subtract`, `$multiply`, `$divide`, `$mod`
//! and `$abs`.
//!
//! On overflow an int widens to a long, and a long to a double.

use super::datum::Datum;
use super::node::Operands;
use super::numeric::of_number;
use super::syntax::{ANY, Family, Syntax};
use super::value::{NULL, Value, date, is_nullish, long, type_name};
use quire_bson::decimal::Rounding;
use quire_bson::{Bson, Number, RawValue};
use quire_errors::{Code, CommandError, Result};
use std::ops::{Add, Mul};

pub(super) const TABLE: Family = &[
    ("$abs", Syntax::Unary(absolute)),
    ("$add", Syntax::Function(ANY, add)),
    ("$divide", Syntax::Function(2..=2, |it| binary(it, Number::divided_by, divide))),
    ("$mod", Syntax::Function(2..=2, |it| binary(it, Number::modulo, modulo))),
    ("$multiply", Syntax::Function(ANY, multiply)),
    ("$subtract", Syntax::Function(2..=2, |it| binary(it, |a, b| Some(a - b), subtract))),
];

/// The running result of `$add` or `$multiply`. Integers are combined as longs, and narrowed to an
/// int if all operands were ints and the result fits.
struct Running {
    number: Number,
    ints_only: bool,
}

impl Running {
    fn from(start: i64) -> Running {
        Running { number: Number::Int64(start), ints_only: true }
    }

    fn take(&mut self, operand: Number, step: fn(Number, Number) -> Number) {
        self.ints_only &= matches!(operand, Number::Int32(_));
        self.number = step(self.number, operand);
    }

    fn result(&self) -> Number {
        match self.number {
            Number::Int64(n) if self.ints_only => {
                i32::try_from(n).map_or(self.number, Number::Int32)
            }
            other => other,
        }
    }
}

/// Applies `of_numbers` if both operands are numbers and it has a result, and otherwise `general`.
#[inline]
fn binary<'a>(
    operands: Operands<'_, 'a>,
    of_numbers: impl FnOnce(Number, Number) -> Option<Number>,
    general: fn(Value, Value) -> Result<Value>,
) -> Result<Datum<'a>> {
    let [a, b] = operands.first();
    match a.number().zip(b.number()).and_then(|(a, b)| of_numbers(a, b)) {
        Some(number) => Ok(number.into()),
        None => Datum::from_value(general(a.to_value()?, b.to_value()?)?),
    }
}

fn add<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let mut sum = Running::from(0);
    let mut at: Option<i64> = None;
    for operand in operands.all {
        match (operand, operand.number(), at) {
            (_, Some(number), None) => sum.take(number, Number::add),
            (_, Some(number), Some(millis)) => {
                at = Some(shifted(millis, number, i64::checked_add)?);
            }
            (Datum::Raw(RawValue::DateTime(when)), _, None) => {
                at = Some(shifted(*when, sum.number, i64::checked_add)?);
            }
            (Datum::Raw(RawValue::DateTime(_)), _, Some(_)) => {
                return Err(CommandError::location(
                    16612,
                    "only one date allowed in an $add expression",
                ));
            }
            _ if operand.is_nullish() => return Ok(Datum::NULL),
            _ => {
                return Err(CommandError::type_mismatch(format!(
                    "$add only supports numeric or date types, not {}",
                    operand.type_name()
                )));
            }
        }
    }
    Ok(at.map_or_else(|| sum.result().into(), |at| Datum::Raw(RawValue::DateTime(at))))
}

/// Shifts a date by a number of milliseconds, rounding any fraction.
fn shifted(at: i64, by: Number, shift: fn(i64, i64) -> Option<i64>) -> Result<i64> {
    let whole = match by {
        Number::Double(x) => Number::Double(x.round()),
        Number::Decimal(decimal) => Number::Decimal(decimal.round(0, Rounding::HalfEven)),
        whole => whole,
    };
    let moved = whole.to_exact_i64().and_then(|millis| shift(at, millis));
    moved.ok_or_else(|| CommandError::new(Code::Overflow, "date overflow"))
}

fn numbers(left: &Value, right: &Value) -> Option<(Number, Number)> {
    Some((Number::from_bson(left.as_ref()?)?, Number::from_bson(right.as_ref()?)?))
}

pub(crate) fn subtract(left: Value, right: Value) -> Result<Value> {
    if is_nullish(&left) || is_nullish(&right) {
        return Ok(NULL);
    }
    if let Some((a, b)) = numbers(&left, &right) {
        return Ok(Some((a - b).to_bson()));
    }
    if let Some(Bson::DateTime(at)) = &left {
        let at = at.timestamp_millis();
        if let Some(Bson::DateTime(other)) = &right {
            let difference = at.checked_sub(other.timestamp_millis());
            let overflow = || CommandError::new(Code::Overflow, "date overflow");
            return difference.map(long).ok_or_else(overflow);
        }
        if let Some(by) = right.as_ref().and_then(Number::from_bson) {
            return shifted(at, by, i64::checked_sub).map(date);
        }
    }
    Err(CommandError::type_mismatch(format!(
        "can't $subtract {} from {}",
        type_name(right.as_ref()),
        type_name(left.as_ref())
    )))
}

fn multiply<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let mut product = Running::from(1);
    for operand in operands.all {
        if operand.is_nullish() {
            return Ok(Datum::NULL);
        }
        let factor = operand.number().ok_or_else(|| {
            CommandError::type_mismatch(format!(
                "$multiply only supports numeric types, not {}",
                operand.type_name()
            ))
        })?;
        product.take(factor, Number::mul);
    }
    Ok(product.result().into())
}

fn divide(left: Value, right: Value) -> Result<Value> {
    if is_nullish(&left) || is_nullish(&right) {
        return Ok(NULL);
    }
    let (dividend, divisor) = numbers(&left, &right).ok_or_else(|| {
        CommandError::type_mismatch(format!(
            "$divide only supports numeric types, not {} and {}",
            type_name(left.as_ref()),
            type_name(right.as_ref())
        ))
    })?;
    match dividend.divided_by(divisor) {
        Some(quotient) => Ok(Some(quotient.to_bson())),
        None => Err(CommandError::bad_value("can't $divide by zero")),
    }
}

fn modulo(left: Value, right: Value) -> Result<Value> {
    if is_nullish(&left) || is_nullish(&right) {
        return Ok(NULL);
    }
    let (dividend, divisor) = numbers(&left, &right).ok_or_else(|| {
        CommandError::location(
            16611,
            format!(
                "$mod only supports numeric types, not {} and {}",
                type_name(left.as_ref()),
                type_name(right.as_ref())
            ),
        )
    })?;
    match dividend.modulo(divisor) {
        Some(rest) => Ok(Some(rest.to_bson())),
        None => {
            let decimal =
                matches!((dividend, divisor), (Number::Decimal(_), _) | (_, Number::Decimal(_)));
            let number = if decimal { 5_733_415 } else { 16610 };
            Err(CommandError::location(number, "can't $mod by zero"))
        }
    }
}

fn absolute(value: Value) -> Result<Value> {
    of_number(value, "$abs", |number| match number.checked_abs() {
        Some(magnitude) => Ok(magnitude.to_bson()),
        None => Err(CommandError::location(28680, "can't take $abs of long long min")),
    })
}
