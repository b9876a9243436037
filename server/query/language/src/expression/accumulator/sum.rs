//! `$sum` and `$avg`, with exact integer arithmetic and compensated summation of doubles.

use super::{Accumulator, RunningResult, save_bytes};
use crate::expression::evaluated::Evaluated;
use crate::expression::numeric::decimal;
use crate::expression::value::{NULL, Value};
use quire_bson::{Bson, Decimal, Number};
use quire_errors::Result;

/// The `$sum` accumulator. Ignores non-numeric values.
#[derive(Debug, Default)]
pub struct Sum {
    /// The exact sum of the integer inputs. An `i128` cannot overflow before 2^64 inputs.
    integers: i128,
    doubles: Compensated,
    decimals: Option<Decimal>,
    seen_long: bool,
    seen_double: bool,
    count: u64,
}

impl Sum {
    /// Creates a sum from an integer total. `has_long` is true if any addend was a long. The number
    /// of addends is not restored.
    pub(crate) fn of_integers(total: i64, has_long: bool) -> Sum {
        Sum { integers: total.into(), seen_long: has_long, ..Sum::default() }
    }

    /// Creates a sum from a total of doubles. The number of addends is not restored.
    pub(crate) fn of_doubles(doubles: Compensated) -> Sum {
        Sum { doubles, seen_double: true, ..Sum::default() }
    }

    /// Returns the compensated sum of the doubles, or `None` if other numeric types affect the
    /// total.
    pub(crate) fn as_doubles(&self) -> Option<Compensated> {
        let has_others = self.integers != 0 || self.seen_long || self.decimals.is_some();
        (self.seen_double && !has_others).then_some(self.doubles)
    }

    /// Returns `(total, has_long_input)` if all inputs were integers and the total fits in an
    /// `i64`.
    pub(crate) fn as_integers(&self) -> Option<(i64, bool)> {
        let has_others = self.seen_double || self.decimals.is_some();
        let total = i64::try_from(self.integers).ok().filter(|_| !has_others)?;
        Some((total, self.seen_long))
    }

    pub fn add_number(&mut self, number: Number) {
        match number {
            Number::Int32(n) => self.integers = self.integers.saturating_add(n.into()),
            Number::Int64(n) => {
                self.integers = self.integers.saturating_add(n.into());
                self.seen_long = true;
            }
            Number::Double(x) => {
                self.doubles.add(x);
                self.seen_double = true;
            }
            Number::Decimal(addend) => {
                self.decimals = Some(match self.decimals {
                    Some(sum) => sum + addend,
                    // Start from zero, so that the sum is never negative zero.
                    None => Decimal::ZERO + addend,
                });
            }
        }
        self.count = self.count.saturating_add(1);
    }

    fn as_double(&self) -> f64 {
        let mut total = self.doubles;
        total.add_integer(self.integers);
        total.value()
    }

    fn as_decimal(&self) -> Option<Decimal> {
        let mut total = self.decimals?;
        if self.seen_double {
            // Add both the sum and its compensation term, which together have more precision than
            // one double.
            total = total + Decimal::from_f64_34_digits(self.doubles.sum);
            total = total + Decimal::from_f64_34_digits(self.doubles.lost);
        }
        Some(total + decimal_of(self.integers))
    }

    pub fn total(&self) -> Bson {
        if let Some(total) = self.as_decimal() {
            return decimal(total);
        }
        if self.seen_double {
            return Bson::Double(self.as_double());
        }
        match (i32::try_from(self.integers), i64::try_from(self.integers)) {
            (Ok(n), _) if !self.seen_long => Bson::Int32(n),
            (_, Ok(n)) => Bson::Int64(n),
            _ => Bson::Double(self.as_double()),
        }
    }
}

pub(super) fn decimal_of(integer: i128) -> Decimal {
    match i64::try_from(integer) {
        Ok(n) => Decimal::from(n),
        // Split the integer at 2^62, so that quotient, remainder and divisor each convert to a
        // decimal exactly.
        Err(_) => {
            let unit = 1_i64 << 62;
            let parts = (integer / i128::from(unit), integer % i128::from(unit));
            let part = |n: i128| Decimal::from(i64::try_from(n).unwrap_or(i64::MAX));
            part(parts.0) * Decimal::from(unit) + part(parts.1)
        }
    }
}

impl Accumulator for Sum {
    fn add(&mut self, value: Evaluated<'_>) -> Result<()> {
        if let Some(number) = value.number() {
            self.add_number(number);
        }
        Ok(())
    }

    fn finish(&mut self) -> Value {
        self.so_far()
    }

