//! A compact `$sum` state that holds an integer total in one machine word.
//!
//! With many groups, cache misses dominate the per-document cost. This state is a quarter of the
//! size of a general sum, to which it is promoted when necessary.

use crate::expression::accumulator::Sum;
use quire_bson::{Bson, Number};

/// The sum shifted left by one bit. The low bit is set if any addend was an int64.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct IntegerSum(i64);

const HAS_LONG: i64 = 1;

impl IntegerSum {
    /// Returns the sum plus `number`, or `None` on overflow or for a non-integer.
    pub(super) fn with(self, number: Number) -> Option<IntegerSum> {
        let (addend, mark) = match number {
            Number::Int32(n) => (i64::from(n), 0),
            Number::Int64(n) => (n, HAS_LONG),
            Number::Double(_) | Number::Decimal(_) => return None,
        };
        let twice = self.0.checked_add(addend.checked_mul(2)?)?;
        Some(IntegerSum(twice | mark))
    }

    fn total(self) -> i64 {
        self.0 >> 1
    }

    fn has_long(self) -> bool {
        self.0 & HAS_LONG == HAS_LONG
    }

    /// Converts to a general sum that accepts every numeric type.
    pub(super) fn general(self) -> Sum {
        Sum::of_integers(self.total(), self.has_long())
    }

    /// Converts a `Sum` to this compact form. Returns `None` unless the total is an integer that
    /// fits.
    pub(super) fn of(sum: &Sum) -> Option<IntegerSum> {
        let (total, has_long) = sum.as_integers()?;
        let mark = if has_long { HAS_LONG } else { 0 };
        Some(IntegerSum(total.checked_mul(2)? | mark))
    }

    pub(super) fn to_bson(self) -> Bson {
        match i32::try_from(self.total()) {
            Ok(total) if !self.has_long() => Bson::Int32(total),
            _ => Bson::Int64(self.total()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::state::{AccumulatorSlot, AccumulatorState};
    use super::IntegerSum;
    use crate::expression::accumulator::Sum;
    use crate::expression::{Env, Expression, Variables};
    use proptest::collection::vec;
    use proptest::prelude::*;
    use quire_bson::{Bson, DocBuf, Number, RawValue, doc};
    use std::sync::Arc;

    fn number() -> impl Strategy<Value = Bson> {
        let near_the_ends = prop_oneof![Just(i64::MAX), Just(i64::MIN), Just(i64::MAX / 2)];
        prop_oneof![
            8 => any::<i32>().prop_map(Bson::Int32),
            4 => (-9_i64..9).prop_map(Bson::Int64),
            2 => near_the_ends.prop_map(Bson::Int64),
            2 => any::<i32>().prop_map(|n| Bson::Double(f64::from(n) / 7.0)),
            1 => Just(Bson::Null),
        ]
    }

    /// Includes lists of mostly doubles, since mixed lists rarely exercise the inline double sum.
    fn numbers() -> impl Strategy<Value = Vec<Bson>> {
        let double = prop_oneof![Just(1e17), Just(-0.0), -9.0..9.0_f64];
        let double = double.prop_map(Bson::Double).boxed();
        prop_oneof![
            vec(number(), 0..12),
            vec(double.clone(), 0..12),
            (0..4_usize, vec(double, 0..9)).prop_map(|(zeros, doubles)| {
                let zeros = std::iter::repeat_n(Bson::Int32(0), zeros);
                zeros.chain(doubles).collect::<Vec<Bson>>()
            }),
        ]
    }

    proptest! {
        #[test]
        fn compact_sum_matches_general_sum(
            numbers in numbers(),
            saved in 0..12_usize,
        ) {
            let mut general = Sum::default();
            let mut kept = AccumulatorSlot::Integers(IntegerSum::default());
            let (constants, variables) = (Arc::default(), Variables::default());
            let field = Expression::parse(RawValue::String("$n"), &constants).unwrap();
            for (at, value) in numbers.into_iter().enumerate() {
                if at == saved {
                    let state = kept.save();
                    kept = AccumulatorSlot::Integers(IntegerSum::default());
                    prop_assert!(kept.load(state).is_some());
                }
                Number::from_bson(&value).into_iter().for_each(|number| general.add_number(number));
                let (doc, constant) = (DocBuf::from(&doc! { "n": value.clone() }), at % 3 == 0);
                let argument = if constant { Expression::constant(value) } else { field.clone() };
                let env = Env::new(doc.as_raw(), &variables);
                if at % 2 == 0 || !kept.try_add_inline(&argument, env) {
                    kept.add(doc.as_raw(), argument.look_up(env).unwrap()).unwrap();
                }
            }
            prop_assert_eq!(kept.finish().unwrap(), Some(general.total()));
        }
    }

    #[test]
    fn two_sum_states_fit_in_cache_line() {
        assert!(2 * size_of::<AccumulatorSlot>() <= 64);
    }
}
