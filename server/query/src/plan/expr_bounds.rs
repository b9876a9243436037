//! Index bounds for `$expr` comparisons between a field and a constant.
//!
//! Unlike query predicates, expressions compare values across types, and sort a missing field below
//! all other values. They also compare arrays as a whole, which an index cannot do.

use super::bounds::{IndexedFieldInfo, is_plain};
use super::interval::{Interval, Intervals};
use crate::filter::{Op, Operand};
use quire_bson::RawValue;
use quire_collation::ValueOrder;

/// The maximum number of `$expr` comparisons that are used for index bounds.
const COMPARISONS_MAX: usize = 100;

/// A comparison of a field with a constant in `$expr`.
#[derive(Clone, Debug)]
pub(crate) struct ExprComparison {
    pub(crate) path: Box<str>,
    op: Op,
    operand: Operand,
}

/// Collects the comparisons that must all hold for `expression` to be true.
pub(crate) fn add(expression: RawValue<'_>, found: &mut Vec<ExprComparison>) {
    let Some(operator) = expression.as_document().and_then(|doc| doc.nth(0)) else { return };
    let RawValue::Array(operands) = operator.value() else { return };
    if found.len() >= COMPARISONS_MAX {
        return;
    }
    let (op, flipped) = match operator.key() {
        "$and" => return operands.iter().for_each(|operand| add(operand.value(), found)),
        "$eq" => (Op::Eq, Op::Eq),
        "$gt" => (Op::Gt, Op::Lt),
        "$gte" => (Op::Gte, Op::Lte),
        "$lt" => (Op::Lt, Op::Gt),
        "$lte" => (Op::Lte, Op::Gte),
        _ => return,
    };
    let sides = operands.nth(0).zip(operands.nth(1)).map(|(a, b)| (a.value(), b.value()));
    let Some((left, right)) = sides else { return };
    let compared = match (path(left), path(right)) {
        (Some(path), None) => constant(right).map(|value| (path, op, value)),
        (None, Some(path)) => constant(left).map(|value| (path, flipped, value)),
        _ => None,
    };
    found.extend(compared.map(|(path, op, operand)| ExprComparison {
        path: path.into(),
        op,
        operand: operand.into(),
    }));
}

/// Returns the path if `value` is a field reference such as `"$a.b"`.
fn path(value: RawValue<'_>) -> Option<&str> {
    value.as_str()?.strip_prefix('$').filter(|path| !path.starts_with('$'))
}

/// Returns `value` if it is a scalar literal that cannot equal a missing field.
fn constant(value: RawValue<'_>) -> Option<RawValue<'_>> {
    let (value, is_literal) = match value.as_document().and_then(|doc| doc.nth(0)) {
        Some(literal) if literal.key() == "$literal" => (literal.value(), true),
        _ => (value, false),
    };
    let is_read = !is_literal && value.as_str().is_some_and(|text| text.starts_with('$'));
    (is_plain(value) && !is_read).then_some(value)
}

impl ExprComparison {
    /// Returns the bounds of the comparison on a non-multikey field. `order` is the filter's
    /// collation.
    pub(crate) fn intervals(
        &self,
        field_info: IndexedFieldInfo<'_>,
        order: &ValueOrder,
    ) -> Option<Intervals> {
        let around = order.for_operand(self.operand.value());
        let operand = field_info.indexed(&self.operand, &around)?;
        let (first, last) = (RawValue::MinKey.into(), RawValue::MaxKey.into());
        Some(Intervals::of(vec![match self.op {
            Op::Eq => Interval::point(operand),
            Op::Gt => Interval::new(operand, false, last, true),
            Op::Gte => Interval::new(operand, true, last, true),
            Op::Lt => Interval::new(first, true, operand, false),
            Op::Lte => Interval::new(first, true, operand, true),
        }]))
    }
}
