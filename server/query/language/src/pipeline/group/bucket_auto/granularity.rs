//! The `granularity` option of `$bucketAuto`, which rounds boundaries to a preferred number series
//! (ISO 3, IEC 60063) scaled by powers of ten, or to powers of two.

use crate::expression::Evaluated;
use quire_bson::{Decimal, Number};
use quire_errors::{CommandError, Result};
use std::cmp::Ordering;

#[derive(Clone, Copy, Debug)]
pub(super) enum Granularity {
    /// Uses every `n`th number of a preferred number series.
    Series(&'static [u16], usize),
    PowersOfTwo,
}

const NAMES: &[(&str, Granularity)] = &[
    ("1-2-5", Granularity::Series(&[10, 20, 50], 1)),
    ("E6", Granularity::Series(E24, 4)),
    ("E12", Granularity::Series(E24, 2)),
    ("E24", Granularity::Series(E24, 1)),
    ("E48", Granularity::Series(E192, 4)),
    ("E96", Granularity::Series(E192, 2)),
    ("E192", Granularity::Series(E192, 1)),
    ("POWERSOF2", Granularity::PowersOfTwo),
    ("R5", Granularity::Series(R80, 16)),
    ("R10", Granularity::Series(R80, 8)),
    ("R20", Granularity::Series(R80, 4)),
    ("R40", Granularity::Series(R80, 2)),
    ("R80", Granularity::Series(R80, 1)),
];

const E24: &[u16] = &[
    10, 11, 12, 13, 15, 16, 18, 20, 22, 24, 27, 30, 33, 36, 39, 43, 47, 51, 56, 62, 68, 75, 82, 91,
];

const E192: &[u16] = &[
    100, 101, 102, 104, 105, 106, 107, 109, 110, 111, 113, 114, 115, 117, 118, 120, 121, 123, 124,
    126, 127, 129, 130, 132, 133, 135, 137, 138, 140, 142, 143, 145, 147, 149, 150, 152, 154, 156,
    158, 160, 162, 164, 165, 167, 169, 172, 174, 176, 178, 180, 182, 184, 187, 189, 191, 193, 196,
    198, 200, 203, 205, 208, 210, 213, 215, 218, 221, 223, 226, 229, 232, 234, 237, 240, 243, 246,
    249, 252, 255, 258, 261, 264, 267, 271, 274, 277, 280, 284, 287, 291, 294, 298, 301, 305, 309,
    312, 316, 320, 324, 328, 332, 336, 340, 344, 348, 352, 357, 361, 365, 370, 374, 379, 383, 388,
    392, 397, 402, 407, 412, 417, 422, 427, 432, 437, 442, 448, 453, 459, 464, 470, 475, 481, 487,
    493, 499, 505, 511, 517, 523, 530, 536, 542, 549, 556, 562, 569, 576, 583, 590, 597, 604, 612,
    619, 626, 634, 642, 649, 657, 665, 673, 681, 690, 698, 706, 715, 723, 732, 741, 750, 759, 768,
    777, 787, 796, 806, 816, 825, 835, 845, 856, 866, 876, 887, 898, 909, 920, 931, 942, 953, 965,
    976, 988,
];

const R80: &[u16] = &[
    100, 103, 106, 109, 112, 115, 118, 122, 125, 128, 132, 136, 140, 145, 150, 155, 160, 165, 170,
    175, 180, 185, 190, 195, 200, 206, 212, 218, 224, 230, 236, 243, 250, 258, 265, 272, 280, 290,
    300, 307, 315, 325, 335, 345, 355, 365, 375, 387, 400, 412, 425, 437, 450, 462, 475, 487, 500,
    515, 530, 545, 560, 580, 600, 615, 630, 650, 670, 690, 710, 730, 750, 775, 800, 825, 850, 875,
    900, 925, 950, 975,
];

const ZERO: Number = Number::Int32(0);
const TEN: Number = Number::Int32(10);

impl Granularity {
    pub(super) fn named(name: &str) -> Result<Granularity> {
        let known = NAMES.iter().find(|(known, _)| *known == name);
        known.map(|(_, granularity)| *granularity).ok_or_else(|| {
            CommandError::location(40257, format!("Unknown rounding granularity '{name}'"))
        })
    }

