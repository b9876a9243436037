//! A sum that supports removal, for sliding windows in `$setWindowFields`.

use super::sum::{Compensated, decimal_of};
use quire_bson::{Decimal, Number};

/// A sliding-window sum. Infinities and NaNs are counted separately, so they stop affecting the sum
/// once removed. Accumulated rounding error is reset when the last double is removed.
#[derive(Debug)]
pub struct MovingSum {
    integers: i128,
    doubles: Compensated,
    decimals: Decimal,
    count: u64,
    double_count: u64,
    decimal_count: u64,
    nan_count: u64,
    positive_infinities: u64,
    negative_infinities: u64,
}

impl Default for MovingSum {
    fn default() -> MovingSum {
        MovingSum {
            integers: 0,
            doubles: Compensated::default(),
            decimals: Decimal::ZERO,
            count: 0,
            double_count: 0,
            decimal_count: 0,
            nan_count: 0,
            positive_infinities: 0,
            negative_infinities: 0,
        }
    }
}

impl MovingSum {
    pub fn add(&mut self, number: Number) {
        for count in self.counts_of(number).into_iter().flatten() {
            *count = count.saturating_add(1);
        }
        match number {
            _ if number.is_nan() || number.is_infinite() => {}
            Number::Int32(n) => self.integers = self.integers.saturating_add(n.into()),
            Number::Int64(n) => self.integers = self.integers.saturating_add(n.into()),
            Number::Double(x) => self.doubles.add(x),
            Number::Decimal(addend) => self.decimals = self.decimals + addend,
        }
    }

    pub fn remove(&mut self, number: Number) {
        for count in self.counts_of(number).into_iter().flatten() {
            *count = count.saturating_sub(1);
        }
        match number {
            _ if number.is_nan() || number.is_infinite() => {}
            Number::Int32(n) => self.integers = self.integers.saturating_sub(n.into()),
            Number::Int64(n) => self.integers = self.integers.saturating_sub(n.into()),
            Number::Double(x) => self.doubles.add(-x),
            Number::Decimal(addend) => self.decimals = self.decimals - addend,
        }
        if self.double_count == 0 {
            self.doubles = Compensated::default();
        }
        if self.decimal_count == 0 {
            self.decimals = Decimal::ZERO;
        }
    }

    fn counts_of(&mut self, number: Number) -> [Option<&mut u64>; 3] {
        let by_type = match number {
            Number::Int32(_) | Number::Int64(_) => None,
            Number::Double(_) => Some(&mut self.double_count),
            Number::Decimal(_) => Some(&mut self.decimal_count),
        };
        let special = match number {
            _ if number.is_nan() => Some(&mut self.nan_count),
            _ if !number.is_infinite() => None,
            _ if number.to_f64() > 0.0 => Some(&mut self.positive_infinities),
            _ => Some(&mut self.negative_infinities),
        };
        [Some(&mut self.count), by_type, special]
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the sum. An integer sum uses the narrowest type that fits, regardless of the input
    /// types.
    pub fn total(&self) -> Number {
        if let Some(infinite) = self.infinite() {
            return infinite;
        }
        if self.decimal_count > 0 {
            let mut total = self.decimals + decimal_of(self.integers);
            if self.double_count > 0 {
                total = total + Decimal::from_f64_34_digits(self.doubles.sum);
                total = total + Decimal::from_f64_34_digits(self.doubles.lost);
            }
            return Number::Decimal(total);
        }
        match (i32::try_from(self.integers), i64::try_from(self.integers)) {
            (Ok(n), _) if self.double_count == 0 => Number::Int32(n),
            (_, Ok(n)) if self.double_count == 0 => Number::Int64(n),
            _ => {
                let mut total = self.doubles;
                total.add_integer(self.integers);
                Number::Double(total.value())
            }
        }
    }

    /// Returns the non-finite sum, or `None` if all values in the window are finite.
    fn infinite(&self) -> Option<Number> {
        let [double, decimal] = match (self.positive_infinities > 0, self.negative_infinities > 0) {
            _ if self.nan_count > 0 => [Number::Double(f64::NAN), Number::Decimal(Decimal::NAN)],
            (false, false) => return None,
            (true, true) => [Number::Double(f64::NAN), Number::Decimal(Decimal::NAN)],
            (true, false) => [Number::Double(f64::INFINITY), Number::Decimal(Decimal::INFINITY)],
            (false, true) => {
                [Number::Double(f64::NEG_INFINITY), Number::Decimal(Decimal::NEGATIVE_INFINITY)]
            }
        };
        Some(if self.decimal_count > 0 { decimal } else { double })
    }

    pub fn average(&self) -> Option<Number> {
        if self.count == 0 {
            return None;
        }
        Some(match self.total() {
            Number::Decimal(total) => {
                let count = Decimal::from(i64::try_from(self.count).unwrap_or(i64::MAX));
                Number::Decimal(total / count)
            }
            total => Number::Double(total.to_f64() / self.count as f64),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_values_leave_no_trace() {
        let mut sum = MovingSum::default();
        sum.add(Number::Int64(7));
        assert_eq!(sum.total().to_bson(), quire_bson::Bson::Int32(7));
        for passing in [0.1, 1e300, f64::INFINITY, f64::NAN, f64::NEG_INFINITY] {
            sum.add(Number::Double(passing));
            assert!(matches!(sum.total(), Number::Double(_)));
            sum.remove(Number::Double(passing));
            assert!(matches!(sum.total(), Number::Int32(7)), "{passing}");
        }
        sum.add(Number::Decimal(Decimal::INFINITY));
        sum.add(Number::Double(f64::NEG_INFINITY));
        assert!(matches!(sum.total(), Number::Decimal(nan) if nan.is_nan()));
        sum.remove(Number::Decimal(Decimal::INFINITY));
        assert!(sum.total().is_infinite());
        assert_eq!(sum.count(), 2);
    }

    #[test]
    fn integer_sum_recovers_from_overflow() {
        let mut sum = MovingSum::default();
        for integer in [i64::MIN, i64::MIN, 1] {
            sum.add(Number::Int64(integer));
        }
        assert!(matches!(sum.total(), Number::Double(_)));
        sum.remove(Number::Int64(i64::MIN));
        assert!(matches!(sum.total(), Number::Int64(n) if n == i64::MIN + 1));
        assert!(sum.average().is_some_and(|mean| mean.to_f64() < -4e18));
    }
}
