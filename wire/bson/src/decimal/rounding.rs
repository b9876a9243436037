//! Rounding of exact results to the precision and exponent range of Decimal128.

use super::wide::Wide;
use super::{
    COEFFICIENT_END, DIGITS_MAX, Decimal, DecimalKind, EXPONENT_MAX, EXPONENT_MIN, digit_count,
    pow10,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rounding {
    HalfEven,
    TowardZero,
    /// Rounds toward negative infinity.
    Floor,
    /// Rounds toward positive infinity.
    Ceiling,
}

/// The largest number of decimal digits that one division can remove during rounding.
const DROP_MAX: u32 = 37;

fn drop_digits(coefficient: Wide, count: u32, negative: bool, rounding: Rounding) -> Wide {
    let (mut kept, mut part, mut scale) = (coefficient, 0u128, 1u128);
    let mut sticky = false;
    let mut left = count;
    while left > 0 && !(kept.is_zero() && part == 0) {
        let step = left.min(DROP_MAX);
        sticky |= part != 0;
        scale = pow10(step);
        (kept, part) = kept.div_rem(scale);
        left -= step;
    }
    if part == 0 && !sticky {
        return kept;
    }
    let up = match rounding {
        Rounding::TowardZero => false,
        Rounding::Floor => negative,
        Rounding::Ceiling => !negative,
        Rounding::HalfEven => match part.cmp(&(scale / 2)) {
            std::cmp::Ordering::Less => false,
            std::cmp::Ordering::Greater => true,
            std::cmp::Ordering::Equal => sticky || kept.is_odd(),
        },
    };
    if up { kept.add(Wide::from(1)) } else { kept }
}

/// Returns the decimal nearest to `coefficient * 10^exponent` (ties to even), keeping the exponent
/// if possible.
pub(super) fn round_to_nearest(negative: bool, coefficient: Wide, exponent: i64) -> Decimal {
    if coefficient.is_zero() {
        let range = i64::from(EXPONENT_MIN)..=i64::from(EXPONENT_MAX);
        let exponent = exponent.clamp(*range.start(), *range.end());
        return Decimal::finite(negative, 0, exponent as i32);
    }
    let excess = i64::from(coefficient.digits()) - i64::from(DIGITS_MAX);
    let below = i64::from(EXPONENT_MIN).saturating_sub(exponent);
    let count = excess.max(below).max(0);
    let dropped = u32::try_from(count).unwrap_or(u32::MAX);
    let kept = drop_digits(coefficient, dropped, negative, Rounding::HalfEven);
    let mut exponent = exponent.saturating_add(count);
    let mut kept = kept.narrow().unwrap_or(COEFFICIENT_END);
    if kept == COEFFICIENT_END {
        kept /= 10;
        exponent += 1;
    }
    let above = exponent.saturating_sub(i64::from(EXPONENT_MAX));
    if above > 0 {
        // A short coefficient can be padded with zeros to bring the exponent into range.
        let spare_digits = i64::from(DIGITS_MAX - digit_count(kept));
        if above > spare_digits {
            return Decimal::infinity(negative);
        }
        kept *= pow10(above as u32);
        exponent = i64::from(EXPONENT_MAX);
    }
    Decimal::finite(negative, kept, exponent as i32)
}

impl Decimal {
    /// Rescales to the given exponent, padding with zeros or rounding. Returns `None` for NaN,
    /// infinity and results of more than 34 digits.
    pub fn quantize(self, exponent: i32, rounding: Rounding) -> Option<Decimal> {
        let DecimalKind::Finite { coefficient, exponent: from } = self.kind else { return None };
        if !(EXPONENT_MIN..=EXPONENT_MAX).contains(&exponent) {
            return None;
        }
        let quantized = if from >= exponent {
            let padding = (from - exponent).unsigned_abs();
            if coefficient != 0 && digit_count(coefficient) + padding > DIGITS_MAX {
                return None;
            }
            if coefficient == 0 { 0 } else { coefficient * pow10(padding) }
        } else {
            let count = (exponent - from).unsigned_abs();
            drop_digits(coefficient.into(), count, self.negative, rounding).narrow()?
        };
        (quantized < COEFFICIENT_END).then_some(Decimal::finite(self.negative, quantized, exponent))
    }

    /// Pads the coefficient to 34 digits, as far as the exponent range allows.
    pub fn padded(self) -> Decimal {
        let DecimalKind::Finite { coefficient, exponent } = self.kind else { return self };
        if coefficient == 0 {
            return self;
        }
        let padding = (DIGITS_MAX - digit_count(coefficient)) as i32;
        let exponent = exponent.saturating_sub(padding).max(EXPONENT_MIN);
        self.quantize(exponent, Rounding::HalfEven).unwrap_or(self)
    }

    /// Rounds to `places` decimal places (left of the point if negative). Returns the value
    /// unchanged if the result would need more than 34 digits.
    pub fn round(self, places: i32, rounding: Rounding) -> Decimal {
        self.quantize(places.saturating_neg(), rounding).unwrap_or(self)
    }
}
