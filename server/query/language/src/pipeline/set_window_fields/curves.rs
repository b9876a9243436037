//! The `$derivative` and `$integral` window functions, which treat values as a curve over the
//! `sortBy` field, and `$expMovingAvg`.

use super::function::{WindowItem, WindowState};
use crate::expression::accumulator::MovingSum;
use crate::expression::{Value, size_of_value, subtract};
use crate::pipeline::axis_point::AxisPoint;
use quire_bson::{Bson, Decimal, Number};
use quire_errors::{CommandError, Result};
use std::collections::VecDeque;

/// The state of `$derivative`: the slope between the first and last documents of the window.
pub(super) struct Derivative {
    /// The time unit in milliseconds, or `None` for a numeric `sortBy` field.
    unit: Option<i64>,
    slides: bool,
    points: VecDeque<(AxisPoint, Value)>,
    bytes: usize,
}

impl Derivative {
    pub(super) fn new(unit: Option<i64>, slides: bool) -> Derivative {
        Derivative { unit, slides, points: VecDeque::new(), bytes: 0 }
    }

    fn check(&self, ends: [AxisPoint; 2]) -> Result<()> {
        let is_date = |point: &AxisPoint| matches!(point, AxisPoint::Date(_));
        let is_number = |point: &AxisPoint| matches!(point, AxisPoint::Number(_));
        let (code, message) = match self.unit {
            Some(_) if ends.iter().all(is_date) => return Ok(()),
            None if ends.iter().all(is_number) => return Ok(()),
            Some(_) => (5_624_900, "$derivative with 'unit' expects the sortBy field to be a Date"),
            None if ends.iter().any(is_date) => {
                (5_624_901, "$derivative where the sortBy is a Date requires an 'unit'")
            }
            None => {
                (5_624_902, "$derivative (with no 'unit') expects the sortBy field to be numeric")
            }
        };
        Err(CommandError::location(code, message))
    }
}

fn bytes_of((_, value): &(AxisPoint, Value)) -> usize {
    size_of::<(AxisPoint, Value)>().saturating_add(value.as_ref().map_or(0, size_of_value))
}

impl WindowState for Derivative {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        // If the window's start never moves, no point is ever removed, so keep only the first and
        // last points.
        if !self.slides && self.points.len() > 1 {
            let dropped = self.points.pop_back().as_ref().map_or(0, bytes_of);
            self.bytes = self.bytes.saturating_sub(dropped);
        }
        let point = (item.point, item.value);
        self.bytes = self.bytes.saturating_add(bytes_of(&point));
        self.points.push_back(point);
        Ok(())
    }

    fn remove_first(&mut self) {
        let dropped = self.points.pop_front().as_ref().map_or(0, bytes_of);
        self.bytes = self.bytes.saturating_sub(dropped);
    }

    fn result(&mut self) -> Result<Value> {
        let (Some((from, before)), Some((to, after))) = (self.points.front(), self.points.back())
        else {
            return Ok(Some(Bson::Null));
        };
        self.check([*from, *to])?;
        let rise = subtract(after.clone(), before.clone())?;
        let rise = rise.as_ref().and_then(Number::from_bson).ok_or_else(|| {
            CommandError::location(5_624_903, "$derivative input must not be null or missing")
        })?;
        let slope = to.distance_from(*from).and_then(|run| rise.divided_by(run));
        let slope = slope.map(|slope| match self.unit {
            Some(millis) => slope * Number::Int64(millis),
            None => slope,
        });
        Ok(Some(slope.map_or(Bson::Null, Number::to_bson)))
    }

    fn bytes(&self) -> usize {
        self.bytes
    }
}

/// The state of `$integral`: the area under the curve, by the trapezoidal rule.
pub(super) struct Integral {
    unit: Option<i64>,
    slides: bool,
    points: VecDeque<(AxisPoint, Number)>,
    area: MovingSum,
    nan_count: usize,
}

