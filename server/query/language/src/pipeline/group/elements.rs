//! The `$concatArrays` and `$setUnion` accumulators, which feed each array element to an inner
//! accumulator.

use super::state::{AccumulatorState, Growth};
use crate::expression::{Evaluated, Value, show, type_name};
use quire_bson::{Bson, RawDoc};
use quire_errors::{CommandError, Result};

pub(super) struct ElementAccumulator<S> {
    name: &'static str,
    into: S,
}

impl<S: AccumulatorState> ElementAccumulator<S> {
    pub(super) fn of(name: &'static str, into: S) -> ElementAccumulator<S> {
        ElementAccumulator { name, into }
    }
}

impl<S: AccumulatorState> AccumulatorState for ElementAccumulator<S> {
    fn add(&mut self, doc: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        let elements = match value.into_value() {
            None => return Ok(Growth::NONE),
            Some(Bson::Array(elements)) => elements,
            other => {
                return Err(CommandError::type_mismatch(format!(
                    "{} requires array inputs, but input {} is of type {}",
                    self.name,
                    show(other.as_ref()),
                    type_name(other.as_ref())
                )));
            }
        };
        let mut bytes = 0_usize;
        for element in elements {
            let Growth(more) = self.into.add(doc, Evaluated::Owned(element))?;
            bytes = bytes.saturating_add(more);
        }
        Ok(Growth(bytes))
    }

    fn finish(&mut self) -> Result<Value> {
        self.into.finish()
    }

    fn save(&mut self) -> Bson {
        self.into.save()
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        self.into.load(saved)
    }
}
