//! Array construction and conversion: `$arrayToObject`, `$objectToArray`, `$concatArrays`, `$range`
//! and `$reverseArray`.

use super::items;
use crate::expression::container::{ComputedArray, ComputedObject, Field, ObjectMerger};
use crate::expression::datum::Datum;
use crate::expression::memory::check_elements;
use crate::expression::node::Operands;
use crate::expression::numeric::exact_i32;
use crate::expression::syntax::{ANY, Family, Syntax};
use crate::expression::value::{Value, is_number, show, type_name};
use quire_bson::RawValue;
use quire_errors::{CommandError, Result};
use std::borrow::Cow;

pub(crate) const TABLE: Family = &[
    ("$arrayToObject", Syntax::Function(1..=1, array_to_object)),
    ("$concatArrays", Syntax::Function(ANY, concatenate)),
    ("$objectToArray", Syntax::Function(1..=1, object_to_array)),
    ("$range", Syntax::Function(2..=3, range)),
    ("$reverseArray", Syntax::Function(1..=1, reverse)),
];

fn concatenate<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let known = operands.all.iter().filter_map(Datum::items).map(|items| items.size_hint().0);
    let known = known.fold(0, usize::saturating_add);
    check_elements(known, "$concatArrays")?;
    let mut all = ComputedArray::with_capacity(known);
    for operand in operands.all {
        if operand.is_nullish() {
            return Ok(Datum::NULL);
        }
        if !all.extend(operand)? {
            return Err(CommandError::location(
                28664,
                format!("$concatArrays only supports arrays, not {}", operand.type_name()),
            ));
        }
    }
    Ok(all.finish())
}

fn reverse<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [array] = operands.first();
    if array.is_nullish() {
        return Ok(Datum::NULL);
    }
    let items =
        items(array, 34435, "The argument to $reverseArray must be an array, but was of type:")?;
    check_elements(items.clone().count(), "$reverseArray")?;
    ComputedArray::collect(items.collect::<Vec<_>>().into_iter().rev())
}

fn object_to_array<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [object] = operands.first();
    if object.is_nullish() {
        return Ok(Datum::NULL);
    }
    let fields = object.fields().ok_or_else(|| {
        CommandError::location(
            40390,
            format!("$objectToArray requires a document input, found: {}", object.type_name()),
        )
    })?;
    let mut pairs = ComputedArray::with_capacity(8);
    for (name, value) in fields {
        let name = match name {
            Cow::Borrowed(name) => Datum::Raw(RawValue::String(name)),
            Cow::Owned(name) => Datum::text(name),
        };
        let mut pair = ComputedObject::with_capacity(2);
        pair.push("k".into(), name)?;
        pair.push("v".into(), value)?;
        pairs.push(pair.finish())?;
    }
    Ok(pairs.finish())
}

fn array_to_object<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [array] = operands.first();
    if array.is_nullish() {
        return Ok(Datum::NULL);
    }
    let items = items(array, 40386, "$arrayToObject requires an array input, found:")?;
    let as_pairs = match items.clone().next() {
        Some(first) if first.items().is_some() => true,
        Some(first) if !first.is_object() => {
            return Err(CommandError::location(
                40398,
                format!("Unrecognised input type format for $arrayToObject: {}", first.type_name()),
            ));
        }
        _ => false,
    };
    let mut object = ObjectMerger::new();
    for item in items {
        let (key, value) = if as_pairs { pair(&item)? } else { key_and_value(&item)? };
        if key.contains('\0') {
            return Err(CommandError::location(
                if as_pairs { 4_940_400 } else { 4_940_401 },
                "Key field cannot contain an embedded null byte",
            ));
        }
        object.insert(key, value)?;
    }
    Ok(object.finish())
}

fn inconsistent(number: i32, first: &str, found: &Datum<'_>) -> CommandError {
    CommandError::location(
        number,
        format!(
            "$arrayToObject requires a consistent input format. Elements must all be arrays or \
             all be objects. {first} was detected, now found: {}",
            found.type_name()
        ),
    )
}