impl Integral {
    pub(super) fn new(unit: Option<i64>, slides: bool) -> Integral {
        let (points, area) = (VecDeque::new(), MovingSum::default());
        Integral { unit, slides, points, area, nan_count: 0 }
    }

    fn check(&self, item: &WindowItem) -> Result<(AxisPoint, Number)> {
        let number = item.value.as_ref().and_then(Number::from_bson);
        let (code, message) = match (number, item.point, self.unit) {
            (Some(number), AxisPoint::Date(_), Some(_))
            | (Some(number), AxisPoint::Number(_), None) => {
                return Ok((item.point, number));
            }
            (None, ..) | (_, AxisPoint::Other(_), _) => {
                (5_423_900, "$integral requires numeric input and a numeric or date sortBy field")
            }
            (_, _, Some(_)) => {
                (5_423_901, "$integral with 'unit' expects the sortBy field to be a Date")
            }
            (_, _, None) => {
                (5_423_902, "$integral (with no 'unit') expects the sortBy field to be numeric")
            }
        };
        Err(CommandError::location(code, message))
    }
}

/// Returns the trapezoid area between two points, or zero if it is NaN. NaN points are counted
/// separately, and make the integral NaN while they are in the window.
fn trapezoid((from, before): (AxisPoint, Number), (to, after): (AxisPoint, Number)) -> Number {
    let area = to.distance_from(from).map(|run| (before + after) * run);
    let half = area.and_then(|area| area.divided_by(Number::Double(2.0)));
    half.filter(|half| !half.is_nan()).unwrap_or(Number::Int32(0))
}

fn has_nan((point, number): (AxisPoint, Number)) -> bool {
    number.is_nan() || matches!(point, AxisPoint::Number(point) if point.is_nan())
}

impl WindowState for Integral {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        let point = self.check(&item)?;
        self.nan_count += usize::from(has_nan(point));
        if let Some(last) = self.points.back() {
            self.area.add(trapezoid(*last, point));
        }
        if !self.slides {
            self.points.clear();
        }
        self.points.push_back(point);
        Ok(())
    }

    fn remove_first(&mut self) {
        let Some(first) = self.points.pop_front() else { return };
        self.nan_count = self.nan_count.saturating_sub(has_nan(first).into());
        if let Some(next) = self.points.front() {
            self.area.remove(trapezoid(first, *next));
        }
    }

    fn result(&mut self) -> Result<Value> {
        let area = match self.unit {
            _ if self.points.is_empty() => None,
            _ if self.nan_count > 0 => Some(Number::Double(f64::NAN)),
            Some(millis) => self.area.total().divided_by(Number::Int64(millis)),
            None => Some(self.area.total()),
        };
        Ok(Some(area.map_or(Bson::Null, Number::to_bson)))
    }

    fn bytes(&self) -> usize {
        self.points.len().saturating_mul(size_of::<(AxisPoint, Number)>())
    }
}

/// The state of `$expMovingAvg`: each new value has weight `alpha`, and the previous average `1 -
/// alpha`.
pub(super) struct ExponentialAverage {
    alpha: Decimal,
    average: Option<Decimal>,
    is_decimal: bool,
}

impl ExponentialAverage {
    pub(super) fn new(alpha: Decimal) -> ExponentialAverage {
        ExponentialAverage { alpha, average: None, is_decimal: false }
    }
}

impl WindowState for ExponentialAverage {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        let Some(number) = item.value.as_ref().and_then(Number::from_bson) else { return Ok(()) };
        self.is_decimal |= matches!(number, Number::Decimal(_));
        let number = number.to_decimal();
        self.average = Some(match self.average {
            None => number,
            Some(before) => number * self.alpha + before * (Decimal::ONE - self.alpha),
        });
        Ok(())
    }

    fn remove_first(&mut self) {}

    fn result(&mut self) -> Result<Value> {
        Ok(Some(match self.average.map(Number::Decimal) {
            None => Bson::Null,
            Some(average) if self.is_decimal => average.to_bson(),
            Some(average) => Bson::Double(average.to_f64()),
        }))
    }
}
