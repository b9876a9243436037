//! Decimal128 addition, subtraction, multiplication, division and remainder.
//!
//! Intermediate results are exact and are rounded by [`super::rounding`]. Results have the
//! preferred exponent of IEEE 754-2008 (`1.10 + 1.1 = 2.20`, `1.20 * 2 = 2.40`) if 34 digits allow
//! it.

use super::rounding::round_to_nearest;
use super::wide::{WIDE_DIGITS_MAX, Wide};
use super::{DIGITS_MAX, Decimal, DecimalKind, digit_count, pow10};
use std::cmp::Ordering;
use std::ops::{Add, Div, Mul, Neg, Rem, Sub};

impl Decimal {
    #[must_use]
    pub fn abs(self) -> Decimal {
        Decimal { negative: false, kind: self.kind }
    }
}

impl Neg for Decimal {
    type Output = Decimal;
    fn neg(self) -> Decimal {
        Decimal { negative: !self.negative, kind: self.kind }
    }
}

impl Sub for Decimal {
    type Output = Decimal;
    fn sub(self, other: Decimal) -> Decimal {
        if other.is_nan() { Decimal::NAN } else { self + -other }
    }
}

impl Add for Decimal {
    type Output = Decimal;
    fn add(self, other: Decimal) -> Decimal {
        match (self.kind, other.kind) {
            (DecimalKind::Nan, _) | (_, DecimalKind::Nan) => Decimal::NAN,
            (DecimalKind::Infinity, DecimalKind::Infinity) if self.negative != other.negative => {
                Decimal::NAN
            }
            (DecimalKind::Infinity, _) => self,
            (_, DecimalKind::Infinity) => other,
            (
                DecimalKind::Finite { coefficient: a, exponent: i },
                DecimalKind::Finite { coefficient: b, exponent: j },
            ) => {
                let (left, right) = ((self.negative, a, i), (other.negative, b, j));
                if i >= j { add_finite(left, right) } else { add_finite(right, left) }
            }
        }
    }
}

type Parts = (bool, u128, i32);

/// Adds two finite numbers. The first must have the larger exponent.
fn add_finite((high_sign, high, exponent): Parts, (low_sign, low, low_exponent): Parts) -> Decimal {
    let shift = exponent.saturating_sub(low_exponent).unsigned_abs();
    if high == 0 {
        // The first operand is zero, so use the second one's sign, except that `0 + -0` is
        // positive.
        let negative = low_sign && (low != 0 || high_sign);
        return round_to_nearest(negative, low.into(), low_exponent.into());
    }
    let digits = digit_count(high);
    if digits + shift < WIDE_DIGITS_MAX {
        let sum = signed_sum(high_sign, Wide::from(high).scaled_up(shift), low_sign, low.into());
        return round_to_nearest(sum.0, sum.1, low_exponent.into());
    }
    if low == 0 {
        let spare_digits = DIGITS_MAX - digits;
        return round_to_nearest(
            high_sign,
            Wide::from(high).scaled_up(spare_digits),
            i64::from(exponent) - i64::from(spare_digits),
        );
    }
    // The smaller addend is so small that it only affects rounding, so replace it with a 1 in the
    // lowest digit (a sticky digit).
    let spare_digits = WIDE_DIGITS_MAX - 1 - digits;
    let scaled = Wide::from(high).scaled_up(spare_digits);
    let sum = signed_sum(high_sign, scaled, low_sign, 1.into());
    round_to_nearest(sum.0, sum.1, i64::from(exponent) - i64::from(spare_digits))
}

fn signed_sum(a_sign: bool, a: Wide, b_sign: bool, b: Wide) -> (bool, Wide) {
    if a_sign == b_sign {
        return (a_sign, a.add(b));
    }
    match a.difference(b) {
        (distance, Ordering::Greater) => (a_sign, distance),
        (distance, Ordering::Less) => (b_sign, distance),
        (zero, Ordering::Equal) => (false, zero),
    }
}

