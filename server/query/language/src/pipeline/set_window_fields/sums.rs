//! The `$sum`, `$avg`, `$stdDevPop` and `$stdDevSamp` window functions.

use super::covariance::Covariance;
use super::function::{WindowItem, WindowState};
use crate::expression::accumulator::{MovingSum, RunningResult};
use crate::expression::{Evaluated, Value};
use quire_bson::{Bson, Number};
use quire_errors::Result;
use std::collections::VecDeque;

/// Adapts a `$group` accumulator to a window that only grows.
pub(super) struct Growing<A>(pub(super) A);

impl<A: RunningResult> WindowState for Growing<A> {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        self.0.add(Evaluated::from(item.value))
    }

    fn remove_first(&mut self) {}

    fn result(&mut self) -> Result<Value> {
        Ok(self.0.so_far())
    }
}

/// An aggregate that supports removing values.
pub(super) trait Removable: Send {
    /// One input value's contribution to the aggregate.
    type Part: Copy + Send;

    fn part_of(value: &Value) -> Option<Self::Part>;

    fn add(&mut self, part: Self::Part);

    fn remove(&mut self, part: Self::Part);

    fn result(&self) -> Bson;

    fn bytes(&self) -> usize {
        0
    }
}

/// A sliding-window aggregate: remembers each value added, so that it can be removed when it leaves
/// the window.
pub(super) struct Sliding<S: Removable> {
    summary: S,
    /// Each document's contribution to the aggregate, oldest first. `None` if documents never leave
    /// the window.
    parts: Option<VecDeque<Option<S::Part>>>,
}

impl<S: Removable> Sliding<S> {
    pub(super) fn new(summary: S, slides: bool) -> Sliding<S> {
        Sliding { summary, parts: slides.then(VecDeque::new) }
    }
}

impl<S: Removable> WindowState for Sliding<S> {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        let part = S::part_of(&item.value);
        if let Some(part) = part {
            self.summary.add(part);
        }
        if let Some(parts) = &mut self.parts {
            parts.push_back(part);
        }
        Ok(())
    }

    fn remove_first(&mut self) {
        if let Some(Some(part)) = self.parts.as_mut().and_then(VecDeque::pop_front) {
            self.summary.remove(part);
        }
    }

    fn result(&mut self) -> Result<Value> {
        Ok(Some(self.summary.result()))
    }

    fn bytes(&self) -> usize {
        let parts = self.parts.as_ref().map_or(0, VecDeque::len);
        let parts = parts.saturating_mul(size_of::<Option<S::Part>>());
        parts.saturating_add(self.summary.bytes())
    }
}

pub(super) struct MovingNumbers {
    sum: MovingSum,
    finalise: fn(&MovingSum) -> Option<Number>,
}

impl MovingNumbers {
    pub(super) fn total() -> MovingNumbers {
        MovingNumbers { sum: MovingSum::default(), finalise: |sum| Some(sum.total()) }
    }

    pub(super) fn average() -> MovingNumbers {
        MovingNumbers { sum: MovingSum::default(), finalise: MovingSum::average }
    }
}

impl Removable for MovingNumbers {
    type Part = Number;

    fn part_of(value: &Value) -> Option<Number> {
        value.as_ref().and_then(Number::from_bson)
    }

    fn add(&mut self, number: Number) {
        self.sum.add(number);
    }

    fn remove(&mut self, number: Number) {
        self.sum.remove(number);
    }

    fn result(&self) -> Bson {
        (self.finalise)(&self.sum).map_or(Bson::Null, Number::to_bson)
    }
}

/// The sliding-window state of `$stdDevPop` or `$stdDevSamp`, computed as the square root of the
/// values' covariance with themselves. The result is null while the window contains a non-finite
/// value.
#[derive(Default)]
pub(super) struct MovingDeviation {
    variance: Covariance,
    infinite_count: u64,
}

impl MovingDeviation {
    pub(super) fn new(of_sample: bool) -> MovingDeviation {
        MovingDeviation { variance: Covariance::new(of_sample), infinite_count: 0 }
    }
}

impl Removable for MovingDeviation {
    type Part = f64;

    fn part_of(value: &Value) -> Option<f64> {
        value.as_ref().and_then(Number::from_bson).map(Number::to_f64)
    }

    fn add(&mut self, x: f64) {
        match x.is_finite() {
            true => self.variance.add((Number::Double(x), Number::Double(x))),
            false => self.infinite_count = self.infinite_count.saturating_add(1),
        }
    }

    fn remove(&mut self, x: f64) {
        match x.is_finite() {
            true => self.variance.remove((Number::Double(x), Number::Double(x))),
            false => self.infinite_count = self.infinite_count.saturating_sub(1),
        }
    }

    fn result(&self) -> Bson {
        match Number::from_bson(&self.variance.result()).map(Number::to_f64) {
            Some(_) if self.infinite_count > 0 => Bson::Null,
            None => Bson::Null,
            // Rounding can make the variance slightly negative.
            Some(variance) if variance < 0.0 || self.variance.count() == 1 => Bson::Int32(0),
            Some(variance) => Bson::Double(variance.sqrt()),
        }
    }
}
