//! Basic string operators: `$concat`, `$split`, `$strLenBytes`, `$strLenCP`, `$strcasecmp`,
//! `$toLower` and `$toUpper`.

use super::{check_length, coerce};
use crate::expression::container::ComputedArray;
use crate::expression::datum::Datum;
use crate::expression::node::Operands;
use crate::expression::syntax::{ANY, Family, Syntax};
use crate::expression::value::{Value, text};
use quire_bson::{Bson, RawValue};
use quire_errors::{CommandError, Result};

pub(crate) const TABLE: Family = &[
    ("$concat", Syntax::Function(ANY, concatenate)),
    ("$split", Syntax::Function(2..=2, split)),
    ("$strLenBytes", Syntax::Function(1..=1, |it| length(it, "$strLenBytes", 34473, str::len))),
    (
        "$strLenCP",
        Syntax::Function(1..=1, |it| length(it, "$strLenCP", 34471, |s| s.chars().count())),
    ),
    ("$strcasecmp", Syntax::Binary(compare_ignoring_case)),
    ("$toLower", Syntax::Unary(|value| with_case(value, str::make_ascii_lowercase))),
    ("$toUpper", Syntax::Unary(|value| with_case(value, str::make_ascii_uppercase))),
];

fn with_case(value: Value, change: fn(&mut str)) -> Result<Value> {
    let mut changed = coerce(value)?;
    change(&mut changed);
    Ok(text(changed))
}

fn concatenate<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let mut length = 0_usize;
    for operand in operands.all {
        if operand.is_nullish() {
            return Ok(Datum::NULL);
        }
        let part = operand.as_str().ok_or_else(|| {
            CommandError::location(
                16702,
                format!("$concat only supports strings, not {}", operand.type_name()),
            )
        })?;
        length = length.saturating_add(part.len());
        check_length(length)?;
    }
    let mut all = String::with_capacity(length);
    all.extend(operands.all.iter().filter_map(Datum::as_str));
    Ok(Datum::text(all))
}

fn length<'a>(
    operands: Operands<'_, 'a>,
    name: &str,
    number: i32,
    count: fn(&str) -> usize,
) -> Result<Datum<'a>> {
    let [value] = operands.first();
    value.as_str().map(|text| Datum::int(count(text))).ok_or_else(|| {
        CommandError::location(
            number,
            format!("{name} requires a string argument, found: {}", value.type_name()),
        )
    })
}

fn compare_ignoring_case(a: Value, b: Value) -> Result<Value> {
    // Only ASCII letters are case-folded, as in `$toLower` and `$toUpper`.
    let (a, b) = (coerce(a)?.to_ascii_uppercase(), coerce(b)?.to_ascii_uppercase());
    Ok(Some(Bson::Int32(a.cmp(&b) as i32)))
}

fn split<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [value, separator] = operands.first();
    if value.is_nullish() || separator.is_nullish() {
        return Ok(Datum::NULL);
    }
    let reject = |found: &Datum<'_>, number, which: &str| {
        CommandError::location(
            number,
            format!(
                "$split requires an expression that evaluates to a string as a {which} argument, \
                 found: {}",
                found.type_name()
            ),
        )
    };
    let text = value.as_str().ok_or_else(|| reject(value, 40085, "first"))?;
    let separator = separator.as_str().ok_or_else(|| reject(separator, 40086, "second"))?;
    if separator.is_empty() {
        return Err(CommandError::location(40087, "$split requires a non-empty separator"));
    }
    match value {
        Datum::Raw(RawValue::String(text)) => {
            ComputedArray::collect(text.split(separator).map(RawValue::String).map(Datum::Raw))
        }
        _ => ComputedArray::collect(text.split(separator).map(str::to_owned).map(Datum::text)),
    }
}
