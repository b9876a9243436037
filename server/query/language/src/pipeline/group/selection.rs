//! Accumulators that retain input values: `$first`, `$last`, `$firstN`, `$lastN`, `$push`, `$min`,
//! `$max`, `$minN`, `$maxN` and `$mergeObjects`.

use super::state::{AccumulatorState, Growth, add_saved_values, heap_bytes};
use crate::expression::accumulator::{Accumulator, Extreme, load_value, save_value};
use crate::expression::{Evaluated, Value, merge_into, size_of_value};
use quire_bson::{Bson, Document, RawDoc};
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::cmp::Ordering;
use std::collections::VecDeque;

#[derive(Default)]
pub(super) struct First(Option<Value>);

impl AccumulatorState for First {
    fn add(&mut self, _: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        if self.0.is_some() {
            return Ok(Growth::NONE);
        }
        let value = self.0.insert(value.into_value());
        Ok(Growth(heap_bytes(value.as_ref())))
    }

    fn finish(&mut self) -> Result<Value> {
        Ok(self.0.take().flatten())
    }

    fn save(&mut self) -> Bson {
        save_value(self.0.take().flatten())
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        self.add(RawDoc::EMPTY, load_value(saved)?.into()).ok()
    }
}

#[derive(Default)]
pub(super) struct Last {
    value: Value,
    held_bytes: usize,
}

impl Last {
    fn replace(&mut self, value: Value) -> Growth {
        self.value = value;
        let before = std::mem::replace(&mut self.held_bytes, heap_bytes(self.value.as_ref()));
        Growth::between(before, self.held_bytes)
    }
}

impl AccumulatorState for Last {
    fn add(&mut self, _: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        Ok(self.replace(value.into_value()))
    }

    fn finish(&mut self) -> Result<Value> {
        Ok(self.value.take())
    }

    fn save(&mut self) -> Bson {
        save_value(self.value.take())
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        Some(self.replace(load_value(saved)?))
    }
}

pub(super) struct MinMax {
    extreme: Extreme,
    held_bytes: usize,
}

impl MinMax {
    pub(super) fn of(extreme: Extreme) -> MinMax {
        MinMax { extreme, held_bytes: 0 }
    }

    fn growth(&mut self) -> Growth {
        let held = heap_bytes(self.extreme.best());
        Growth::between(std::mem::replace(&mut self.held_bytes, held), held)
    }
}

impl AccumulatorState for MinMax {
    fn add(&mut self, _: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        self.extreme.add(value)?;
        Ok(self.growth())
    }

    fn finish(&mut self) -> Result<Value> {
        Ok(self.extreme.finish())
    }

    fn save(&mut self) -> Bson {
        self.extreme.save()
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        self.extreme.load(saved)?;
        Some(self.growth())
    }
}

/// The state of `$push`, `$firstN` or `$lastN`: values in input order.
pub(super) struct List {
    values: VecDeque<Bson>,
    held_bytes: usize,
    limit: usize,
    keep: Keep,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Keep {
    /// Keep every value that is not missing.
    All,
    First,
    Last,
}

impl List {
    pub(super) fn all() -> List {
        List::new(usize::MAX, Keep::All)
    }

    pub(super) fn first(n: usize) -> List {
        List::new(n, Keep::First)
    }

    pub(super) fn last(n: usize) -> List {
        List::new(n, Keep::Last)
    }

    fn new(limit: usize, keep: Keep) -> List {
        List { values: VecDeque::new(), held_bytes: 0, limit, keep }
    }
}

impl AccumulatorState for List {
    fn add(&mut self, _: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        let before = self.held_bytes;
        let is_over = self.values.len() >= self.limit;
        if is_over && self.keep != Keep::Last {
            return Ok(Growth::NONE);
        }
        let value = match value.into_value() {
            Some(value) => value,
            None if self.keep == Keep::All => return Ok(Growth::NONE),
            None => Bson::Null,
        };
        if is_over && let Some(dropped) = self.values.pop_front() {
            self.held_bytes = self.held_bytes.saturating_sub(size_of_value(&dropped));
        }
        self.held_bytes = self.held_bytes.saturating_add(size_of_value(&value));
        self.values.push_back(value);
        Ok(Growth::between(before, self.held_bytes))
    }

    fn finish(&mut self) -> Result<Value> {
        Ok(Some(self.save()))
    }

    fn save(&mut self) -> Bson {
        Bson::Array(std::mem::take(&mut self.values).into())
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        add_saved_values(self, saved)
    }
}

/// The state of `$minN` or `$maxN`, which ignore null and missing values.
pub(super) struct MinMaxN {
    /// The smallest or largest values so far, in result order.
    values: Vec<Bson>,
    held_bytes: usize,
    limit: usize,
    better: Ordering,
    order: ValueOrder,
}

impl MinMaxN {
    pub(super) fn smallest(n: usize, order: &ValueOrder) -> MinMaxN {
        let (better, order) = (Ordering::Less, order.clone());
        MinMaxN { values: Vec::new(), held_bytes: 0, limit: n, better, order }
    }

    pub(super) fn largest(n: usize, order: &ValueOrder) -> MinMaxN {
        MinMaxN { better: Ordering::Greater, ..MinMaxN::smallest(n, order) }
    }
}

impl AccumulatorState for MinMaxN {
    fn add(&mut self, _: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        let before = self.held_bytes;
        let Some(value) = value.into_value() else { return Ok(Growth::NONE) };
        if matches!(value, Bson::Null | Bson::Undefined) {
            return Ok(Growth::NONE);
        }
        let worse = |known: &Bson| self.order.compare_bson(&value, known) == self.better;
        let at = self.values.partition_point(|known| !worse(known));
        if at >= self.limit {
            return Ok(Growth::NONE);
        }
        self.held_bytes = self.held_bytes.saturating_add(size_of_value(&value));
        self.values.insert(at, value);
        if self.values.len() > self.limit
            && let Some(dropped) = self.values.pop()
        {
            self.held_bytes = self.held_bytes.saturating_sub(size_of_value(&dropped));
        }
        Ok(Growth::between(before, self.held_bytes))
    }

    fn finish(&mut self) -> Result<Value> {
        Ok(Some(self.save()))
    }

    fn save(&mut self) -> Bson {
        Bson::Array(std::mem::take(&mut self.values))
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        add_saved_values(self, saved)
    }
}

/// The state of `$mergeObjects`. Later fields overwrite earlier ones.
#[derive(Default)]
pub(super) struct Merged {
    doc: Document,
}

impl AccumulatorState for Merged {
    fn add(&mut self, _: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        let value = value.into_value();
        // The memory growth is overestimated: an overwritten field is counted as an addition.
        let growth = Growth(value.as_ref().map_or(0, size_of_value));
        merge_into(&mut self.doc, value).map(|()| growth)
    }

    fn finish(&mut self) -> Result<Value> {
        Ok(Some(self.save()))
    }

    fn save(&mut self) -> Bson {
        Bson::Document(std::mem::take(&mut self.doc))
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        self.add(RawDoc::EMPTY, Evaluated::Owned(saved)).ok()
    }
}
