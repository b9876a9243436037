//! Decimal128 roots, powers, logarithms and trigonometric functions.
//!
//! Computed in 113-bit binary floating point, as in MongoDB, so that the last digits match.
//! Overflow is detected beforehand, because `dashu-float` numbers could use unbounded memory.

use super::{DIGITS_MAX, Decimal, DecimalKind, EXPONENT_MAX, EXPONENT_MIN, Rounding, digit_count};
use dashu_float::round::mode::HalfEven;
use dashu_float::{Context, FBig, FpResult, Repr};

type Binary = FBig<HalfEven, 2>;

/// The precision of IEEE binary128, in bits.
const PRECISION: usize = 113;
/// Precision for multi-step computations, so that only the last step rounds.
const WORKING_PRECISION: usize = PRECISION + 67;
/// A binary floating-point result is converted to Decimal128 via a string with this many digits.
/// Using more than 34 ensures that only the final conversion rounds.
const TEXT_DIGITS: usize = 60;
/// Beyond this magnitude `exp` overflows or underflows Decimal128.
const EXPONENTIAL_END: f64 = 15_000.0;
/// Beyond this magnitude `tanh` is ±1 to all 34 digits.
const TANGENT_END: f64 = 100.0;
/// A result whose base-10 logarithm exceeds this magnitude overflows or underflows Decimal128.
const LOG10_LIMIT: f64 = 6_250.0;

impl Decimal {
    pub const RADIANS_IN_DEGREE: Decimal =
        Decimal::finite(false, 1_745_329_251_994_329_576_923_690_768_488_613, -35);
    pub const DEGREES_IN_RADIAN: Decimal =
        Decimal::finite(false, 5_729_577_951_308_232_087_679_815_481_410_517, -32);
    const LARGEST: Decimal = Decimal::finite(false, 10u128.pow(DIGITS_MAX) - 1, EXPONENT_MAX);
    const SMALLEST_ZERO: Decimal = Decimal::finite(false, 0, EXPONENT_MIN);

    fn zero(negative: bool) -> Decimal {
        Decimal::finite(negative, 0, 0)
    }

    /// Returns the nearest binary float with `precision` bits, or `None` for NaN and infinity.
    fn to_binary(self, precision: usize) -> Option<Binary> {
        let DecimalKind::Finite { coefficient, exponent } = self.kind else { return None };
        let magnitude = coefficient as i128;
        let significand = if self.negative { -magnitude } else { magnitude };
        let exact = FBig::<HalfEven, 10>::from_parts(significand.into(), exponent as isize);
        Some(exact.with_base_and_precision::<2>(precision).value())
    }

    fn from_binary(value: Binary) -> Decimal {
        if value.repr().is_infinite() {
            return Decimal::infinity(value.to_f64().value() < 0.0);
        }
        let digits = value.with_base_and_precision::<10>(TEXT_DIGITS).value();
        let text = format!("{}e{}", digits.repr().significand(), digits.repr().exponent());
        let result: Decimal = text.parse().unwrap_or(Decimal::NAN);
        match result.kind {
            // Write out trailing zeros where possible: `100` instead of `1E+2`.
            DecimalKind::Finite { exponent: 1.., .. } => {
                result.quantize(0, Rounding::HalfEven).unwrap_or(result)
            }
            _ => result,
        }
    }

    fn apply(
        self,
        function: impl FnOnce(&Context<HalfEven>, &Repr<2>) -> FpResult<Binary>,
    ) -> Decimal {
        let Some(x) = self.to_binary(PRECISION) else { return Decimal::NAN };
        match function(&Context::new(PRECISION), x.repr()) {
            Ok(result) => Decimal::from_binary(result.value()),
            Err(_) => Decimal::NAN,
        }
    }

    /// Applies an odd function such as sine, preserving the sign of a zero input.
    fn apply_odd(
        self,
        function: impl FnOnce(&Context<HalfEven>, &Repr<2>) -> FpResult<Binary>,
    ) -> Decimal {
        if self.is_zero() { Decimal::zero(self.negative) } else { self.apply(function) }
    }

