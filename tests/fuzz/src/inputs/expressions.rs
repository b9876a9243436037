//! Generator of aggregation expressions.

use super::{Choices, scalar, value};
use quire_bson::{Bson, Document, doc};
use std::sync::LazyLock;

static OPERATORS: LazyLock<Vec<&str>> =
    LazyLock::new(|| quire_query::expression::operator_names().collect());

/// Operators with named arguments. All others take an array or a single value.
pub const NAMED_ARGUMENTS: &[(&str, &[&str])] = &[
    ("$convert", &["input", "to", "onError", "onNull", "format", "base", "byteOrder"]),
    ("$dateAdd", &["startDate", "unit", "amount", "timezone"]),
    ("$dateDiff", &["startDate", "endDate", "unit", "timezone", "startOfWeek"]),
    (
        "$dateFromParts",
        &["year", "month", "day", "hour", "minute", "second", "millisecond", "timezone"],
    ),
    ("$dateFromString", &["dateString", "format", "timezone", "onError", "onNull"]),
    ("$dateSubtract", &["startDate", "unit", "amount", "timezone"]),
    ("$dateToParts", &["date", "timezone", "iso8601"]),
    ("$dateToString", &["date", "format", "timezone", "onNull"]),
    ("$dateTrunc", &["date", "unit", "binSize", "timezone", "startOfWeek"]),
    ("$dayOfWeek", &["date", "timezone"]),
    ("$filter", &["input", "as", "cond", "limit"]),
    ("$firstN", &["input", "n"]),
    ("$getField", &["field", "input"]),
    ("$hour", &["date", "timezone"]),
    ("$isoWeek", &["date", "timezone"]),
    ("$lastN", &["input", "n"]),
    ("$let", &["vars", "in"]),
    ("$ltrim", &["input", "chars"]),
    ("$map", &["input", "as", "in"]),
    ("$maxN", &["input", "n"]),
    ("$median", &["input", "method"]),
    ("$minN", &["input", "n"]),
    ("$percentile", &["input", "p", "method"]),
    ("$reduce", &["input", "initialValue", "in"]),
    ("$regexFind", &["input", "regex", "options"]),
    ("$regexFindAll", &["input", "regex", "options"]),
    ("$regexMatch", &["input", "regex", "options"]),
    ("$replaceAll", &["input", "find", "replacement"]),
    ("$replaceOne", &["input", "find", "replacement"]),
    ("$rtrim", &["input", "chars"]),
    ("$setField", &["field", "input", "value"]),
    ("$sortArray", &["input", "sortBy"]),
    ("$switch", &["branches", "default"]),
    ("$trim", &["input", "chars"]),
    ("$unsetField", &["field", "input"]),
    ("$zip", &["inputs", "useLongestLength", "defaults"]),
];

const PATHS: &[&str] = &[
    "$a",
    "$b",
    "$a.b",
    "$a.0",
    "$c",
    "$_id",
    "$$ROOT",
    "$$CURRENT.a",
    "$$this",
    "$$value",
    "$$x",
    "$$x.a",
    "$$NOW",
    "$$CLUSTER_TIME",
    "$$REMOVE",
    "$$v",
];

pub fn expression(choices: &mut Choices<'_>, depth: usize) -> Bson {
    match choices.below(12) {
        0..2 => scalar(choices),
        2..5 => Bson::from(choices.pick(PATHS)),
        5 if depth > 0 => expressions(choices, depth),
        6 if depth > 0 => doc! { "a": expression(choices, depth - 1), "b": scalar(choices) }.into(),
        7.. if depth > 0 => Bson::Document(call(choices, depth - 1)),
        _ => value(choices, 1),
    }
}

fn expressions(choices: &mut Choices<'_>, depth: usize) -> Bson {
    Bson::Array(choices.some(5, |choices| expression(choices, depth - 1)))
}

fn call(choices: &mut Choices<'_>, depth: usize) -> Document {
    let operator = choices.pick(&OPERATORS);
    let named = NAMED_ARGUMENTS.iter().find(|(name, _)| *name == operator);
    let operands = match named {
        Some((_, names)) => {
            let mut arguments = Document::new();
            for name in *names {
                if !choices.one_in(8) {
                    arguments.insert(*name, argument(name, choices, depth));
                }
            }
            Bson::Document(arguments)
        }
        None => match choices.below(4) {
            0 => expression(choices, depth),
            items => (0..items).map(|_| expression(choices, depth)).collect::<Vec<_>>().into(),
        },
    };
    doc! { operator: operands }
}

fn argument(name: &str, choices: &mut Choices<'_>, depth: usize) -> Bson {
    if choices.one_in(16) {
        return scalar(choices);
    }
    let one_of = |choices: &mut Choices<'_>, texts: &[&str]| Bson::from(choices.pick(texts));
    match name {
        "as" => one_of(choices, &["x", "this", "a b"]),
        "vars" => doc! { "x": expression(choices, depth) }.into(),
        "branches" => Bson::Array(choices.some(4, |choices| {
            doc! { "case": expression(choices, depth), "then": expression(choices, depth) }.into()
        })),
        "sortBy" => choices.pick(&[1, -1].each_ref()).to_owned().into(),
        "unit" => {
            one_of(choices, &["day", "week", "month", "quarter", "year", "hour", "millisecond"])
        }
        "method" => "approximate".into(),
        "p" => vec![0.5, 0.9].into(),
        "to" => one_of(
            choices,
            &["int", "long", "double", "decimal", "string", "date", "objectId", "bool"],
        ),
        "timezone" => one_of(choices, &["UTC", "Europe/Berlin", "+05:30", "-0330", "Nowhere"]),
        "inputs" => Bson::Array(choices.some(4, |choices| expression(choices, depth))),
        _ => expression(choices, depth),
    }
}
