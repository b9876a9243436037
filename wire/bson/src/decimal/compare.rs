//! Comparison of Decimal128 values with each other and with doubles.

use super::{DIGITS_MAX, Decimal, DecimalKind, digit_count, exact, pow10};
use std::cmp::Ordering;

impl Decimal {
    /// Compares by value: NaN below everything and equal to itself, -0 equal to 0.
    pub fn compare(self, other: Decimal) -> Ordering {
        match (self.is_nan(), other.is_nan()) {
            (true, true) => return Ordering::Equal,
            (true, false) => return Ordering::Less,
            (false, true) => return Ordering::Greater,
            (false, false) => {}
        }
        let (a, b) = (self.signum(), other.signum());
        if a != b || a == 0 {
            return a.cmp(&b);
        }
        let magnitudes = self.compare_magnitude(other);
        if a < 0 { magnitudes.reverse() } else { magnitudes }
    }

    /// Compares with a double by exact value.
    pub fn compare_f64(self, other: f64) -> Ordering {
        match (self.is_nan(), other.is_nan()) {
            (true, true) => return Ordering::Equal,
            (true, false) => return Ordering::Less,
            (false, true) => return Ordering::Greater,
            (false, false) => {}
        }
        let sign = if other == 0.0 {
            0
        } else if other < 0.0 {
            -1
        } else {
            1
        };
        let own = self.signum();
        if own != sign || own == 0 {
            return own.cmp(&sign);
        }
        let magnitudes = self.compare_magnitude_f64(other.abs());
        if own < 0 { magnitudes.reverse() } else { magnitudes }
    }

    /// Returns -1, 0 or 1. For NaN, the result follows the sign bit.
    pub(crate) fn signum(self) -> i32 {
        if self.is_zero() {
            0
        } else if self.negative {
            -1
        } else {
            1
        }
    }

    fn compare_magnitude(self, other: Decimal) -> Ordering {
        match (self.scientific(), other.scientific()) {
            (Some(a), Some(b)) => a.cmp(&b),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => Ordering::Equal,
        }
    }

    /// Compares the absolute value with a positive double.
    pub(crate) fn compare_magnitude_f64(self, other: f64) -> Ordering {
        let DecimalKind::Finite { coefficient, exponent } = self.kind else {
            return if other.is_infinite() { Ordering::Equal } else { Ordering::Greater };
        };
        if other.is_infinite() {
            return Ordering::Less;
        }
        // Rounding to nearest is monotonic, so an exact comparison is needed only if the doubles
        // are equal.
        match self.to_f64().abs().total_cmp(&other) {
            Ordering::Equal => exact::compare_to_f64(coefficient, exponent, other),
            decided => decided,
        }
    }

    /// Returns the exponent of the leading digit and the coefficient padded to 34 digits, or `None`
    /// if not finite. These pairs sort by magnitude, with zero first.
    pub fn scientific(self) -> Option<(i32, u128)> {
        let DecimalKind::Finite { coefficient, exponent } = self.kind else { return None };
        if coefficient == 0 {
            return Some((i32::MIN, 0));
        }
        let digits = digit_count(coefficient);
        let filled = coefficient * pow10(DIGITS_MAX - digits);
        Some((exponent + digits as i32 - 1, filled))
    }
}
