//! Generator of update specifications.

use super::{Choices, document, filter, scalar, sort, stages, value};
use quire_bson::{Bson, Document, doc};
use std::sync::LazyLock;

static OPERATORS: LazyLock<Vec<&str>> =
    LazyLock::new(|| quire_query::update::operator_names().collect());

const PARTS: &[&str] = &["a", "b", "c", "0", "1", "$", "$[]", "$[x]", "_id", "", "3000000"];

/// Generates an update: usually operators, otherwise a replacement document or a pipeline.
pub fn update(choices: &mut Choices<'_>) -> Bson {
    match choices.below(8) {
        6 => document(choices, 2).into(),
        7 => stages(choices, &["$set", "$unset", "$project", "$replaceWith"]),
        _ => {
            let operators = (0..1 + choices.below(3)).map(|_| {
                let operator = choices.pick(&OPERATORS);
                let arguments = choices.some(4, |choices| {
                    let argument = argument(operator, choices);
                    (path(choices), argument)
                });
                (operator.to_owned(), arguments.into_iter().collect::<Document>().into())
            });
            Bson::Document(operators.collect())
        }
    }
}

/// Generates `arrayFilters` for `$[x]`.
pub fn array_filters(choices: &mut Choices<'_>) -> Document {
    let condition = match choices.one_in(2) {
        true => doc! { "x": value(choices, 1) },
        false => doc! { "x.b": { "$gte": scalar(choices) } },
    };
    doc! { "0": condition }
}

fn path(choices: &mut Choices<'_>) -> String {
    let parts = 1 + choices.below(3);
    (0..parts).map(|_| choices.pick(PARTS)).collect::<Vec<_>>().join(".")
}

fn argument(operator: &str, choices: &mut Choices<'_>) -> Bson {
    match operator {
        _ if choices.one_in(8) => value(choices, 2),
        "$push" | "$addToSet" if choices.one_in(2) => {
            let mut each = doc! { "$each": choices.some(5, |choices| value(choices, 1)) };
            if operator == "$push" {
                let slice = choices.below(7) as i32 - 3;
                each.extend(doc! { "$slice": slice, "$position": scalar(choices) });
                each.extend(doc! { "$sort": sort(choices) });
            }
            each.into()
        }
        "$pull" if choices.one_in(2) => filter(choices, 1).into(),
        "$pullAll" => Bson::Array(choices.some(4, |choices| value(choices, 1))),
        "$rename" => path(choices).into(),
        "$bit" => doc! { choices.pick(&["and", "or", "xor"]): scalar(choices) }.into(),
        "$currentDate" => doc! { "$type": choices.pick(&["date", "timestamp"]) }.into(),
        _ => value(choices, 2),
    }
}
