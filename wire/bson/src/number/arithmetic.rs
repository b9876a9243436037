//! Arithmetic across BSON's numeric types, with MongoDB's type promotion.
//!
//! The result is a decimal if either operand is, otherwise a double if either is, otherwise an
//! integer. Two int32 operands give an int32, or an int64 on overflow. On int64 overflow the
//! `checked` methods fail (for updates) and the operators widen to a double (for expressions).

use super::Number;
use crate::decimal::Decimal;
use std::ops::{Add, Mul, Sub};

/// Two operands promoted to a common type.
enum Pair {
    Integers { a: i64, b: i64, narrow: bool },
    Doubles(f64, f64),
    Decimals(Decimal, Decimal),
}

impl Pair {
    fn of(a: Number, b: Number) -> Pair {
        use Number::*;
        match (a, b) {
            (Int32(a), Int32(b)) => Pair::Integers { a: a.into(), b: b.into(), narrow: true },
            (Int32(a), Int64(b)) => Pair::Integers { a: a.into(), b, narrow: false },
            (Int64(a), Int32(b)) => Pair::Integers { a, b: b.into(), narrow: false },
            (Int64(a), Int64(b)) => Pair::Integers { a, b, narrow: false },
            (Decimal(_), _) | (_, Decimal(_)) => Pair::Decimals(a.to_decimal(), b.to_decimal()),
            (Double(_), _) | (_, Double(_)) => Pair::Doubles(a.to_f64(), b.to_f64()),
        }
    }
}

/// An arithmetic operation, implemented for integers, doubles and decimals.
struct Operation {
    /// The operation on integers. It uses `i128`, so two int64 operands cannot overflow.
    integers: fn(i128, i128) -> i128,
    doubles: fn(f64, f64) -> f64,
    decimals: fn(Decimal, Decimal) -> Decimal,
}

const SUM: Operation =
    Operation { integers: |a, b| a + b, doubles: |a, b| a + b, decimals: |a, b| a + b };
const DIFFERENCE: Operation =
    Operation { integers: |a, b| a - b, doubles: |a, b| a - b, decimals: |a, b| a - b };
const PRODUCT: Operation =
    Operation { integers: |a, b| a * b, doubles: |a, b| a * b, decimals: |a, b| a * b };

impl Operation {
    fn apply(&self, a: Number, b: Number) -> Option<Number> {
        match Pair::of(a, b) {
            Pair::Integers { a, b, narrow } => {
                let exact = (self.integers)(a.into(), b.into());
                match (i32::try_from(exact), i64::try_from(exact)) {
                    (Ok(n), _) if narrow => Some(Number::Int32(n)),
                    (_, Ok(n)) => Some(Number::Int64(n)),
                    (_, Err(_)) => None,
                }
            }
            Pair::Doubles(a, b) => Some(Number::Double((self.doubles)(a, b))),
            Pair::Decimals(a, b) => Some(Number::Decimal((self.decimals)(a, b))),
        }
    }

    /// On int64 overflow, redoes the operation on doubles. Like MongoDB, converts the operands
    /// first, so the result may not be correctly rounded.
    fn widening(&self, a: Number, b: Number) -> Number {
        let widened = || Number::Double((self.doubles)(a.to_f64(), b.to_f64()));
        self.apply(a, b).unwrap_or_else(widened)
    }
}

impl Add for Number {
    type Output = Number;
    /// Adds, widening to a double on int64 overflow.
    fn add(self, other: Number) -> Number {
        SUM.widening(self, other)
    }
}

impl Sub for Number {
    type Output = Number;
    /// Subtracts, widening to a double on int64 overflow.
    fn sub(self, other: Number) -> Number {
        DIFFERENCE.widening(self, other)
    }
}

impl Mul for Number {
    type Output = Number;
    /// Multiplies, widening to a double on int64 overflow.
    fn mul(self, other: Number) -> Number {
        PRODUCT.widening(self, other)
    }
}

impl Number {
    /// Returns the sum, or `None` on int64 overflow.
    pub fn checked_add(self, other: Number) -> Option<Number> {
        SUM.apply(self, other)
    }

    /// Returns the difference, or `None` on int64 overflow.
    pub fn checked_sub(self, other: Number) -> Option<Number> {
        DIFFERENCE.apply(self, other)
    }

    /// Returns the product, or `None` on int64 overflow.
    pub fn checked_mul(self, other: Number) -> Option<Number> {
        PRODUCT.apply(self, other)
    }

    /// Returns the quotient as a double, or as a decimal if either operand is one. Returns `None`
    /// for a zero divisor.
    pub fn divided_by(self, divisor: Number) -> Option<Number> {
        if divisor.is_zero() {
            return None;
        }
        Some(match Pair::of(self, divisor) {
            Pair::Decimals(a, b) => Number::Decimal(a / b),
            Pair::Doubles(a, b) => Number::Double(a / b),
            Pair::Integers { a, b, .. } => Number::Double(a as f64 / b as f64),
        })
    }

    /// Returns the remainder, which has the sign of the dividend, or `None` for a zero divisor.
    pub fn modulo(self, divisor: Number) -> Option<Number> {
        if divisor.is_zero() {
            return None;
        }
        Some(match Pair::of(self, divisor) {
            Pair::Decimals(a, b) => Number::Decimal(a % b),
            Pair::Doubles(a, b) => Number::Double(a % b),
            Pair::Integers { a, b, narrow } => {
                // `i64::MIN % -1` overflows; the remainder is zero.
                let rest = a.checked_rem(b).unwrap_or(0);
                match i32::try_from(rest) {
                    Ok(rest) if narrow => Number::Int32(rest),
                    _ => Number::Int64(rest),
                }
            }
        })
    }

    /// Returns the absolute value, or `None` for `i64::MIN`.
    pub fn checked_abs(self) -> Option<Number> {
        Some(match self {
            Number::Int32(n) => match n.checked_abs() {
                Some(n) => Number::Int32(n),
                None => Number::Int64(i64::from(n.unsigned_abs())),
            },
            Number::Int64(n) => Number::Int64(n.checked_abs()?),
            Number::Double(x) => Number::Double(x.abs()),
            Number::Decimal(decimal) => Number::Decimal(decimal.abs()),
        })
    }
}

impl std::ops::Neg for Number {
    type Output = Number;
    /// Negates the value; `i64::MIN` becomes a double.
    fn neg(self) -> Number {
        match self {
            Number::Double(x) => Number::Double(-x),
            Number::Decimal(decimal) => Number::Decimal(-decimal),
            integer => Number::Int32(0) - integer,
        }
    }
}
