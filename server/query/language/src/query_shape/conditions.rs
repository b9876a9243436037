//! The shape of a filter: one entry per predicate, with placeholders for values.

use super::expressions::expression;
use super::literals::placeholder;
use crate::filter::is_operator_document;
use crate::limits::interruption::yield_point;
use quire_bson::{Bson, Document, RawDoc, RawElement, RawValue, doc};

/// Operators that modify a sibling operator and must stay with it.
const MODIFIERS: &[&str] = &["$options", "$maxDistance", "$minDistance"];

pub(super) fn filter(conditions: RawDoc<'_>) -> Document {
    yield_point();
    let mut predicates = Vec::new();
    for condition in conditions {
        split_predicate(condition, &mut predicates);
    }
    match predicates.len() {
        0 | 1 => predicates.pop().unwrap_or_default(),
        _ => doc! { "$and": predicates },
    }
}

fn split_predicate(condition: RawElement<'_>, predicates: &mut Vec<Document>) {
    yield_point();
    let (name, value) = (condition.key(), condition.value());
    match value {
        // `$comment` does not affect matching.
        _ if name == "$comment" => {}
        RawValue::Array(branches) if is_logical(name) => {
            let branches = branches.iter().filter_map(|branch| branch.value().as_document());
            predicates.push(doc! { name: branches.map(filter).collect::<Vec<_>>() });
        }
        _ if name == "$expr" => predicates.push(doc! { name: expression(value) }),
        RawValue::Document(search) if name == "$text" => {
            predicates.push(doc! { name: operators(search) });
        }
        _ if name.starts_with('$') => predicates.push(doc! { name: placeholder(value) }),
        RawValue::Document(all) if is_operator_document(all) => {
            if all.iter().any(|one| MODIFIERS.contains(&one.key())) {
                predicates.push(doc! { name: operators(all) });
            } else {
                predicates
                    .extend(all.iter().map(|one| doc! { name: { one.key(): operator(one) } }));
            }
        }
        RawValue::Regex { .. } => predicates.push(doc! { name: pattern() }),
        _ => predicates.push(doc! { name: { "$eq": placeholder(value) } }),
    }
}

fn is_logical(name: &str) -> bool {
    matches!(name, "$and" | "$or" | "$nor")
}

fn operators(all: RawDoc<'_>) -> Document {
    all.iter().map(|one| (one.key().to_owned(), operator(one))).collect()
}

fn operator(one: RawElement<'_>) -> Bson {
    yield_point();
    match (one.key(), one.value()) {
        ("$not", RawValue::Document(inner)) => operators(inner).into(),
        ("$not", _) => pattern().into(),
        ("$elemMatch", RawValue::Document(inner)) => {
            let is_of_values = is_operator_document(inner)
                && !inner.nth(0).is_some_and(|first| is_logical(first.key()));
            if is_of_values { operators(inner).into() } else { filter(inner).into() }
        }
        ("$type", types) => types.to_bson(),
        (_, value) => placeholder(value),
    }
}

fn pattern() -> Document {
    doc! { "$regex": "?string" }
}

#[cfg(test)]
mod tests {
    use super::filter;
    use quire_bson::{DocBuf, Regex, doc};

    #[test]
    fn filter_shape_keeps_operators() {
        let regex = Regex { pattern: "x".try_into().unwrap(), options: "i".try_into().unwrap() };
        for (input, expected) in [
            (doc! {}, doc! {}),
            (doc! {"$comment": "x"}, doc! {}),
            (doc! {"a": {"b": 1}}, doc! {"a": {"$eq": "?object"}}),
            (doc! {"a": regex}, doc! {"a": {"$regex": "?string"}}),
            (
                doc! {"a": {"$regex": "x", "$options": "i"}},
                doc! {"a": {"$regex": "?string", "$options": "?string"}},
            ),
            (
                doc! {"$or": [{"a": 1}, {"b": {"$not": {"$gt": 1}}}]},
                doc! {"$or": [{"a": {"$eq": "?number"}}, {"b": {"$not": {"$gt": "?number"}}}]},
            ),
            (
                doc! {"a": {"$elemMatch": {"b": 1}}, "c": {"$elemMatch": {"$gt": 1}}},
                doc! {"$and": [
                    {"a": {"$elemMatch": {"b": {"$eq": "?number"}}}},
                    {"c": {"$elemMatch": {"$gt": "?number"}}},
                ]},
            ),
            (doc! {"$expr": {"$gt": ["$a", 5]}}, doc! {"$expr": {"$gt": ["$a", "?number"]}}),
        ] {
            assert_eq!(filter(DocBuf::from(&input).as_raw()), expected, "{input}");
        }
    }
}