    /// Returns the smallest series number greater than `number`. Zero and infinity are returned
    /// unchanged.
    pub(super) fn above(self, number: Number) -> Number {
        match self {
            _ if number.is_zero() || number.is_infinite() => number,
            Granularity::Series(numbers, every) => {
                let (mut steps, next) = steps(numbers, every, number, Ordering::is_ge);
                steps.find(|step| step.compare(number).is_gt()).unwrap_or(next)
            }
            Granularity::PowersOfTwo => {
                // Start one power of two lower, because the logarithm is inexact.
                let mut exponent = log2(number).floor() as i32 - 1;
                while power_of_two(exponent, number).compare(number).is_le() {
                    exponent += 1;
                }
                power_of_two(exponent, number)
            }
        }
    }

    /// Returns the largest number in the granularity's series that is less than `number`. Zero and
    /// infinity are returned unchanged.
    pub(super) fn below(self, number: Number) -> Number {
        match self {
            _ if number.is_zero() || number.is_infinite() => number,
            Granularity::Series(numbers, every) => {
                let (steps, next) = steps(numbers, every, number, Ordering::is_gt);
                let below = steps.take_while(|step| step.compare(number).is_lt());
                below.last().unwrap_or(next)
            }
            Granularity::PowersOfTwo => {
                let mut exponent = log2(number).ceil() as i32 + 1;
                while power_of_two(exponent, number).compare(number).is_ge() {
                    exponent -= 1;
                }
                power_of_two(exponent, number)
            }
        }
    }
}

/// Returns the preferred numbers between the powers of ten around `number`, and the first one after
/// them. `is_beyond` decides the range of a boundary value.
fn steps(
    numbers: &'static [u16],
    every: usize,
    number: Number,
    is_beyond: fn(Ordering) -> bool,
) -> (impl Iterator<Item = Number>, Number) {
    let mut steps = numbers.iter().step_by(every).map(|step| Number::Double(f64::from(*step)));
    let first = steps.next().unwrap_or(TEN);
    let one = match number {
        Number::Decimal(_) => Number::Decimal(Decimal::from(1)),
        _ => Number::Double(1.0),
    };
    let begins = |decade: Decade| is_beyond(number.compare(decade.step(first)));
    let (mut decade, mut next) = (Decade::Times(one), Decade::Times(one * TEN));
    while begins(next) {
        (decade, next) = (next, next.above());
    }
    while !begins(decade) {
        (decade, next) = (decade.below(), decade);
    }
    let steps = std::iter::once(first).chain(steps).map(move |step| decade.step(step));
    (steps, next.step(first))
}

/// The power of ten by which a series is multiplied or divided. Division avoids rounding errors:
/// 560 * 0.01 is not exactly 5.6.
#[derive(Clone, Copy)]
enum Decade {
    Times(Number),
    Over(Number),
}

impl Decade {
    fn step(self, number: Number) -> Number {
        match self {
            Decade::Times(power) => number * power,
            Decade::Over(power) => number.divided_by(power).unwrap_or(number),
        }
    }

    fn above(self) -> Decade {
        match self {
            Decade::Times(power) => Decade::Times(power * TEN),
            Decade::Over(power) => Decade::Over(power.divided_by(TEN).unwrap_or(power)),
        }
    }

