//! Index bounds for `$expr` comparisons between a field and a constant.
//!
//! Unlike query predicates, expressions compare values across types, and sort a missing field below
//! all other values. They also compare arrays as a whole, which an index cannot do.

use super::bounds::{IndexedFieldInfo, is_plain};
use super::interval::{Interval, Intervals};
use crate::filter::{ExprComparison, Op};
use quire_bson::RawValue;
use quire_collation::ValueOrder;

/// Returns whether the comparison can restrict an index scan.
pub(super) fn has_bounds(comparison: &ExprComparison) -> bool {
    comparison.operand.as_ref().is_some_and(|operand| match operand.value() {
        RawValue::Null => !matches!(comparison.op, Op::Gt | Op::Gte),
        RawValue::Binary { .. } | RawValue::Timestamp { .. } | RawValue::Document(_) => true,
        value => is_plain(value),
    })
}

/// Returns the bounds of the comparison on a non-multikey field. `order` is the filter's collation.
pub(super) fn intervals(
    comparison: &ExprComparison,
    field_info: IndexedFieldInfo<'_>,
    order: &ValueOrder,
) -> Option<Intervals> {
    let operand = comparison.operand.as_ref()?;
    let is_null = matches!(operand.value(), RawValue::Null);
    let operand = field_info.indexed(operand, &order.for_operand(operand.value()))?;
    let (first, last) = (RawValue::MinKey.into(), RawValue::MaxKey.into());
    Some(Intervals::of(vec![match comparison.op {
        Op::Eq => Interval::point(operand),
        Op::Gt => Interval::new(operand, false, last, true),
        Op::Gte => Interval::new(operand, true, last, true),
        // A missing field is less than null, but has the same index key.
        Op::Lt => Interval::new(first, true, operand, is_null),
        Op::Lte => Interval::new(first, true, operand, true),
    }]))
}
