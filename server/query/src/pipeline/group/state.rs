//! The per-group state of an accumulator.

use super::integer_sum::IntegerSum;
use crate::expression::accumulator::{Accumulator, Compensated, Sum};
use crate::expression::{Env, Evaluated, Expression, Value, size_of_value};
use quire_bson::{Bson, Number, RawDoc};
use quire_errors::Result;

pub(super) trait AccumulatorState: Send {
    /// Accumulates a document, given the value of the accumulator's argument for it.
    fn add(&mut self, doc: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth>;

    /// Returns the result and consumes the state.
    fn finish(&mut self) -> Result<Value>;

    /// Serialises the state for spilling, and consumes it.
    fn save(&mut self) -> Bson;

    /// Restores the output of `save` into a fresh state. Returns `None` if it is malformed.
    fn load(&mut self, saved: Bson) -> Option<Growth>;
}

/// The number of bytes by which a state grew.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Growth(pub(super) usize);

impl Growth {
    /// No growth.
    pub(super) const NONE: Growth = Growth(0);

    pub(super) fn between(before: usize, after: usize) -> Growth {
        Growth(after.saturating_sub(before))
    }
}

/// Returns the heap size of a value, excluding its inline size.
pub(super) fn bytes_beside(value: Option<&Bson>) -> usize {
    value.map_or(0, |value| size_of_value(value).saturating_sub(size_of::<Bson>()))
}

/// Adapts a fixed-size numeric accumulator, which reads only the argument value.
pub(super) struct OfValue<A>(pub(super) A);

impl<A: Accumulator> AccumulatorState for OfValue<A> {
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
pub(super) enum Kept {
    Integers(IntegerSum),
    Doubles(Compensated),
    Other(Box<dyn AccumulatorState>),
}

impl Kept {
    pub(super) fn other(state: impl AccumulatorState + 'static) -> Kept {
        Kept::Other(Box::new(state))
    }

    /// Returns the initial memory size of the state.
    pub(super) fn bytes(&self) -> usize {
        size_of::<Kept>()
            + match self {
                Kept::Integers(_) | Kept::Doubles(_) => 0,
                Kept::Other(state) => size_of_val(state.as_ref()),
            }
    }

    /// Fast path: adds the argument to an inline sum. Returns false and changes nothing if the
    /// state is boxed, or the argument is not a directly readable number that fits.
    #[inline]
    pub(super) fn add_at_hand(&mut self, argument: &Expression, env: Env<'_>) -> bool {
        let is_here = !matches!(self, Kept::Other(_));
        is_here && argument.number_in(env).is_some_and(|number| self.add_here(number))
    }

    /// Adds a number to an inline sum. Returns false if it does not fit.
    fn add_here(&mut self, number: Number) -> bool {
        match self {
            Kept::Integers(sum) => match (sum.with(number), number) {
                (Some(more), _) => *sum = more,
                // The integer sum is still zero, so it can become a double sum.
                (None, Number::Double(x)) if *sum == IntegerSum::default() => {
                    let mut doubles = Compensated::default();
                    doubles.add(x);
                    *self = Kept::Doubles(doubles);
                }
                _ => return false,
            },
            Kept::Doubles(doubles) => match number {
                Number::Double(x) => doubles.add(x),
                _ => return false,
            },
            Kept::Other(_) => return false,
        }
        true
    }

    /// Converts the inline sum to a general sum.
    fn whole(&self) -> Sum {
        match self {
            Kept::Integers(sum) => sum.whole(),
            Kept::Doubles(doubles) => Sum::of_doubles(*doubles),
            Kept::Other(_) => Sum::default(),
        }
    }

    /// Replaces the inline sum with a boxed general sum.
    fn become_whole(&mut self, sum: Sum) -> Growth {
        *self = Kept::other(OfValue(sum));
        Growth(size_of::<OfValue<Sum>>())
    }
}

impl AccumulatorState for Kept {
    #[inline]
    fn add(&mut self, doc: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        if let Kept::Other(state) = self {
            return state.add(doc, value);
        }
        let Some(number) = value.number() else { return Ok(Growth::NONE) };
        if self.add_here(number) {
            return Ok(Growth::NONE);
        }
        let mut whole = self.whole();
        whole.add_number(number);
        Ok(self.become_whole(whole))
    }

    fn finish(&mut self) -> Result<Value> {
        match self {
            Kept::Integers(sum) => Ok(Some(sum.to_bson())),
            Kept::Doubles(doubles) => Ok(Some(Sum::of_doubles(*doubles).total())),
            Kept::Other(state) => state.finish(),
        }
    }

    fn save(&mut self) -> Bson {
        match self {
            Kept::Other(state) => state.save(),
            Kept::Integers(_) | Kept::Doubles(_) => self.whole().save(),
        }
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        if let Kept::Other(state) = self {
            return state.load(saved);
        }
        let mut sum = Sum::default();
        sum.load(saved)?;
        let integers = IntegerSum::of(&sum).map(Kept::Integers);
        match integers.or_else(|| sum.as_doubles().map(Kept::Doubles)) {
            Some(here) => {
                *self = here;
                Some(Growth::NONE)
            }
            None => Some(self.become_whole(sum)),
        }
    }
}