    fn below(self) -> Decade {
        match self {
            Decade::Times(power) if power.compare(TEN).is_lt() => Decade::Over(power * TEN),
            Decade::Times(power) => Decade::Times(power.divided_by(TEN).unwrap_or(power)),
            Decade::Over(power) => Decade::Over(power * TEN),
        }
    }
}

fn log2(number: Number) -> f64 {
    match number {
        Number::Decimal(x) => (x.ln() / Decimal::from(2).ln()).to_f64(),
        x => x.to_f64().log2(),
    }
}

/// Returns 2^`exponent`: a decimal if `like` is a decimal, otherwise the narrowest type that fits.
fn power_of_two(exponent: i32, like: Number) -> Number {
    match (like, exponent) {
        (Number::Decimal(_), _) => Number::Decimal(Decimal::from(2).pow(Decimal::from(exponent))),
        (_, 0..=30) => Number::Int32(1 << exponent),
        (_, 31..=62) => Number::Int64(1 << exponent),
        _ => Number::Double(2_f64.powf(f64::from(exponent))),
    }
}

/// Rejects values that cannot be rounded: non-numbers, NaN and negative numbers.
pub(super) fn check(value: &Evaluated<'_>) -> Result<()> {
    let reject = |number, message: &str| {
        Err(CommandError::location(
            number,
            format!("$bucketAuto can specify a 'granularity' with {message}"),
        ))
    };
    match value.number() {
        None => {
            let name = match value {
                Evaluated::Missing => "missing",
                value => value.with_raw(|value| value.type_name()),
            };
            reject(40258, &format!("numeric boundaries only, but found a value with type: {name}"))
        }
        Some(number) if number.is_nan() => {
            reject(40259, "numeric boundaries only, but found a NaN")
        }
        Some(number) if number.compare(ZERO).is_lt() => {
            reject(40260, "non-negative numbers only, but found a negative number")
        }
        Some(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::{Granularity, NAMES};
    use quire_bson::Number;

    #[test]
    fn rounds_to_adjacent_series_numbers() {
        for (name, number, below, above) in [
            ("R5", 1.0, 0.63, 1.6),
            ("R5", 64.0, 63.0, 100.0),
            ("R80", 0.9, 0.875, 0.925),
            ("R80", 103.0, 100.0, 106.0),
            ("R40", 5.6, 5.3, 6.0),
            ("1-2-5", 500.0, 200.0, 1000.0),
            ("E6", 0.8, 0.68, 1.0),
            ("E12", 99.0, 82.0, 100.0),
            ("E24", 1e21, 9.1e20, 1.1e21),
            ("E48", 105.0, 100.0, 110.0),
            ("E96", 105.0, 102.0, 107.0),
            ("E192", 105.0, 104.0, 106.0),
            ("POWERSOF2", 8.0, 4.0, 16.0),
            ("POWERSOF2", 0.3, 0.25, 0.5),
            ("POWERSOF2", 3e18, 2_305_843_009_213_693_952.0, 4_611_686_018_427_387_904.0),
        ] {
            let granularity = Granularity::named(name).unwrap();
            let near = |found: Number, expected: f64| {
                assert!(
                    (found.to_f64() / expected - 1.0).abs() < 1e-15,
                    "{name} {number} {found:?}"
                );
            };
            near(granularity.below(Number::Double(number)), below);
            near(granularity.above(Number::Double(number)), above);
            let decimal = Number::Decimal(Number::Double(number).to_decimal());
            near(granularity.below(decimal), below);
            near(granularity.above(decimal), above);
        }
    }

    #[test]
    fn rounding_terminates_for_extreme_values() {
        let largest = "9.999999999999999999999999999999999E+6144";
        let ends =
            [Number::Double(f64::MAX), Number::Double(5e-324), Number::Double(f64::INFINITY)];
        let decimals = [largest, "1E-6176", "Infinity", "0"].map(|text| {
            let decimal: quire_bson::Decimal128 = text.parse().unwrap();
            Number::Decimal(quire_bson::Decimal::from_bytes(decimal.bytes()))
        });
        let integers = [Number::Int64(i64::MAX), Number::Int32(1), Number::Int32(0)];
        for number in ends.into_iter().chain(decimals).chain(integers) {
            for (name, granularity) in NAMES {
                let (below, above) = (granularity.below(number), granularity.above(number));
                assert!(below.compare(number).is_le(), "{name} {number:?} {below:?}");
                assert!(above.compare(number).is_ge(), "{name} {number:?} {above:?}");
            }
        }
    }
}
