//! The `$addToSet` accumulator, which keeps distinct values in order of first appearance.

use super::state::{AccumulatorState, Growth, add_saved_values};
use crate::expression::value_key::append_evaluated_key;
use crate::expression::{Evaluated, Value, size_of_value};
use quire_bson::{Bson, RawDoc};
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::collections::HashSet;

pub(super) struct Distinct {
    order: ValueOrder,
    seen: HashSet<Vec<u8>>,
    values: Vec<Bson>,
    key: Vec<u8>,
}

impl Distinct {
    pub(super) fn by(order: &ValueOrder) -> Distinct {
        Distinct { order: order.clone(), seen: HashSet::new(), values: Vec::new(), key: Vec::new() }
    }
}

impl AccumulatorState for Distinct {
    fn add(&mut self, _: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        self.key.clear();
        append_evaluated_key(&mut self.key, &value, &self.order);
        if self.seen.contains(&self.key) {
            return Ok(Growth::NONE);
        }
        let Some(value) = value.into_value() else { return Ok(Growth::NONE) };
        let growth = Growth(self.key.len().saturating_add(size_of_value(&value)));
        self.seen.insert(self.key.clone());
        self.values.push(value);
        Ok(growth)
    }

    fn finish(&mut self) -> Result<Value> {
        self.seen.clear();
        Ok(Some(Bson::Array(std::mem::take(&mut self.values))))
    }

    fn save(&mut self) -> Bson {
        self.seen.clear();
        Bson::Array(std::mem::take(&mut self.values))
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        add_saved_values(self, saved)
    }
}