    /// Returns the square root with the preferred exponent of IEEE 754-2008, or NaN for negative
    /// input.
    #[must_use]
    pub fn sqrt(self) -> Decimal {
        let (coefficient, exponent) = match self.kind {
            DecimalKind::Finite { coefficient, exponent } => (coefficient, exponent),
            DecimalKind::Infinity if !self.negative => return self,
            _ => return Decimal::NAN,
        };
        let preferred = exponent.div_euclid(2);
        if coefficient == 0 {
            return Decimal::finite(self.negative, 0, preferred);
        }
        if self.negative {
            return Decimal::NAN;
        }
        let x = Repr::<10>::new((coefficient as i128).into(), exponent as isize);
        let context = Context::<HalfEven>::new(DIGITS_MAX as usize);
        let Ok(root) = context.sqrt(&x) else { return Decimal::NAN };
        let root = root.value();
        let text = format!("{}e{}", root.repr().significand(), root.repr().exponent());
        let root: Decimal = text.parse().unwrap_or(Decimal::NAN);
        let DecimalKind::Finite { coefficient: digits, exponent: from } = root.kind else {
            return root;
        };
        // To test whether the root is exact, square it. Only a root of at most 17 digits can be
        // squared without rounding.
        let exact = 2 * digit_count(digits) <= DIGITS_MAX + 1 && root * root == self;
        let wanted = if exact { preferred } else { EXPONENT_MIN };
        // Append trailing zeros to approach the target exponent, up to 34 digits.
        let spare_digits = (DIGITS_MAX - digit_count(digits)) as i32;
        let exponent = wanted.max(from - spare_digits);
        root.quantize(exponent, Rounding::HalfEven).unwrap_or(root)
    }

    #[must_use]
    pub fn exp(self) -> Decimal {
        match self.to_f64() {
            x if x > EXPONENTIAL_END => Decimal::INFINITY,
            x if x == f64::NEG_INFINITY && self.is_infinite() => Decimal::ZERO,
            x if x < -EXPONENTIAL_END => Decimal::SMALLEST_ZERO,
            _ => self.apply(|context, x| context.exp(x, None)),
        }
    }

    /// Returns the natural logarithm: negative infinity for zero, NaN for negative input.
    #[must_use]
    pub fn ln(self) -> Decimal {
        if self.is_infinite() && !self.negative {
            return self;
        }
        self.apply(|context, x| context.ln(x, None))
    }

    #[must_use]
    pub fn log10(self) -> Decimal {
        if self.is_infinite() && !self.negative {
            return self;
        }
        self.apply(|context, x| {
            let working = Context::<HalfEven>::new(WORKING_PRECISION);
            let ten = Repr::<2>::new(10.into(), 0);
            let (x, ten) = (working.ln(x, None)?.value(), working.ln(&ten, None)?.value());
            Ok((x / ten).with_precision(context.precision()))
        })
    }

    /// Raises the value to `exponent`, padding the result to 34 digits: 2^3 is
    /// 8.000000000000000000000000000000000.
    #[must_use]
    pub fn pow(self, exponent: Decimal) -> Decimal {
        self.raised(exponent) + Decimal::SMALLEST_ZERO
    }

    fn raised(self, exponent: Decimal) -> Decimal {
        if exponent.is_zero() {
            return Decimal::ONE;
        }
        if self.is_nan() || exponent.is_nan() {
            return Decimal::NAN;
        }
        let is_odd = (exponent % Decimal::from(2)).abs() == Decimal::ONE;
        let negative = self.negative && is_odd;
        let size = match (self.approximate_log10(), exponent.is_infinite()) {
            (0.0, true) => return Decimal::ONE,
            (approximate_log10, true) if (approximate_log10 > 0.0) != exponent.negative => {
                f64::INFINITY
            }
            (_, true) => f64::NEG_INFINITY,
            (approximate_log10, false) => approximate_log10 * exponent.to_f64(),
        };
        if size > LOG10_LIMIT {
            return Decimal::infinity(negative);
        }
        if size < -LOG10_LIMIT {
            return Decimal::finite(negative, 0, EXPONENT_MIN);
        }
        let (Some(x), Some(y)) =
            (self.to_binary(WORKING_PRECISION), exponent.to_binary(WORKING_PRECISION))
        else {
            return Decimal::NAN;
        };
        match Context::<HalfEven>::new(WORKING_PRECISION).powf(x.repr(), y.repr(), None) {
            Ok(power) => Decimal::from_binary(power.value()),
            Err(_) => Decimal::NAN,
        }
    }

