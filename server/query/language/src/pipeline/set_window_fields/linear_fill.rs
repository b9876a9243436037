//! The `$linearFill` window function, which fills null and missing values by linear interpolation.

use super::function::{WindowFunction, WindowItem};
use crate::expression::{Value, type_name};
use crate::pipeline::axis_point::AxisPoint;
use quire_bson::{Bson, Number};
use quire_errors::{CommandError, Result};
use std::cmp::Ordering;
use std::collections::VecDeque;

type Point = (AxisPoint, Number);

#[derive(Default)]
pub(super) struct LinearFill {
    /// The documents awaiting a result: their `sortBy` position and value.
    waiting: VecDeque<(AxisPoint, Option<Number>)>,
    /// A deferred type error and the index of the document for which to report it.
    deferred_error: Option<(usize, CommandError)>,
    /// Number of documents received.
    taken: usize,
    emitted: usize,
    /// The last known point before the documents that are waiting to be filled.
    before: Option<Point>,
    after: VecDeque<Point>,
    is_complete: bool,
    last: Option<AxisPoint>,
}

impl WindowFunction for LinearFill {
    fn push(&mut self, item: WindowItem) -> Result<()> {
        let number = item.value.as_ref().and_then(Number::from_bson);
        let is_null = matches!(item.value, None | Some(Bson::Null | Bson::Undefined));
        if number.is_none() && !is_null && self.deferred_error.is_none() {
            let found = type_name(item.value.as_ref());
            let text = format!("Value to be filled must be numeric or nullish, but found {found}");
            self.deferred_error = Some((self.taken, CommandError::type_mismatch(text)));
        }
        self.taken += 1;
        self.waiting.push_back((item.point, number));
        self.after.extend(number.map(|number| (item.point, number)));
        Ok(())
    }

    fn end(&mut self) {
        self.is_complete = true;
    }

    fn is_ready(&mut self) -> Result<bool> {
        let Some((_, number)) = self.waiting.front() else { return Ok(false) };
        let is_known = number.is_some() || self.before.is_none() || !self.after.is_empty();
        Ok(is_known || self.is_complete || self.deferred_error.is_some())
    }

    fn next_result(&mut self) -> Result<Value> {
        let Some((position, number)) = self.waiting.pop_front() else { return Ok(None) };
        if self.deferred_error.as_ref().is_some_and(|(at, _)| *at == self.emitted)
            && let Some((_, error)) = self.deferred_error.take()
        {
            return Err(error);
        }
        self.emitted += 1;
        self.check_position(position)?;
        if let Some(number) = number {
            self.before = self.after.pop_front();
            return Ok(Some(number.to_bson()));
        }
        let (Some(before), Some(after)) = (self.before, self.after.front()) else {
            return Ok(Some(Bson::Null));
        };
        Ok(Some(interpolate(before, *after, position).map_or(Bson::Null, Number::to_bson)))
    }

    fn bytes(&self) -> usize {
        let waiting = self.waiting.len().saturating_mul(size_of::<(AxisPoint, Option<Number>)>());
        waiting.saturating_add(self.after.len().saturating_mul(size_of::<Point>()))
    }
}

impl LinearFill {
    /// Rejects `sortBy` values that are duplicates, or are not all numbers or all dates.
    fn check_position(&mut self, position: AxisPoint) -> Result<()> {
        if let AxisPoint::Other(found) = position {
            return Err(CommandError::type_mismatch(format!(
                "Value of the sortBy field must be numeric or a date, but found {found}"
            )));
        }
        match self.last.replace(position).map(|last| last.compare(position)) {
            Some(Some(Ordering::Equal)) => Err(CommandError::location(
                6_050_106,
                "There can be no repeated values in the sort field",
            )),
            Some(None) => Err(CommandError::type_mismatch(
                "Conflicting sort value types: the sortBy field has both numbers and dates",
            )),
            _ => Ok(()),
        }
    }
}

fn interpolate((from, y1): Point, (to, y2): Point, position: AxisPoint) -> Option<Number> {
    let slope = (y2 - y1).divided_by(to.distance_from(from)?)?;
    Some(y1 + position.distance_from(from)? * slope)
}
