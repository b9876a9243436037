//! The `$min` and `$max` window functions, using a monotonic deque of the values that can still
//! become the result.

use super::function::{WindowItem, WindowState};
use crate::expression::{Value, size_of_value};
use quire_bson::Bson;
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::cmp::Ordering;
use std::collections::VecDeque;

pub(super) struct MovingExtreme {
    wanted: Ordering,
    order: ValueOrder,
    slides: bool,
    /// The values that can still become the window's minimum or maximum, each with its sequence
    /// number; the current result is first.
    candidates: VecDeque<(u64, Bson)>,
    bytes: usize,
    added: u64,
    removed: u64,
}

impl MovingExtreme {
    pub(super) fn new(wanted: Ordering, order: &ValueOrder, slides: bool) -> MovingExtreme {
        MovingExtreme {
            wanted,
            order: order.clone(),
            slides,
            candidates: VecDeque::new(),
            bytes: 0,
            added: 0,
            removed: 0,
        }
    }

    fn release(&mut self, dropped: Option<(u64, Bson)>) {
        let bytes = dropped.as_ref().map_or(0, |(_, value)| size_of_value(value));
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

impl WindowState for MovingExtreme {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        let number = self.added;
        self.added = self.added.saturating_add(1);
        let value = match item.value {
            None | Some(Bson::Null | Bson::Undefined) => return Ok(()),
            Some(value) => value,
        };
        while let Some((_, last)) = self.candidates.back()
            && self.order.compare_bson(&value, last) == self.wanted
        {
            let dropped = self.candidates.pop_back();
            self.release(dropped);
        }
        // If documents never leave the window, only the current minimum or maximum needs to be
        // kept.
        if self.slides || self.candidates.is_empty() {
            self.bytes = self.bytes.saturating_add(size_of_value(&value));
            self.candidates.push_back((number, value));
        }
        Ok(())
    }

    fn remove_first(&mut self) {
        self.removed = self.removed.saturating_add(1);
        if self.candidates.front().is_some_and(|(number, _)| *number < self.removed) {
            let dropped = self.candidates.pop_front();
            self.release(dropped);
        }
    }

    fn result(&mut self) -> Result<Value> {
        Ok(Some(self.candidates.front().map_or(Bson::Null, |(_, value)| value.clone())))
    }

    fn bytes(&self) -> usize {
        self.bytes
    }
}
