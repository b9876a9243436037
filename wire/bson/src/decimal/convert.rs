//! Conversions between Decimal128 and the other numeric types.

use super::{COEFFICIENT_END, Decimal, DecimalKind, Rounding, exact};
use std::cmp::Ordering;
use std::io::Write;

/// Significant digits kept when a double is converted for decimal arithmetic.
const DOUBLE_DIGITS: i32 = 15;
/// Integers below 2^53 are exact doubles.
const INTEGERS_END: f64 = 9_007_199_254_740_992.0;

impl From<i64> for Decimal {
    fn from(n: i64) -> Decimal {
        Decimal::finite(n < 0, u128::from(n.unsigned_abs()), 0)
    }
}

impl From<i32> for Decimal {
    fn from(n: i32) -> Decimal {
        Decimal::from(i64::from(n))
    }
}

impl Decimal {
    /// Converts a double as MongoDB does for decimal arithmetic, rounding to 15 significant digits:
    /// `0.1` becomes `0.100000000000000`.
    pub fn from_f64(x: f64) -> Decimal {
        let wide = Decimal::from_f64_34_digits(x);
        let Some((first, _)) = wide.scientific().filter(|_| !wide.is_zero()) else { return wide };
        let rounded = wide.round(DOUBLE_DIGITS - 1 - first, Rounding::HalfEven);
        // Rounding up may add a leading digit (9.99… to 10.0…), which leaves 16 significant digits;
        // round again.
        match rounded.scientific() {
            Some((carried, _)) if carried != first => {
                rounded.round(DOUBLE_DIGITS - 1 - carried, Rounding::HalfEven)
            }
            _ => rounded,
        }
    }

    /// Returns the decimal nearest to a double.
    pub fn from_f64_34_digits(x: f64) -> Decimal {
        if x.is_nan() {
            return Decimal::NAN;
        }
        if x.is_infinite() {
            return Decimal::infinity(x < 0.0);
        }
        if x == 0.0 {
            return Decimal::finite(x.is_sign_negative(), 0, 0);
        }
        if x.trunc() == x && x.abs() < INTEGERS_END {
            return Decimal::finite(x < 0.0, x.abs() as u128, 0);
        }
        // Rust's formatting rounds the double's exact value correctly, so convert through text with
        // 34 digits.
        let text = format!("{x:.33e}");
        let exact: Decimal = text.parse().unwrap_or(Decimal::NAN);
        exact.without_trailing_zeros()
    }

    fn without_trailing_zeros(self) -> Decimal {
        let DecimalKind::Finite { mut coefficient, mut exponent } = self.kind else { return self };
        while exponent < 0 && coefficient != 0 && coefficient % 10 == 0 {
            coefficient /= 10;
            exponent += 1;
        }
        Decimal::finite(self.negative, coefficient, exponent)
    }

    /// Returns the integer part, if it fits an `i64`.
    pub fn to_i64_truncating(self) -> Option<i64> {
        let (whole, _) = self.integer_part()?;
        let signed = i128::try_from(whole).ok()?;
        i64::try_from(if self.negative { -signed } else { signed }).ok()
    }

    /// Returns the value, if it is an integer that fits an `i64`.
    pub fn to_exact_i64(self) -> Option<i64> {
        let (_, fraction) = self.integer_part()?;
        if fraction { None } else { self.to_i64_truncating() }
    }

    /// Returns the nearest double (ties to even). Overflow gives infinity and underflow zero.
    pub fn to_f64(self) -> f64 {
        let magnitude = match self.kind {
            DecimalKind::Nan => return f64::NAN,
            DecimalKind::Infinity => f64::INFINITY,
            DecimalKind::Finite { coefficient: 0, .. } => 0.0,
            // Fast path: integers below 2^53 convert exactly.
            DecimalKind::Finite { coefficient, exponent: 0 } if coefficient < 1 << 53 => {
                coefficient as f64
            }
            DecimalKind::Finite { coefficient, exponent } => nearest_double(coefficient, exponent),
        };
        if self.negative { -magnitude } else { magnitude }
    }

    /// Returns the magnitude rounded toward zero to a finite double, and whether the result is
    /// inexact. Returns `None` for NaN and infinity.
    pub fn magnitude_toward_zero(self) -> Option<(f64, bool)> {
        let DecimalKind::Finite { coefficient, exponent } = self.kind else { return None };
        let nearest = self.to_f64().abs();
        if nearest.is_infinite() {
            return Some((f64::MAX, true));
        }
        if nearest == 0.0 {
            return Some((0.0, coefficient != 0));
        }
        Some(match exact::compare_to_f64(coefficient, exponent, nearest) {
            Ordering::Equal => (nearest, false),
            Ordering::Greater => (nearest, true),
            // Subtracting one from the bit pattern of a positive double gives the next smaller
            // double.
            Ordering::Less => (f64::from_bits(nearest.to_bits() - 1), true),
        })
    }

    /// Returns the integer part of the magnitude and whether there is a fraction. Returns `None`
    /// for NaN, infinity and integer parts of more than 34 digits.
    pub fn integer_part(self) -> Option<(u128, bool)> {
        let DecimalKind::Finite { coefficient, exponent } = self.kind else { return None };
        if coefficient == 0 {
            return Some((0, false));
        }
        if exponent >= 0 {
            let scale = 10u128.checked_pow(exponent.unsigned_abs())?;
            let whole = coefficient.checked_mul(scale)?;
            return (whole < COEFFICIENT_END).then_some((whole, false));
        }
        match 10u128.checked_pow(exponent.unsigned_abs()) {
            Some(scale) => Some((coefficient / scale, coefficient % scale != 0)),
            None => Some((0, coefficient != 0)),
        }
    }
}

/// Returns the double nearest to `coefficient * 10^exponent`, in about the same time for every value.
///
/// The standard library's parser takes tens of microseconds if the digits after the 19th decide the rounding.
/// It is therefore given only the leading digits, and an exact comparison decides such cases.
fn nearest_double(coefficient: u128, exponent: i32) -> f64 {
    const PARSED_DIGITS: u32 = 19;

    let digits = coefficient.checked_ilog10().map_or(0, |log| log + 1);
    let dropped_digits = digits.saturating_sub(PARSED_DIGITS);
    if dropped_digits == 0 {
        return parse_scientific(coefficient, exponent);
    }

    let leading = coefficient / 10_u128.pow(dropped_digits);
    let leading_exponent = exponent.saturating_add_unsigned(dropped_digits);
    let lower = parse_scientific(leading, leading_exponent);
    let upper = parse_scientific(leading + 1, leading_exponent);
    if lower == upper {
        return lower;
    }

    // Doubles have fewer than 19 digits, so the two are adjacent.
    match exact::compare_to_midpoint(coefficient, exponent, lower) {
        Ordering::Less => lower,
        Ordering::Equal if lower.to_bits().is_multiple_of(2) => lower,
        Ordering::Equal | Ordering::Greater => upper,
    }
}

/// Converts to a double via text, because the standard library's parser rounds correctly.
fn parse_scientific(coefficient: u128, exponent: i32) -> f64 {
    // The buffer is large enough for the 39 digits of a `u128`, the letter `e`, and a signed
    // exponent of up to ten digits.
    let mut text = [0u8; 64];
    let mut rest = text.as_mut_slice();
    let written = write!(rest, "{coefficient}e{exponent}");
    let free = rest.len();
    let used = text.get(..64 - free).unwrap_or_default();
    match (written, std::str::from_utf8(used).map(str::parse)) {
        (Ok(()), Ok(Ok(nearest))) => nearest,
        _ => f64::NAN,
    }
}
