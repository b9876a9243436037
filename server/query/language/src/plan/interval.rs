//! Sets of values as sorted, disjoint intervals in BSON order, with union, intersection and
//! complement.
//!
//! An interval set specifies which values of one index field a scan must visit. It may be a
//! superset of the values that a predicate matches, but never a subset.

use crate::filter::Operand;
use quire_bson::{RawValue, call_checkpoint_hook};
use std::cmp::Ordering;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Interval {
    pub(crate) low: Operand,
    pub(crate) low_included: bool,
    pub(crate) high: Operand,
    pub(crate) high_included: bool,
}

/// A set of values, stored as sorted, disjoint intervals.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Intervals {
    list: Vec<Interval>,
}

/// Every operation on intervals compares bounds, so this is their checkpoint. The planner repeats them for each
/// predicate and each index.
fn compare_bounds(a: &Operand, b: &Operand) -> Ordering {
    call_checkpoint_hook();
    a.compare(b)
}

impl Interval {
    pub(crate) fn new(low: Operand, low_in: bool, high: Operand, high_in: bool) -> Interval {
        Interval { low, low_included: low_in, high, high_included: high_in }
    }

    pub(crate) fn point(value: Operand) -> Interval {
        Interval::new(value.clone(), true, value, true)
    }

    pub(crate) fn all() -> Interval {
        Interval::new(RawValue::MinKey.into(), true, RawValue::MaxKey.into(), true)
    }

    pub(crate) fn is_point(&self) -> bool {
        self.low_included && self.high_included && compare_bounds(&self.low, &self.high).is_eq()
    }

    fn is_empty(&self) -> bool {
        match compare_bounds(&self.low, &self.high) {
            Ordering::Less => false,
            Ordering::Equal => !(self.low_included && self.high_included),
            Ordering::Greater => true,
        }
    }

    fn cmp_low(&self, other: &Interval) -> Ordering {
        // An inclusive lower bound sorts before an exclusive one.
        compare_bounds(&self.low, &other.low).then(other.low_included.cmp(&self.low_included))
    }

    fn cmp_high(&self, other: &Interval) -> Ordering {
        compare_bounds(&self.high, &other.high).then(self.high_included.cmp(&other.high_included))
    }

    /// Returns whether `self` overlaps or touches `next`, which must not start earlier.
    fn reaches(&self, next: &Interval) -> bool {
        match compare_bounds(&self.high, &next.low) {
            Ordering::Less => false,
            Ordering::Equal => self.high_included || next.low_included,
            Ordering::Greater => true,
        }
    }
}

impl Intervals {
    pub(crate) fn none() -> Intervals {
        Intervals::default()
    }

    pub(crate) fn all() -> Intervals {
        Intervals { list: vec![Interval::all()] }
    }

    /// Builds the union of arbitrary intervals.
    pub(crate) fn of(mut list: Vec<Interval>) -> Intervals {
        list.retain(|interval| !interval.is_empty());
        list.sort_by(Interval::cmp_low);
        let mut merged: Vec<Interval> = Vec::with_capacity(list.len());
        for interval in list {
            match merged.last_mut().filter(|last| last.reaches(&interval)) {
                Some(last) => {
                    if last.cmp_high(&interval).is_lt() {
                        last.high = interval.high;
                        last.high_included = interval.high_included;
                    }
                }
                None => merged.push(interval),
            }
        }
        Intervals { list: merged }
    }

    pub(crate) fn singletons(&self) -> impl Iterator<Item = Intervals> {
        self.list.iter().map(|interval| Intervals { list: vec![interval.clone()] })
    }

