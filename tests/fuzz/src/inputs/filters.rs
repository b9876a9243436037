//! Generator of query filters.

use super::{Choices, expression, scalar, text, value};
use quire_bson::{Bson, Document, doc};
use std::sync::LazyLock;

static FIELD_OPERATORS: LazyLock<Vec<&str>> =
    LazyLock::new(|| quire_query::filter::field_operator_names().collect());

static TREE_OPERATORS: LazyLock<Vec<&str>> =
    LazyLock::new(|| quire_query::filter::tree_operator_names().collect());

pub const PATHS: &[&str] = &["a", "b", "_id", "a.b", "a.0", "a.b.c", "c", "a.0.b", ""];

const TYPES: &[&str] =
    &["number", "int", "string", "array", "object", "null", "double", "date", "any"];

pub fn filter(choices: &mut Choices<'_>, depth: usize) -> Document {
    let mut clauses = Document::new();
    for _ in 0..1 + choices.below(3) {
        if depth > 0 && choices.one_in(3) {
            let operator = choices.pick(&TREE_OPERATORS);
            clauses.insert(operator, tree_operand(operator, choices, depth - 1));
        } else {
            clauses.insert(choices.pick(PATHS), condition(choices, depth));
        }
    }
    clauses
}

fn tree_operand(operator: &str, choices: &mut Choices<'_>, depth: usize) -> Bson {
    match operator {
        "$and" | "$or" | "$nor" => {
            Bson::Array(choices.some(4, |choices| filter(choices, depth).into()))
        }
        "$expr" => expression(choices, depth),
        "$jsonSchema" => schema(choices, depth + 1).into(),
        _ => scalar(choices),
    }
}

fn condition(choices: &mut Choices<'_>, depth: usize) -> Bson {
    match choices.below(4) {
        0 => value(choices, depth.min(2)),
        operators => Bson::Document(operators_of_field(choices, operators.min(2), depth)),
    }
}

fn operators_of_field(choices: &mut Choices<'_>, count: usize, depth: usize) -> Document {
    let operators = (0..count).map(|_| {
        let operator = choices.pick(&FIELD_OPERATORS);
        (operator.to_owned(), operand(operator, choices, depth))
    });
    operators.collect()
}

fn operand(operator: &str, choices: &mut Choices<'_>, depth: usize) -> Bson {
    match operator {
        _ if choices.one_in(16) => scalar(choices),
        "$all" | "$in" | "$nin" => Bson::Array(choices.some(5, |choices| value(choices, 1))),
        "$elemMatch" if depth > 0 && choices.one_in(2) => filter(choices, depth - 1).into(),
        "$elemMatch" | "$not" if depth > 0 => operators_of_field(choices, 1, depth - 1).into(),
        "$mod" => vec![scalar(choices), scalar(choices)].into(),
        "$regex" => text(choices).replace('\0', "").into(),
        "$options" => choices.pick(&["", "i", "s", "mx", "q"]).into(),
        "$type" => choices.pick(TYPES).into(),
        "$size" => (choices.below(4) as i32).into(),
        _ => value(choices, depth.min(2)),
    }
}

fn schema(choices: &mut Choices<'_>, depth: usize) -> Document {
    const KEYWORDS: &[&str] = &[
        "bsonType",
        "type",
        "properties",
        "required",
        "items",
        "additionalItems",
        "additionalProperties",
        "patternProperties",
        "dependencies",
        "minimum",
        "maximum",
        "exclusiveMinimum",
        "multipleOf",
        "minLength",
        "maxLength",
        "pattern",
        "minItems",
        "maxItems",
        "uniqueItems",
        "minProperties",
        "maxProperties",
        "enum",
        "allOf",
        "anyOf",
        "oneOf",
        "not",
        "title",
        "description",
    ];
    let mut schema = Document::new();
    for _ in 0..choices.below(4) {
        let word = choices.pick(KEYWORDS);
        let below = |choices: &mut Choices<'_>| match depth {
            0 => Document::new(),
            depth => self::schema(choices, depth - 1),
        };
        let operand = match word {
            "bsonType" | "type" => choices.pick(TYPES).into(),
            "properties" | "patternProperties" | "dependencies" => {
                doc! { choices.pick(PATHS): below(choices) }.into()
            }
            "required" => vec![choices.pick(PATHS)].into(),
            "items" | "additionalItems" | "additionalProperties" | "not" => below(choices).into(),
            "allOf" | "anyOf" | "oneOf" => vec![below(choices), below(choices)].into(),
            "enum" => vec![scalar(choices), value(choices, 1)].into(),
            "pattern" => text(choices).into(),
            "uniqueItems" | "exclusiveMinimum" => true.into(),
            _ => scalar(choices),
        };
        schema.insert(word, operand);
    }
    schema
}
