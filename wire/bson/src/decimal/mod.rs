//! Decimal128 arithmetic, rounding, conversion and formatting (IEEE 754-2008).
//!
//! Results round half to even to 34 digits by default. Overflow gives infinity and underflow zero;
//! nothing panics. The encoding is:
//!
//! | bits 127 | 126..113 | 112..0 |
//! |---|---|---|
//! | sign | exponent + 6176 | coefficient, at most 10^34 - 1; a larger one counts as zero |
//! | sign | `11` exponent | coefficient always out of range: zero |
//! | sign | `11110...` | infinity |
//! | sign | `11111...` | NaN |

mod arithmetic;
mod compare;
mod convert;
mod exact;
mod functions;
mod rounding;
mod text;
mod wide;

pub use rounding::Rounding;
pub use text::ParseDecimalError;

use std::cmp::Ordering;

/// The maximum number of digits in a coefficient.
pub const DIGITS_MAX: u32 = 34;
/// The smallest exponent of a coefficient's last digit.
pub const EXPONENT_MIN: i32 = -6176;
/// The largest exponent of a coefficient's last digit.
pub const EXPONENT_MAX: i32 = 6111;
/// The exclusive upper bound of a coefficient.
pub(crate) const COEFFICIENT_END: u128 = 10u128.pow(DIGITS_MAX);

/// An unpacked Decimal128: a finite number, infinity or NaN.
#[derive(Clone, Copy, Debug)]
pub struct Decimal {
    pub(crate) negative: bool,
    pub(crate) kind: DecimalKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DecimalKind {
    Finite { coefficient: u128, exponent: i32 },
    Infinity,
    Nan,
}

impl Decimal {
    pub const ZERO: Decimal = Decimal::finite(false, 0, 0);
    pub const ONE: Decimal = Decimal::finite(false, 1, 0);
    pub const NAN: Decimal = Decimal { negative: false, kind: DecimalKind::Nan };
    pub const INFINITY: Decimal = Decimal { negative: false, kind: DecimalKind::Infinity };
    pub const NEGATIVE_INFINITY: Decimal = Decimal { negative: true, kind: DecimalKind::Infinity };

    pub(crate) const fn finite(negative: bool, coefficient: u128, exponent: i32) -> Decimal {
        Decimal { negative, kind: DecimalKind::Finite { coefficient, exponent } }
    }

    pub(crate) const fn infinity(negative: bool) -> Decimal {
        Decimal { negative, kind: DecimalKind::Infinity }
    }

    pub fn from_bytes(bytes: [u8; 16]) -> Decimal {
        let bits = u128::from_le_bytes(bytes);
        let negative = bits >> 127 == 1;
        match (bits >> 122) & 0x1F {
            0x1F => return Decimal { negative, kind: DecimalKind::Nan },
            0x1E => return Decimal::infinity(negative),
            _ => {}
        }
        // If the two bits after the sign are `11`, the exponent starts two bits later and the
        // coefficient is out of range.
        let long = (bits >> 125) & 0b11 == 0b11;
        let biased = if long { bits >> 111 } else { bits >> 113 } & 0x3FFF;
        let coefficient = if long { 0 } else { bits & ((1 << 113) - 1) };
        let coefficient = if coefficient < COEFFICIENT_END { coefficient } else { 0 };
        let exponent = biased as i32 + EXPONENT_MIN;
        Decimal::finite(negative, coefficient, exponent)
    }

    pub fn to_bytes(self) -> [u8; 16] {
        let sign = u128::from(self.negative) << 127;
        let bits = match self.kind {
            DecimalKind::Nan => 0x1F << 122,
            DecimalKind::Infinity => 0x1E << 122,
            DecimalKind::Finite { coefficient, exponent } => {
                let biased = exponent.clamp(EXPONENT_MIN, EXPONENT_MAX) - EXPONENT_MIN;
                (u128::from(biased.unsigned_abs()) << 113) | coefficient
            }
        };
        (sign | bits).to_le_bytes()
    }

    pub fn is_nan(self) -> bool {
        self.kind == DecimalKind::Nan
    }

    pub fn is_infinite(self) -> bool {
        self.kind == DecimalKind::Infinity
    }

    pub fn is_finite(self) -> bool {
        matches!(self.kind, DecimalKind::Finite { .. })
    }

    /// Returns whether the value is +0 or -0, with any exponent.
    pub fn is_zero(self) -> bool {
        matches!(self.kind, DecimalKind::Finite { coefficient: 0, .. })
    }

    /// Returns whether the sign bit is set, including for -0 and NaN.
    pub fn is_negative(self) -> bool {
        self.negative
    }
}

impl PartialEq for Decimal {
    /// Equality by value: `1.0` equals `1.00`, NaN equals NaN.
    fn eq(&self, other: &Decimal) -> bool {
        self.compare(*other) == Ordering::Equal
    }
}

/// Returns the number of decimal digits of `n`; zero has one digit.
pub(crate) fn digit_count(n: u128) -> u32 {
    n.checked_ilog10().unwrap_or(0) + 1
}

/// Returns `10^n`, for `n` up to 38.
pub(crate) fn pow10(n: u32) -> u128 {
    10u128.saturating_pow(n)
}

#[cfg(test)]
mod tests;
