//! Exact comparison of a decimal with a double of nearly the same value.
//!
//! Uses fixed-size big integers, without allocation. `c * 10^e` is compared with `m * 2^k` by
//! comparing `c * 5^e * 2^(e-k)` with `m`, moving negative powers to the other side.

use std::cmp::Ordering;

/// The number of 64-bit limbs needed to compare a 34-digit decimal with its nearest double, for any
/// value from 2^-1075 to 2^1024.
const LIMBS: usize = 24;
/// The largest `n` for which `5^n` fits in a `u64`.
const FIVES_MAX: u32 = 27;

/// An unsigned integer, least significant limb first.
struct Limbs {
    limbs: [u64; LIMBS],
    /// Set when a product or shift overflowed. An overflowed number compares greater than any
    /// number that did not overflow.
    overflowed: bool,
}

/// Compares `coefficient * 10^exponent` with the positive finite `double`.
pub(super) fn compare_to_f64(coefficient: u128, exponent: i32, double: f64) -> Ordering {
    let (mantissa, power) = decompose(double);
    compare_to_binary(coefficient, exponent, mantissa, power)
}

/// Compares `coefficient * 10^exponent` with the value halfway between the finite `double`, which must not be
/// negative, and its successor.
pub(super) fn compare_to_midpoint(coefficient: u128, exponent: i32, double: f64) -> Ordering {
    let (mantissa, power) = decompose(double);
    compare_to_binary(coefficient, exponent, 2 * mantissa + 1, power - 1)
}

/// Compares `coefficient * 10^exponent` with `mantissa * 2^power`.
fn compare_to_binary(coefficient: u128, exponent: i32, mantissa: u64, power: i32) -> Ordering {
    let mut left = Limbs::new(coefficient);
    let mut right = Limbs::new(u128::from(mantissa));
    let fives = exponent.unsigned_abs();
    if exponent >= 0 {
        left.multiply_by_power_of_five(fives);
    } else {
        right.multiply_by_power_of_five(fives);
    }
    let twos = exponent - power;
    if twos >= 0 {
        left.shift_left(twos.unsigned_abs());
    } else {
        right.shift_left(twos.unsigned_abs());
    }
    left.compare(&right)
}

/// Splits a positive finite double into an integer mantissa and a power of two.
pub(super) fn decompose(double: f64) -> (u64, i32) {
    let bits = double.to_bits();
    let fraction = bits & ((1 << 52) - 1);
    match ((bits >> 52) & 0x7FF) as i32 {
        0 => (fraction, -1074),
        biased => (fraction | (1 << 52), biased - 1075),
    }
}

impl Limbs {
    fn new(n: u128) -> Limbs {
        let mut limbs = [0; LIMBS];
        limbs[0] = n as u64;
        limbs[1] = (n >> 64) as u64;
        Limbs { limbs, overflowed: false }
    }

    fn multiply(&mut self, factor: u64) {
        let mut carry = 0u128;
        for limb in &mut self.limbs {
            // The product plus carry is at most (2^64-1)^2 + 2^64-1, which fits in a `u128`.
            let product = u128::from(*limb) * u128::from(factor) + carry;
            *limb = product as u64;
            carry = product >> 64;
        }
        self.overflowed |= carry != 0;
    }

    fn multiply_by_power_of_five(&mut self, mut power: u32) {
        while power > 0 && !self.overflowed {
            let step = power.min(FIVES_MAX);
            self.multiply(5u64.pow(step));
            power -= step;
        }
    }

    fn shift_left(&mut self, bits: u32) {
        let whole = (bits / 64) as usize;
        let rest = bits % 64;
        if whole >= LIMBS {
            self.overflowed |= self.limbs.iter().any(|&limb| limb != 0);
            self.limbs = [0; LIMBS];
            return;
        }
        self.overflowed |= self.limbs[LIMBS - whole..].iter().any(|&limb| limb != 0);
        self.limbs.copy_within(0..LIMBS - whole, whole);
        self.limbs[..whole].fill(0);
        if rest > 0 {
            self.multiply(1 << rest);
        }
    }

    fn compare(&self, other: &Limbs) -> Ordering {
        self.overflowed
            .cmp(&other.overflowed)
            .then_with(|| self.limbs.iter().rev().cmp(other.limbs.iter().rev()))
    }
}