    /// Returns the approximate base-10 logarithm of the magnitude; infinite for zero and infinity.
    fn approximate_log10(self) -> f64 {
        match self.scientific() {
            None => f64::INFINITY,
            Some((_, 0)) => f64::NEG_INFINITY,
            // The coefficient is padded to 34 digits, so divide it by 10^33 to get the significand.
            Some((first, filled)) => f64::from(first) + (filled as f64).log10() - 33.0,
        }
    }

    #[must_use]
    pub fn sin(self) -> Decimal {
        self.apply_odd(|context, x| context.sin(x, None))
    }

    #[must_use]
    pub fn cos(self) -> Decimal {
        self.apply(|context, x| context.cos(x, None))
    }

    #[must_use]
    pub fn tan(self) -> Decimal {
        self.apply_odd(|context, x| context.tan(x, None))
    }

    #[must_use]
    pub fn asin(self) -> Decimal {
        self.apply_odd(|context, x| context.asin(x, None))
    }

    #[must_use]
    pub fn acos(self) -> Decimal {
        self.apply(|context, x| context.acos(x, None))
    }

    #[must_use]
    pub fn atan(self) -> Decimal {
        // Replace infinity with the largest finite value, whose arctangent is the same to 34
        // digits.
        let x = if self.is_infinite() { Decimal::LARGEST.with_sign(self.negative) } else { self };
        x.apply_odd(|context, x| context.atan(x, None))
    }

    /// Returns the four-quadrant arctangent of `self / x`.
    #[must_use]
    pub fn atan2(self, x: Decimal) -> Decimal {
        if self.is_nan() || x.is_nan() {
            return Decimal::NAN;
        }
        // If either operand is infinite, only the direction matters: replace infinities with ±1 and
        // finite values with ±0.
        let (y, x) = if self.is_infinite() || x.is_infinite() {
            (self.direction(), x.direction())
        } else {
            (self, x)
        };
        if y.is_zero() && !x.negative {
            return Decimal::zero(y.negative);
        }
        if y.is_zero() {
            let half_turn = Decimal::ONE.with_sign(true).acos();
            return half_turn.with_sign(y.negative);
        }
        let Some(x) = x.to_binary(PRECISION) else { return Decimal::NAN };
        y.apply(|context, y| context.atan2(y, x.repr(), None))
    }

    /// Returns ±1 for an infinity and ±0 otherwise, keeping the sign.
    fn direction(self) -> Decimal {
        let length = if self.is_infinite() { Decimal::ONE } else { Decimal::ZERO };
        length.with_sign(self.negative)
    }

    #[must_use]
    pub fn sinh(self) -> Decimal {
        match self.to_f64() {
            x if x.abs() > EXPONENTIAL_END => Decimal::infinity(self.negative),
            _ => self.apply_odd(|context, x| context.sinh(x, None)),
        }
    }

    #[must_use]
    pub fn cosh(self) -> Decimal {
        match self.to_f64() {
            x if x.abs() > EXPONENTIAL_END => Decimal::INFINITY,
            _ => self.apply(|context, x| context.cosh(x, None)),
        }
    }

    #[must_use]
    pub fn tanh(self) -> Decimal {
        match self.to_f64() {
            x if x.abs() > TANGENT_END => Decimal::ONE.with_sign(self.negative),
            _ => self.apply_odd(|context, x| context.tanh(x, None)),
        }
    }

    #[must_use]
    pub fn asinh(self) -> Decimal {
        if self.is_infinite() { self } else { self.apply_odd(|context, x| context.asinh(x, None)) }
    }

    /// Returns the inverse hyperbolic cosine, or NaN for input below 1.
    #[must_use]
    pub fn acosh(self) -> Decimal {
        if self.is_infinite() && !self.negative {
            return self;
        }
        self.apply(|context, x| context.acosh(x, None))
    }

    /// Returns the inverse hyperbolic tangent: infinite at ±1, NaN outside that range.
    #[must_use]
    pub fn atanh(self) -> Decimal {
        if self.abs() == Decimal::ONE {
            return Decimal::infinity(self.negative);
        }
        self.apply_odd(|context, x| context.atanh(x, None))
    }

    fn with_sign(self, negative: bool) -> Decimal {
        Decimal { negative, kind: self.kind }
    }
}

#[cfg(test)]
mod tests;