    fn save(&mut self) -> Bson {
        Bson::Array(vec![
            save_bytes(self.integers.to_le_bytes().to_vec()),
            self.doubles.sum.into(),
            self.doubles.lost.into(),
            self.decimals.map_or(Bson::Null, decimal),
            self.seen_long.into(),
            self.seen_double.into(),
            i64::try_from(self.count).unwrap_or(i64::MAX).into(),
        ])
    }

    fn load(&mut self, saved: Bson) -> Option<()> {
        let [
            Bson::Binary(integers),
            Bson::Double(sum),
            Bson::Double(lost),
            decimals,
            Bson::Boolean(seen_long),
            Bson::Boolean(seen_double),
            Bson::Int64(count),
        ] = saved.as_array()?.as_slice()
        else {
            return None;
        };
        let integers = i128::from_le_bytes(integers.bytes.as_slice().try_into().ok()?);
        self.integers = self.integers.saturating_add(integers);
        self.doubles.add(*sum);
        self.doubles.lost += *lost;
        if let Some(later) = Number::from_bson(decimals).map(Number::to_decimal) {
            self.decimals = Some(self.decimals.map_or(later, |sum| sum + later));
        }
        self.seen_long |= *seen_long;
        self.seen_double |= *seen_double;
        self.count = self.count.saturating_add(u64::try_from(*count).ok()?);
        Some(())
    }
}

impl RunningResult for Sum {
    fn so_far(&self) -> Value {
        Some(self.total())
    }
}

/// The `$avg` accumulator. Returns null if there were no numbers.
#[derive(Debug, Default)]
pub struct Average {
    sum: Sum,
}

impl Accumulator for Average {
    fn add(&mut self, value: Evaluated<'_>) -> Result<()> {
        self.sum.add(value)
    }

    fn finish(&mut self) -> Value {
        self.so_far()
    }

    fn save(&mut self) -> Bson {
        self.sum.save()
    }

    fn load(&mut self, saved: Bson) -> Option<()> {
        self.sum.load(saved)
    }
}

impl RunningResult for Average {
    fn so_far(&self) -> Value {
        let count = self.sum.count;
        if count == 0 {
            return NULL;
        }
        Some(match self.sum.as_decimal() {
            Some(total) => {
                let count = Decimal::from(i64::try_from(count).unwrap_or(i64::MAX));
                decimal(total / count)
            }
            None => Bson::Double(self.sum.as_double() / count as f64),
        })
    }
}

/// A compensated sum of doubles (Neumaier's algorithm), with about twice the precision of plain
/// addition.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Compensated {
    pub(super) sum: f64,
    pub(super) lost: f64,
}

impl Compensated {
    pub(crate) fn add(&mut self, x: f64) {
        let sum = self.sum + x;
        // Skip compensation for infinities and NaN, where it would produce NaN.
        if sum.is_finite() {
            let (large, small) =
                if self.sum.abs() >= x.abs() { (self.sum, x) } else { (x, self.sum) };
            self.lost += (large - sum) + small;
        }
        self.sum = sum;
    }

    pub(super) fn add_integer(&mut self, n: i128) {
        let high = n as f64;
        self.add(high);
        // Converting the integer to a double keeps only its top 53 bits. The remainder is small, so
        // add it separately.
        if let Some(rest) = n.checked_sub(high as i128) {
            self.add(rest as f64);
        }
    }

    pub(super) fn value(self) -> f64 {
        if self.sum.is_finite() { self.sum + self.lost } else { self.sum }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum(values: impl IntoIterator<Item = Bson>) -> Bson {
        let mut sum = Sum::default();
        for value in values {
            sum.add_number(Number::from_bson(&value).expect("a number"));
        }
        sum.total()
    }

    #[test]
    fn small_addend_survives_large_addends() {
        let values = [1e100, 1.0, -1e100].map(Bson::Double);
        assert_eq!(sum(values), Bson::Double(1.0));
    }

    #[test]
    fn integer_sum_widens_on_overflow() {
        assert_eq!(sum([Bson::Int32(1), Bson::Int32(2)]), Bson::Int32(3));
        assert_eq!(sum([Bson::Int32(i32::MAX), Bson::Int32(1)]), Bson::Int64(1 << 31));
        assert_eq!(sum([Bson::Int64(1), Bson::Int32(2)]), Bson::Int64(3));
        assert_eq!(
            sum([Bson::Int64(i64::MAX), Bson::Int64(1)]),
            Bson::Double(9_223_372_036_854_775_808.0)
        );
    }

    #[test]
    fn intermediate_overflow_is_harmless() {
        let values = [i64::MAX, 1, -2].map(Bson::Int64);
        assert_eq!(sum(values), Bson::Int64(i64::MAX - 1));
    }

    #[test]
    fn infinity_stays_infinity() {
        let values = [f64::INFINITY, 1.0].map(Bson::Double);
        assert_eq!(sum(values), Bson::Double(f64::INFINITY));
    }
}
