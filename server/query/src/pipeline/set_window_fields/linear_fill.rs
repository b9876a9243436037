//! The `$linearFill` window function, which fills null and missing values by linear interpolation.

use super::function::{WindowFunction, WindowItem};
use crate::expression::{Value, type_name};
use crate::pipeline::place::Place;
use quire_bson::{Bson, Number};
use quire_errors::{CommandError, Result};
use std::cmp::Ordering;
use std::collections::VecDeque;

type Point = (Place, Number);

#[derive(Default)]
pub(super) struct LinearFill {
    /// The documents without a result yet, each with its value, if any.
    waiting: VecDeque<(Place, Option<Number>)>,
    /// A deferred type error and the index of the document for which to report it.
    refused: Option<(usize, CommandError)>,
    /// Number of documents received; `emitted` counts the results returned.
    taken: usize,
    given: usize,
    /// The last known point before the pending documents; `after` holds the later ones.
    before: Option<Point>,
    behind: VecDeque<Point>,
    is_whole: bool,
    last: Option<Place>,
}

impl WindowFunction for LinearFill {
    fn take(&mut self, item: WindowItem) -> Result<()> {
        let number = item.value.as_ref().and_then(Number::from_bson);
        let is_null = matches!(item.value, None | Some(Bson::Null | Bson::Undefined));
        if number.is_none() && !is_null && self.refused.is_none() {
            let found = type_name(item.value.as_ref());
            let text = format!("Value to be filled must be numeric or nullish, but found {found}");
            self.refused = Some((self.taken, CommandError::type_mismatch(text)));
        }
        self.taken += 1;
        self.waiting.push_back((item.place, number));
        self.behind.extend(number.map(|number| (item.place, number)));
        Ok(())
    }

    fn end(&mut self) {
        self.is_whole = true;
    }

    fn is_ready(&mut self) -> Result<bool> {
        let Some((_, number)) = self.waiting.front() else { return Ok(false) };
        let is_known = number.is_some() || self.before.is_none() || !self.behind.is_empty();
        Ok(is_known || self.is_whole || self.refused.is_some())
    }

    fn next_result(&mut self) -> Result<Value> {
        let Some((place, number)) = self.waiting.pop_front() else { return Ok(None) };
        if self.refused.as_ref().is_some_and(|(at, _)| *at == self.given)
            && let Some((_, error)) = self.refused.take()
        {
            return Err(error);
        }
        self.given += 1;
        self.check_place(place)?;
        if let Some(number) = number {
            self.before = self.behind.pop_front();
            return Ok(Some(number.to_bson()));
        }
        let (Some(before), Some(behind)) = (self.before, self.behind.front()) else {
            return Ok(Some(Bson::Null));
        };
        Ok(Some(on_line(before, *behind, place).map_or(Bson::Null, Number::to_bson)))
    }

    fn bytes(&self) -> usize {
        let waiting = self.waiting.len().saturating_mul(size_of::<(Place, Option<Number>)>());
        waiting.saturating_add(self.behind.len().saturating_mul(size_of::<Point>()))
    }
}

impl LinearFill {
    /// Rejects `sortBy` values that cannot be interpolated: duplicates, mixed types and non-numeric
    /// values other than dates.
    fn check_place(&mut self, place: Place) -> Result<()> {
        if let Place::Other(found) = place {
            return Err(CommandError::type_mismatch(format!(
                "Value of the sortBy field must be numeric or a date, but found {found}"
            )));
        }
        match self.last.replace(place).map(|last| last.compare(place)) {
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

/// Interpolates the value at `position` between two points.
fn on_line((from, y1): Point, (to, y2): Point, place: Place) -> Option<Number> {
    let slope = (y2 - y1).divided_by(to.distance_from(from)?)?;
    Some(y1 + place.distance_from(from)? * slope)
}
