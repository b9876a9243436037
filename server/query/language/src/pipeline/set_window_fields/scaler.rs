//! The `$minMaxScaler` window function, which scales a value by the minimum and maximum of its
//! window.

use super::bounds::WindowBounds;
use super::extremes::MovingExtreme;
use super::function::{WindowFunction, WindowItem};
use super::moving_window::MovingWindow;
use crate::expression::{Value, type_name};
use quire_bson::{Bson, Number};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};
use std::cmp::Ordering;
use std::collections::VecDeque;

pub(super) struct MinMaxScaler {
    to: [Number; 2],
    extremes: [MovingWindow; 2],
    /// The input values of documents whose scaled result has not been computed yet.
    waiting: VecDeque<Number>,
}

impl MinMaxScaler {
    pub(super) fn new(to: [Number; 2], bounds: &WindowBounds, order: &ValueOrder) -> MinMaxScaler {
        let extremes = [Ordering::Less, Ordering::Greater].map(|wanted| {
            let extreme = MovingExtreme::new(wanted, order, bounds.slides());
            MovingWindow::new(bounds.clone(), Box::new(extreme))
        });
        MinMaxScaler { to, extremes, waiting: VecDeque::new() }
    }
}

impl WindowFunction for MinMaxScaler {
    fn push(&mut self, item: WindowItem) -> Result<()> {
        let number = item.value.as_ref().and_then(Number::from_bson).ok_or_else(|| {
            let found = type_name(item.value.as_ref());
            let text = format!("'input' argument to $minMaxScaler must be numeric, not {found}");
            CommandError::location(10_487_001, text)
        })?;
        self.waiting.push_back(number);
        self.extremes.iter_mut().try_for_each(|extreme| {
            let value = Some(number.to_bson());
            extreme.push(WindowItem { value, key: Vec::new(), point: item.point })
        })
    }

    fn end(&mut self) {
        self.extremes.iter_mut().for_each(MovingWindow::end);
    }

    fn is_ready(&mut self) -> Result<bool> {
        let [smallest, largest] = &mut self.extremes;
        Ok(smallest.is_ready()? && largest.is_ready()?)
    }

    fn next_result(&mut self) -> Result<Value> {
        let [smallest, largest] = &mut self.extremes;
        let [smallest, largest] = [smallest.next_result()?, largest.next_result()?]
            .map(|value| value.as_ref().and_then(Number::from_bson));
        let number = self.waiting.pop_front();
        let (Some(number), Some(smallest), Some(largest)) = (number, smallest, largest) else {
            return Ok(Some(Bson::Null));
        };
        let [from, to] = self.to;
        if smallest.compare(largest).is_eq() {
            return Ok(Some(from.to_bson()));
        }
        let share = (number - smallest).divided_by(largest - smallest);
        Ok(Some(share.map_or(from, |share| share * (to - from) + from).to_bson()))
    }

    fn bytes(&self) -> usize {
        let waiting = self.waiting.len().saturating_mul(size_of::<Number>());
        let extremes = self.extremes.iter().map(|extreme| extreme.bytes());
        extremes.fold(waiting, usize::saturating_add)
    }
}