    pub(crate) fn iter(&self) -> std::slice::Iter<'_, Interval> {
        self.list.iter()
    }

    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        let values = self.list.iter().map(|one| one.low.bytes().len() + one.high.bytes().len());
        values.sum::<usize>() + self.list.len() * size_of::<Interval>()
    }

    pub(crate) fn is_all(&self) -> bool {
        let is_all = |one: &Interval| {
            matches!(one.low.value(), RawValue::MinKey)
                && matches!(one.high.value(), RawValue::MaxKey)
                && one.low_included
                && one.high_included
        };
        matches!(self.list.as_slice(), [one] if is_all(one))
    }

    /// Returns whether every interval is a single value, as for an equality or `$in`.
    pub(crate) fn is_points(&self) -> bool {
        self.list.iter().all(Interval::is_point)
    }

    pub(crate) fn is_single_point(&self) -> bool {
        self.list.len() == 1 && self.is_points()
    }

    /// Returns the intersection, in one pass over both sets.
    #[must_use]
    pub(crate) fn intersection(&self, other: &Intervals) -> Intervals {
        let mut list = Vec::new();
        let (mut left, mut right) = (self.list.iter().peekable(), other.list.iter().peekable());
        while let (Some(a), Some(b)) = (left.peek(), right.peek()) {
            let low = if a.cmp_low(b).is_ge() { a } else { b };
            let high = if a.cmp_high(b).is_le() { a } else { b };
            let both = Interval::new(
                low.low.clone(),
                low.low_included,
                high.high.clone(),
                high.high_included,
            );
            if !both.is_empty() {
                list.push(both);
            }
            if a.cmp_high(b).is_le() {
                left.next();
            } else {
                right.next();
            }
        }
        Intervals { list }
    }

    #[must_use]
    pub(crate) fn complement(&self) -> Intervals {
        let mut list = Vec::new();
        let mut low: Operand = RawValue::MinKey.into();
        let mut low_included = true;
        for interval in &self.list {
            list.push(Interval::new(
                low,
                low_included,
                interval.low.clone(),
                !interval.low_included,
            ));
            low = interval.high.clone();
            low_included = !interval.high_included;
        }
        list.push(Interval::new(low, low_included, RawValue::MaxKey.into(), true));
        Intervals::of(list)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn int(n: i32) -> Operand {
        RawValue::Int32(n).into()
    }

    fn set() -> impl Strategy<Value = Intervals> {
        let one = (0..9_i32, any::<bool>(), 0..9_i32, any::<bool>())
            .prop_map(|(a, a_in, b, b_in)| Interval::new(int(a), a_in, int(b), b_in));
        prop::collection::vec(one, 0..5).prop_map(Intervals::of)
    }

    fn has(set: &Intervals, value: f64) -> bool {
        let value: Operand = RawValue::Double(value).into();
        set.iter().any(|i| {
            let low = i.low.compare(&value);
            let high = value.compare(&i.high);
            (low.is_lt() || (low.is_eq() && i.low_included))
                && (high.is_lt() || (high.is_eq() && i.high_included))
        })
    }

    proptest! {
        #[test]
        fn set_operations_agree_with_membership(a in set(), b in set(), n in -1..20_i32) {
            let value = f64::from(n) / 2.0;
            let (in_a, in_b) = (has(&a, value), has(&b, value));
            prop_assert_eq!(has(&a.intersection(&b), value), in_a && in_b);
            prop_assert_eq!(has(&a.complement(), value), !in_a);
            prop_assert_eq!(has(&Intervals::of([a.list, b.list].concat()), value), in_a || in_b);
        }

        #[test]
        fn intervals_are_sorted_and_disjoint(a in set()) {
            let list: Vec<_> = a.iter().collect();
            for pair in list.windows(2) {
                prop_assert!(pair[0].cmp_low(pair[1]).is_lt() && !pair[0].reaches(pair[1]));
            }
        }
    }

    #[test]
    fn point_and_full_sets_are_recognised() {
        let two = Intervals::of(vec![Interval::point(int(2)), Interval::point(int(1))]);
        assert!(two.is_points() && !two.is_single_point() && !two.is_all());
        assert!(Intervals::none().complement().is_all());
        assert!(Intervals::all().complement().len() == 0);
    }
}
