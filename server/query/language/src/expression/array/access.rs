//! Array access operators: `$arrayElemAt`, `$first`, `$last`, `$in`, `$indexOfArray`, `$isArray`,
//! `$size` and `$slice`.

use super::items;
use crate::expression::container::{ComputedArray, Items};
use crate::expression::datum::Datum;
use crate::expression::node::Operands;
use crate::expression::numeric::exact_i32;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{Value, is_number, show, type_name};
use quire_bson::Number;
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};

pub(crate) const TABLE: Family = &[
    ("$arrayElemAt", Syntax::Function(2..=2, element_at)),
    (
        "$first",
        Syntax::Function(1..=1, |it| end_of(it, "$first's argument must be an array, but is", 0)),
    ),
    ("$in", Syntax::Function(2..=2, contains)),
    ("$indexOfArray", Syntax::Function(2..=4, index_of)),
    ("$isArray", Syntax::Function(1..=1, is_array)),
    (
        "$last",
        Syntax::Function(1..=1, |it| end_of(it, "$last's argument must be an array, but is", -1)),
    ),
    ("$size", Syntax::Function(1..=1, size)),
    ("$slice", Syntax::Function(2..=3, slice)),
];

fn is_array<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [value] = operands.first();
    Ok(Datum::boolean(value.items().is_some()))
}

fn end_of<'a>(operands: Operands<'_, 'a>, message: &str, index: i32) -> Result<Datum<'a>> {
    let [array] = operands.indexable();
    if array.is_nullish() {
        return Ok(Datum::NULL);
    }
    Ok(item_at(items(array, 28689, message)?, index))
}

fn element_at<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [array, index] = operands.indexable();
    if array.is_nullish() || index.is_nullish() {
        return Ok(Datum::NULL);
    }
    let items = items(array, 28689, "$arrayElemAt's first argument must be an array, but is")?;
    let index = index.to_value()?;
    if !index.as_ref().is_some_and(is_number) {
        return Err(CommandError::location(
            28690,
            format!(
                "$arrayElemAt's second argument must be a numeric value, but is {}",
                type_name(index.as_ref())
            ),
        ));
    }
    let index = index.as_ref().and_then(exact_i32).ok_or_else(|| {
        CommandError::location(
            28691,
            format!(
                "$arrayElemAt's second argument must be representable as a 32-bit integer: {}",
                show(index.as_ref())
            ),
        )
    })?;
    Ok(item_at(items, index))
}

/// Returns the element at an index, which counts from the end if it is negative.
fn item_at<'a>(mut items: Items<'_, 'a>, index: i32) -> Datum<'a> {
    let at = match index >= 0 {
        true => Some(to_usize(index)),
        false => items.clone().count().checked_sub(to_usize(index)),
    };
    at.and_then(|at| items.nth(at)).unwrap_or_default()
}

fn contains<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [item, array] = operands.first();
    let items = items(array, 40081, "$in requires an array as a second argument, found:")?;
    Ok(Datum::boolean(position(items, item, operands.order).is_some()))
}

fn position<'a>(
    mut items: impl Iterator<Item = Datum<'a>>,
    item: &Datum<'_>,
    order: &ValueOrder,
) -> Option<usize> {
    item.with_raw(|item| items.position(|other| other.compare(&Datum::Raw(item), order).is_eq()))
}

fn index_of<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [array, item] = operands.first();
    if array.is_nullish() {
        return Ok(Datum::NULL);
    }
    let items = items(array, 40090, "$indexOfArray requires an array as a first argument, found:")?;
    let bound = |at: usize, which: &str, default: usize| match operands.all.get(at) {
        None => Ok(default),
        Some(value) => index_operand(&value.to_value()?, "$indexOfArray", which),
    };
    let (start, end) = (bound(2, "starting", 0)?, bound(3, "ending", usize::MAX)?);
    let found = position(items.take(end).skip(start), item, operands.order);
    Ok(found.map_or(Number::Int32(-1).into(), |at| Datum::int(start.saturating_add(at))))
}

/// Validates the start or end operand of an `$indexOf…` operator.
pub(crate) fn index_operand(value: &Value, name: &str, which: &str) -> Result<usize> {
    let index = value.as_ref().and_then(exact_i32).ok_or_else(|| {
        CommandError::location(
            40096,
            format!(
                "{name} requires an integral {which} index, found a value of type: {}, with \
                 value: {}",
                type_name(value.as_ref()),
                show(value.as_ref())
            ),
        )
    })?;
    usize::try_from(index).map_err(|_| {
        CommandError::location(
            40097,
            format!("{name} requires a nonnegative {which} index, found: {index}"),
        )
    })
}

fn size<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [array] = operands.indexable();
    let items = items(array, 17124, "The argument to $size must be an array, but was of type:")?;
    Ok(Datum::int(items.count()))
}

fn slice<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    // A null third operand makes `$slice` return null, but only after the first two operands are
    // validated.
    let [array, second] = operands.indexable();
    if array.is_nullish() || second.is_nullish() {
        return Ok(Datum::NULL);
    }
    let items = items(array, 28724, "First argument to $slice must be an array, but is of type:")?;
    let len = items.clone().count();
    let second = slice_operand(&second.to_value()?, "Second", 28725)?;
    let range = match operands.all.get(2) {
        None if second >= 0 => 0..to_usize(second).min(len),
        None => len.saturating_sub(to_usize(second))..len,
        Some(count) if count.is_nullish() => return Ok(Datum::NULL),
        Some(count) => {
            let count = slice_operand(&count.to_value()?, "Third", 28727)?;
            if count <= 0 {
                return Err(CommandError::location(
                    28729,
                    format!("Third argument to $slice must be positive: {count}"),
                ));
            }
            let start = if second >= 0 {
                to_usize(second).min(len)
            } else {
                len.saturating_sub(to_usize(second))
            };
            start..start.saturating_add(to_usize(count)).min(len)
        }
    };
    ComputedArray::collect(items.skip(range.start).take(range.len()))
}

fn to_usize(n: i32) -> usize {
    usize::try_from(n.unsigned_abs()).unwrap_or(usize::MAX)
}

fn slice_operand(value: &Value, which: &str, not_numeric: i32) -> Result<i32> {
    if !value.as_ref().is_some_and(is_number) {
        return Err(CommandError::location(
            not_numeric,
            format!(
                "{which} argument to $slice must be a numeric value, but is of type: {}",
                type_name(value.as_ref())
            ),
        ));
    }
    value.as_ref().and_then(exact_i32).ok_or_else(|| {
        CommandError::location(
            not_numeric + 1,
            format!(
                "{which} argument to $slice can't be represented as a 32-bit integer: {}",
                show(value.as_ref())
            ),
        )
    })
}
