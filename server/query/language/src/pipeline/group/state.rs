//! The per-group state of an accumulator.

use super::integer_sum::IntegerSum;
use crate::expression::accumulator::{Accumulator, Compensated, Sum};
use crate::expression::{Env, Evaluated, Expression, Value, size_of_value};
use quire_bson::{Bson, Number, RawDoc};
use quire_errors::Result;

pub(super) trait AccumulatorState: Send {
    /// Accumulates one document. `value` is the accumulator's evaluated argument.
    fn add(&mut self, doc: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth>;

    /// Returns the result and consumes the state.
    fn finish(&mut self) -> Result<Value>;

    /// Serialises the state for spilling, and consumes it.
    fn save(&mut self) -> Bson;

    /// Merges a state that `save` produced from later input. Returns `None` if it is malformed.
    /// Unless the accumulator is mergeable, this state must be fresh.
    fn load(&mut self, saved: Bson) -> Option<Growth>;
}

/// Merges a state that was saved as an array of input values.
pub(super) fn add_saved_values(state: &mut impl AccumulatorState, saved: Bson) -> Option<Growth> {
    let Bson::Array(values) = saved else { return None };
    values.into_iter().try_fold(Growth::NONE, |Growth(held), value| {
        let Growth(bytes) = state.add(RawDoc::EMPTY, Evaluated::Owned(value)).ok()?;
        Some(Growth(held.saturating_add(bytes)))
    })
}

/// The growth of an accumulator's state, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Growth(pub(super) usize);

impl Growth {
    pub(super) const NONE: Growth = Growth(0);

    pub(super) fn between(before: usize, after: usize) -> Growth {
        Growth(after.saturating_sub(before))
    }
}

/// Returns the heap size of a value, excluding its inline size.
pub(super) fn heap_bytes(value: Option<&Bson>) -> usize {
    value.map_or(0, |value| size_of_value(value).saturating_sub(size_of::<Bson>()))
}

/// Adapts a fixed-size numeric accumulator for use in `$group`. It reads only the argument's value,
/// not the document.
pub(super) struct NumericState<A>(pub(super) A);

impl<A: Accumulator> AccumulatorState for NumericState<A> {
    fn add(&mut self, _: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        self.0.add(value).map(|()| Growth::NONE)
    }

    fn finish(&mut self) -> Result<Value> {
        Ok(self.0.finish())
    }

    fn save(&mut self) -> Bson {
        self.0.save()
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        self.0.load(saved).map(|()| Growth::NONE)
    }
}

/// Storage for one accumulator state. Integer and double sums are inline; all other states are
/// boxed.
pub(super) enum AccumulatorSlot {
    Integers(IntegerSum),
    Doubles(Compensated),
    Other(Box<dyn AccumulatorState>),
}

impl AccumulatorSlot {
    pub(super) fn other(state: impl AccumulatorState + 'static) -> AccumulatorSlot {
        AccumulatorSlot::Other(Box::new(state))
    }

    pub(super) fn bytes(&self) -> usize {
        size_of::<AccumulatorSlot>()
            + match self {
                AccumulatorSlot::Integers(_) | AccumulatorSlot::Doubles(_) => 0,
                AccumulatorSlot::Other(state) => size_of_val(state.as_ref()),
            }
    }

    /// Fast path: adds a numeric field or constant to an integer or double sum. Returns false,
    /// changing nothing, if the general path is needed.
    #[inline]
    pub(super) fn try_add_inline(&mut self, argument: &Expression, env: Env<'_>) -> bool {
        let is_inline = !matches!(self, AccumulatorSlot::Other(_));
        is_inline && argument.number_in(env).is_some_and(|number| self.add_inline(number))
    }

    /// Adds a number to the inline sum. Returns false if the slot has no inline sum or the number
    /// does not fit.
    fn add_inline(&mut self, number: Number) -> bool {
        match self {
            AccumulatorSlot::Integers(sum) => match (sum.with(number), number) {
                (Some(more), _) => *sum = more,
                // The integer sum is still zero, so it can be replaced by a floating-point sum.
                (None, Number::Double(x)) if *sum == IntegerSum::default() => {
                    let mut doubles = Compensated::default();
                    doubles.add(x);
                    *self = AccumulatorSlot::Doubles(doubles);
                }
                _ => return false,
            },
            AccumulatorSlot::Doubles(doubles) => match number {
                Number::Double(x) => doubles.add(x),
                _ => return false,
            },
            AccumulatorSlot::Other(_) => return false,
        }
        true
    }

    fn general_sum(&self) -> Sum {
        match self {
            AccumulatorSlot::Integers(sum) => sum.general(),
            AccumulatorSlot::Doubles(doubles) => Sum::of_doubles(*doubles),
            AccumulatorSlot::Other(_) => Sum::default(),
        }
    }

    /// Replaces the inline sum with a boxed general sum.
    fn promote(&mut self, sum: Sum) -> Growth {
        *self = AccumulatorSlot::other(NumericState(sum));
        Growth(size_of::<NumericState<Sum>>())
    }
}

impl AccumulatorState for AccumulatorSlot {
    #[inline]
    fn add(&mut self, doc: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        if let AccumulatorSlot::Other(state) = self {
            return state.add(doc, value);
        }
        let Some(number) = value.number() else { return Ok(Growth::NONE) };
        if self.add_inline(number) {
            return Ok(Growth::NONE);
        }
        let mut general_sum = self.general_sum();
        general_sum.add_number(number);
        Ok(self.promote(general_sum))
    }

    fn finish(&mut self) -> Result<Value> {
        match self {
            AccumulatorSlot::Integers(sum) => Ok(Some(sum.to_bson())),
            AccumulatorSlot::Doubles(doubles) => Ok(Some(Sum::of_doubles(*doubles).total())),
            AccumulatorSlot::Other(state) => state.finish(),
        }
    }

    fn save(&mut self) -> Bson {
        match self {
            AccumulatorSlot::Other(state) => state.save(),
            AccumulatorSlot::Integers(_) | AccumulatorSlot::Doubles(_) => self.general_sum().save(),
        }
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        if let AccumulatorSlot::Other(state) = self {
            return state.load(saved);
        }
        let mut sum = self.general_sum();
        sum.load(saved)?;
        let integers = IntegerSum::of(&sum).map(AccumulatorSlot::Integers);
        match integers.or_else(|| sum.as_doubles().map(AccumulatorSlot::Doubles)) {
            Some(inline) => {
                *self = inline;
                Some(Growth::NONE)
            }
            None => Some(self.promote(sum)),
        }
    }
}
