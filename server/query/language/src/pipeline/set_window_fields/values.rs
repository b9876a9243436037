//! Window functions that select values by position: `$first`, `$last`, `$push`, `$firstN`, `$lastN`
//! and `$locf`.

use super::function::{WindowItem, WindowState};
use crate::expression::{Value, size_of_value};
use quire_bson::Bson;
use quire_errors::Result;
use std::collections::VecDeque;

pub(super) enum FirstValues {
    /// Selects the window's first value, or the given default if the window is empty.
    One(Bson),
    /// Selects the window's first `n` values, with null for missing ones.
    N(usize),
    /// Selects all of the window's values that are not missing.
    All,
}

pub(super) struct FromFirst {
    selection: FirstValues,
    /// Maximum number of values to store; unlimited if the window slides.
    limit: usize,
    values: ValueQueue,
}

impl FromFirst {
    pub(super) fn new(selection: FirstValues, slides: bool) -> FromFirst {
        let limit = match selection {
            _ if slides => usize::MAX,
            FirstValues::One(_) => 1,
            FirstValues::N(n) => n,
            FirstValues::All => usize::MAX,
        };
        FromFirst { selection, limit, values: ValueQueue::default() }
    }
}

impl WindowState for FromFirst {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        if self.values.len() < self.limit {
            self.values.push(item.value);
        }
        Ok(())
    }

    fn remove_first(&mut self) {
        self.values.pop();
    }

    fn result(&mut self) -> Result<Value> {
        let mut values = self.values.iter();
        Ok(Some(match &self.selection {
            FirstValues::One(default) => values.next().map_or_else(|| default.clone(), or_null),
            FirstValues::N(n) => Bson::Array(values.take(*n).map(or_null).collect()),
            FirstValues::All => Bson::Array(values.flatten().cloned().collect()),
        }))
    }

    fn bytes(&self) -> usize {
        self.values.bytes
    }
}

pub(super) struct FromLast {
    /// The number of values for `$lastN`; `None` for `$last`.
    n: Option<usize>,
    count: usize,
    values: ValueQueue,
}

impl FromLast {
    pub(super) fn new(n: Option<usize>) -> FromLast {
        FromLast { n, count: 0, values: ValueQueue::default() }
    }
}

impl WindowState for FromLast {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        self.count += 1;
        self.values.push(item.value);
        if self.values.len() > self.n.unwrap_or(1) {
            self.values.pop();
        }
        Ok(())
    }

    fn remove_first(&mut self) {
        self.count = self.count.saturating_sub(1);
        if self.values.len() > self.count {
            self.values.pop();
        }
    }

    fn result(&mut self) -> Result<Value> {
        let mut values = self.values.iter().map(or_null);
        Ok(Some(match self.n {
            None => values.next().unwrap_or(Bson::Null),
            Some(_) => Bson::Array(values.collect()),
        }))
    }

    fn bytes(&self) -> usize {
        self.values.bytes
    }
}

fn or_null(value: &Value) -> Bson {
    value.clone().unwrap_or(Bson::Null)
}

/// A FIFO queue of values that tracks their memory size.
#[derive(Default)]
struct ValueQueue {
    values: VecDeque<Value>,
    bytes: usize,
}

impl ValueQueue {
    fn push(&mut self, value: Value) {
        self.bytes = self.bytes.saturating_add(bytes_of(&value));
        self.values.push_back(value);
    }

    fn pop(&mut self) {
        let bytes = self.values.pop_front().as_ref().map_or(0, bytes_of);
        self.bytes = self.bytes.saturating_sub(bytes);
    }

    fn len(&self) -> usize {
        self.values.len()
    }

    fn iter(&self) -> impl Iterator<Item = &Value> {
        self.values.iter()
    }
}

fn bytes_of(value: &Value) -> usize {
    value.as_ref().map_or(size_of::<Value>(), size_of_value)
}

/// The state of `$locf` (last observation carried forward).
#[derive(Default)]
pub(super) struct LastObservation(Value);

impl WindowState for LastObservation {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        if !matches!(item.value, None | Some(Bson::Null | Bson::Undefined)) {
            self.0 = item.value;
        }
        Ok(())
    }

    fn remove_first(&mut self) {}

    fn result(&mut self) -> Result<Value> {
        Ok(Some(or_null(&self.0)))
    }

    fn bytes(&self) -> usize {
        bytes_of(&self.0)
    }
}
