//! 256-bit unsigned integers, for intermediate results of Decimal128 arithmetic.
//!
//! Callers keep values within 76 digits, so nothing overflows. Values that fit 128 bits use native
//! division.

use super::{digit_count, pow10};
use std::cmp::Ordering;

pub(super) const WIDE_DIGITS_MAX: u32 = 76;
/// The largest power of ten to scale by in one step.
const STEP_MAX: u32 = 38;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Wide {
    high: u128,
    low: u128,
}

impl From<u128> for Wide {
    fn from(low: u128) -> Wide {
        Wide { high: 0, low }
    }
}

impl Wide {
    pub(super) fn product(a: u128, b: u128) -> Wide {
        const HALF: u128 = u64::MAX as u128;
        if let Some(low) = a.checked_mul(b) {
            return Wide::from(low);
        }
        let (a1, a0, b1, b0) = (a >> 64, a & HALF, b >> 64, b & HALF);
        let (low, middle1, middle2, high) = (a0 * b0, a1 * b0, a0 * b1, a1 * b1);
        // A sum of three 64-bit values cannot overflow a `u128`.
        let carry = (low >> 64) + (middle1 & HALF) + (middle2 & HALF);
        Wide {
            high: high + (middle1 >> 64) + (middle2 >> 64) + (carry >> 64),
            low: (carry << 64) | (low & HALF),
        }
    }

    pub(super) fn is_zero(self) -> bool {
        self.high == 0 && self.low == 0
    }

    pub(super) fn narrow(self) -> Option<u128> {
        (self.high == 0).then_some(self.low)
    }

    pub(super) fn add(self, other: Wide) -> Wide {
        let (low, carry) = self.low.overflowing_add(other.low);
        let high = self.high.wrapping_add(other.high).wrapping_add(u128::from(carry));
        Wide { high, low }
    }

    /// Returns `self - other`, which must not be negative.
    fn minus(self, other: Wide) -> Wide {
        let (low, borrow) = self.low.overflowing_sub(other.low);
        let high = self.high.wrapping_sub(other.high).wrapping_sub(u128::from(borrow));
        Wide { high, low }
    }

    /// Returns the absolute difference and the ordering of the operands.
    pub(super) fn difference(self, other: Wide) -> (Wide, Ordering) {
        match self.cmp(&other) {
            Ordering::Less => (other.minus(self), Ordering::Less),
            order => (self.minus(other), order),
        }
    }

    /// Multiplies by `10^power`. The result must not exceed 76 digits.
    pub(super) fn scaled_up(self, power: u32) -> Wide {
        let mut scaled = self;
        let mut left = power;
        while left > 0 {
            let step = left.min(STEP_MAX);
            let factor = pow10(step);
            let low = Wide::product(scaled.low, factor);
            let high = scaled.high.wrapping_mul(factor);
            scaled = Wide { high: low.high.wrapping_add(high), low: low.low };
            left -= step;
        }
        scaled
    }

    /// Returns quotient and remainder. The divisor must be non-zero and below 2^127.
    pub(super) fn div_rem(self, divisor: u128) -> (Wide, u128) {
        if divisor == 0 {
            return (Wide::from(0), 0);
        }
        if self.high == 0 {
            return (Wide::from(self.low / divisor), self.low % divisor);
        }
        let mut quotient = Wide { high: self.high / divisor, low: 0 };
        let mut remainder = self.high % divisor;
        // The remainder is less than the divisor, so shifting it left cannot overflow.
        for bit in (0..128).rev() {
            remainder = (remainder << 1) | ((self.low >> bit) & 1);
            if remainder >= divisor {
                remainder -= divisor;
                quotient.low |= 1 << bit;
            }
        }
        (quotient, remainder)
    }

    /// Returns the number of decimal digits; zero has one digit.
    pub(super) fn digits(self) -> u32 {
        match self.narrow() {
            Some(low) => digit_count(low),
            None => {
                let (top, _) = self.div_rem(pow10(37));
                37 + top.digits()
            }
        }
    }

    pub(super) fn is_odd(self) -> bool {
        self.low & 1 == 1
    }
}