/// Parses an element of the form `["key", value]`.
fn pair<'a>(item: &Datum<'a>) -> Result<Field<'a>> {
    let pair = item.items().ok_or_else(|| inconsistent(40396, "Array", item))?;
    let mut rest = pair.clone();
    let (Some(key), Some(value), None) = (rest.next(), rest.next(), rest.next()) else {
        return Err(CommandError::location(
            40397,
            format!(
                "$arrayToObject requires an array of size 2 arrays,found array of size: {}",
                pair.count()
            ),
        ));
    };
    key.to_name().map(|key| (key, value)).ok_or_else(|| {
        CommandError::location(
            40395,
            format!(
                "$arrayToObject requires an array of key-value pairs, where the key must be of \
                 type string. Found key type: {}",
                key.type_name()
            ),
        )
    })
}

fn key_and_value<'a>(item: &Datum<'a>) -> Result<Field<'a>> {
    let count = item.fields().ok_or_else(|| inconsistent(40391, "Object", item))?.count();
    if count != 2 {
        return Err(CommandError::location(
            40392,
            format!(
                "$arrayToObject requires an object keys of 'k' and 'v'. Found incorrect number of \
                 keys:{count}"
            ),
        ));
    }
    let (key, value) = (item.field("k"), item.field("v"));
    if matches!(key, Datum::Missing) || matches!(value, Datum::Missing) {
        return Err(CommandError::location(
            40393,
            format!(
                "$arrayToObject requires an object with keys 'k' and 'v'. Missing either or both \
                 keys from: {}",
                item.show()
            ),
        ));
    }
    key.to_name().map(|key| (key, value)).ok_or_else(|| {
        CommandError::location(
            40394,
            format!(
                "$arrayToObject requires an object with keys 'k' and 'v', where the value of 'k' \
                 must be of type string. Found type: {}",
                key.type_name()
            ),
        )
    })
}

fn range<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let mut operands = operands.all.iter();
    let mut bound = |which: &str, number: i32| {
        operands.next().map(|value| range_operand(&value.to_value()?, which, number)).transpose()
    };
    let start = i64::from(bound("starting", 34443)?.unwrap_or(0));
    let end = i64::from(bound("ending", 34445)?.unwrap_or(0));
    let step = i64::from(bound("step", 34447)?.unwrap_or(1));
    if step == 0 {
        return Err(CommandError::location(34449, "$range requires a non-zero step value"));
    }
    let distance = if step > 0 { end - start } else { start - end };
    let Ok(distance @ 1..) = u64::try_from(distance) else {
        return Ok(ComputedArray::with_capacity(0).finish());
    };
    let count = usize::try_from(distance.div_ceil(step.unsigned_abs())).unwrap_or(usize::MAX);
    check_elements(count, "$range")?;
    let mut items = ComputedArray::with_capacity(count);
    let mut next = start;
    for _ in 0..count {
        // Every element lies between two 32-bit bounds, so the conversion cannot fail.
        items.push(Datum::Raw(RawValue::Int32(i32::try_from(next).unwrap_or(i32::MAX))))?;
        next += step;
    }
    Ok(items.finish())
}

fn range_operand(value: &Value, which: &str, not_numeric: i32) -> Result<i32> {
    let article = if which == "ending" { "an" } else { "a" };
    if !value.as_ref().is_some_and(is_number) {
        return Err(CommandError::location(
            not_numeric,
            format!(
                "$range requires a numeric {which} value, found value of type: {}",
                type_name(value.as_ref())
            ),
        ));
    }
    value.as_ref().and_then(exact_i32).ok_or_else(|| {
        CommandError::location(
            not_numeric + 1,
            format!(
                "$range requires {article} {which} value that can be represented as a 32-bit \
                 integer, found value: {}",
                show(value.as_ref())
            ),
        )
    })
}
