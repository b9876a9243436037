//! The `$covariancePop` and `$covarianceSamp` window functions, using Welford's algorithm with
//! support for removal.

use super::sums::Removable;
use crate::expression::Value;
use crate::expression::accumulator::{MovingSum, Sum};
use quire_bson::{Bson, Number};

#[derive(Default)]
pub(super) struct Covariance {
    of_sample: bool,
    count: u64,
    x: MovingSum,
    y: MovingSum,
    /// The co-moment: the sum of the products of deviations from the means.
    products: Sum,
    /// A separate sum for pairs that contain NaN or an infinity.
    infinite: MovingSum,
}

impl Covariance {
    pub(super) fn new(of_sample: bool) -> Covariance {
        Covariance { of_sample, ..Covariance::default() }
    }

    /// Returns the number of pairs in the window without NaN or infinity.
    pub(super) fn count(&self) -> u64 {
        self.count
    }
}

impl Removable for Covariance {
    type Part = (Number, Number);

    fn part_of(value: &Value) -> Option<(Number, Number)> {
        let Some(Bson::Array(pair)) = value else { return None };
        let [x, y] = pair.as_slice() else { return None };
        Some((Number::from_bson(x)?, Number::from_bson(y)?))
    }

    fn add(&mut self, (x, y): (Number, Number)) {
        if let Some(infinite) = infinite(x, y) {
            self.infinite.add(infinite);
            return;
        }
        let distance = self.x.average().map(|mean| x - mean);
        self.x.add(x);
        self.y.add(y);
        self.count = self.count.saturating_add(1);
        if let (Some(distance), Some(mean)) = (distance, self.y.average()) {
            self.products.add_number(distance * (y - mean));
        }
    }

    fn remove(&mut self, (x, y): (Number, Number)) {
        if let Some(infinite) = infinite(x, y) {
            self.infinite.remove(infinite);
            return;
        }
        self.count = self.count.saturating_sub(1);
        self.x.remove(x);
        if let (Some(mean_x), Some(mean_y)) = (self.x.average(), self.y.average()) {
            self.products.add_number(-((x - mean_x) * (y - mean_y)));
        }
        self.y.remove(y);
        if self.count == 0 {
            self.products = Sum::default();
        }
    }

    fn result(&self) -> Bson {
        if self.count == 1 && !self.of_sample {
            return Bson::Double(0.0);
        }
        let Some(degrees @ 1..) = self.count.checked_sub(self.of_sample.into()) else {
            return Bson::Null;
        };
        let total = match self.infinite.count() {
            0 => Number::from_bson(&self.products.total()).unwrap_or(Number::Int32(0)),
            _ => self.infinite.total(),
        };
        let covariance = total.divided_by(Number::Double(degrees as f64));
        covariance.map_or(Bson::Null, Number::to_bson)
    }
}

/// Returns the NaN or infinity that the pair `x`, `y` contributes to the covariance, or `None` if
/// both numbers are finite.
fn infinite(x: Number, y: Number) -> Option<Number> {
    let pair = [x, y];
    if pair.iter().all(|number| !number.is_nan() && !number.is_infinite()) {
        return None;
    }
    let has = |infinity: f64| pair.iter().any(|number| number.to_f64() == infinity);
    let infinite = match (has(f64::INFINITY), has(f64::NEG_INFINITY)) {
        _ if x.is_nan() || y.is_nan() => f64::NAN,
        (true, true) => f64::NAN,
        (true, false) => f64::INFINITY,
        _ => f64::NEG_INFINITY,
    };
    Some(Number::Double(infinite))
}