impl Mul for Decimal {
    type Output = Decimal;
    fn mul(self, other: Decimal) -> Decimal {
        let negative = self.negative != other.negative;
        match (self.kind, other.kind) {
            (DecimalKind::Nan, _) | (_, DecimalKind::Nan) => Decimal::NAN,
            (DecimalKind::Infinity, _) | (_, DecimalKind::Infinity) => {
                if self.is_zero() || other.is_zero() {
                    Decimal::NAN
                } else {
                    Decimal::infinity(negative)
                }
            }
            (
                DecimalKind::Finite { coefficient: a, exponent: i },
                DecimalKind::Finite { coefficient: b, exponent: j },
            ) => round_to_nearest(negative, Wide::product(a, b), i64::from(i) + i64::from(j)),
        }
    }
}

impl Div for Decimal {
    type Output = Decimal;
    /// Division by zero gives infinity, or NaN for 0 / 0. Callers that reject it must check first.
    fn div(self, other: Decimal) -> Decimal {
        let negative = self.negative != other.negative;
        match (self.kind, other.kind) {
            (DecimalKind::Nan, _)
            | (_, DecimalKind::Nan)
            | (DecimalKind::Infinity, DecimalKind::Infinity) => Decimal::NAN,
            (DecimalKind::Infinity, _) => Decimal::infinity(negative),
            (_, DecimalKind::Infinity) => round_to_nearest(negative, 0.into(), i64::MIN),
            (
                DecimalKind::Finite { coefficient: 0, .. },
                DecimalKind::Finite { coefficient: 0, .. },
            ) => Decimal::NAN,
            (_, DecimalKind::Finite { coefficient: 0, .. }) => Decimal::infinity(negative),
            (
                DecimalKind::Finite { coefficient: a, exponent: i },
                DecimalKind::Finite { coefficient: b, exponent: j },
            ) => divide(negative, a, b, i64::from(i) - i64::from(j)),
        }
    }
}

fn divide(negative: bool, a: u128, b: u128, preferred: i64) -> Decimal {
    // Scale the dividend so that the quotient has at least 35 digits: one guard digit for rounding.
    let scale = (DIGITS_MAX + 1 + digit_count(b)).saturating_sub(digit_count(a));
    let (quotient, remainder) = Wide::from(a).scaled_up(scale).div_rem(b);
    let mut exponent = preferred - i64::from(scale);
    if remainder != 0 {
        // Append a sticky digit to represent the non-zero remainder.
        return round_to_nearest(negative, quotient.scaled_up(1).add(1.into()), exponent - 1);
    }
    let mut exact = quotient;
    while exponent < preferred && !exact.is_zero() {
        let (shorter, digit) = exact.div_rem(10);
        if digit != 0 {
            break;
        }
        exact = shorter;
        exponent += 1;
    }
    if exact.is_zero() {
        round_to_nearest(negative, exact, preferred)
    } else {
        round_to_nearest(negative, exact, exponent)
    }
}

impl Rem for Decimal {
    type Output = Decimal;
    /// Returns the remainder of truncating division, which has the sign of the dividend.
    fn rem(self, other: Decimal) -> Decimal {
        match (self.kind, other.kind) {
            (DecimalKind::Nan, _) | (_, DecimalKind::Nan) | (DecimalKind::Infinity, _) => {
                Decimal::NAN
            }
            (_, DecimalKind::Finite { coefficient: 0, .. }) => Decimal::NAN,
            (_, DecimalKind::Infinity) => self,
            (
                DecimalKind::Finite { coefficient: a, exponent: i },
                DecimalKind::Finite { coefficient: b, exponent: j },
            ) => {
                let rest = remainder(a, b, i.saturating_sub(j));
                round_to_nearest(self.negative, rest.into(), i.min(j).into())
            }
        }
    }
}

/// Returns `(a * 10^shift) mod b`, or `a mod (b * 10^-shift)` if `shift` is negative.
fn remainder(a: u128, b: u128, shift: i32) -> u128 {
    if shift < 0 {
        let scale = shift.unsigned_abs();
        // If the scaled divisor has more than 34 digits, it exceeds `a`, so the remainder is `a`.
        let fits = digit_count(b) + scale.min(DIGITS_MAX) <= DIGITS_MAX;
        return if fits { a % (b * pow10(scale)) } else { a };
    }
    let mut rest = a % b;
    let mut left = shift.unsigned_abs();
    while left > 0 && rest != 0 {
        let step = left.min(DIGITS_MAX);
        rest = Wide::product(rest, pow10(step)).div_rem(b).1;
        left -= step;
    }
    rest
}
