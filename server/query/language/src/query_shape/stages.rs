//! The shape of an aggregation pipeline.

use super::conditions::filter;
use super::expressions::{expression, of_each_field, projection};
use super::literals::placeholder;
use crate::limits::interruption::yield_point;
use quire_bson::{Bson, Document, RawDoc, RawElement, RawValue};

/// Stage options whose strings are identifiers or keywords rather than literals.
const IDENTIFIER_OPTIONS: &[&str] = &[
    "as",
    "coll",
    "connectFromField",
    "connectToField",
    "db",
    "depthField",
    "distanceField",
    "field",
    "foreignField",
    "from",
    "includeArrayIndex",
    "includeLocs",
    "into",
    "key",
    "localField",
    "method",
    "on",
    "path",
    "unit",
    "whenMatched",
    "whenNotMatched",
];

/// Stages whose operand is a document of named options.
const WITH_OPTIONS: &[&str] = &[
    "$bucket",
    "$bucketAuto",
    "$changeStream",
    "$collStats",
    "$currentOp",
    "$densify",
    "$fill",
    "$geoNear",
    "$graphLookup",
    "$lookup",
    "$merge",
    "$out",
    "$rankFusion",
    "$sample",
    "$scoreFusion",
    "$search",
    "$searchMeta",
    "$setWindowFields",
    "$unionWith",
    "$unwind",
    "$vectorSearch",
];

/// Returns whether the keys in a stage's argument are option names rather than document fields.
pub(super) fn has_options(stage: &str) -> bool {
    WITH_OPTIONS.contains(&stage)
}

pub(super) fn pipeline(stages: RawDoc<'_>) -> Bson {
    let stages = stages.iter().filter_map(|stage| stage.value().as_document());
    stages.map(|stage| stage.iter().map(stage_shape).collect::<Document>()).collect()
}

fn stage_shape(stage: RawElement<'_>) -> (String, Bson) {
    yield_point();
    let name = stage.key();
    let shaped = match (name, stage.value()) {
        ("$match", RawValue::Document(conditions)) => filter(conditions).into(),
        ("$project", RawValue::Document(fields)) => projection(fields).into(),
        ("$sort" | "$unset", value) => value.to_bson(),
        ("$search" | "$searchMeta" | "$vectorSearch", value) => search_options(value),
        // A stage's plain string argument is always a name rather than a literal, so keep it in the
        // shape.
        (_, RawValue::String(named)) => Bson::from(named),
        ("$facet", RawValue::Document(each)) => of_each_field(each, within).into(),
        (_, RawValue::Document(stage_options)) if has_options(name) => {
            options(stage_options).into()
        }
        (_, value) => expression(value),
    };
    (name.to_owned(), shaped)
}

/// Returns the shape of a search stage's options. They contain no expressions, so a string that
/// starts with `$` is a literal like any other.
fn search_options(value: RawValue<'_>) -> Bson {
    yield_point();
    let Some(options) = value.as_document() else { return placeholder(value) };
    let option = |option: RawElement<'_>| {
        let shaped = match (option.key(), option.value()) {
            ("path", RawValue::String(path)) => path.into(),
            (_, value) => without_literals(value),
        };
        (option.key().to_owned(), shaped)
    };
    Bson::Document(options.iter().map(option).collect())
}

/// Keeps the structure of nested documents, and replaces all other values with placeholders.
fn without_literals(value: RawValue<'_>) -> Bson {
    yield_point();
    match value {
        RawValue::Document(fields) => of_each_field(fields, without_literals).into(),
        RawValue::Array(items) if items.iter().any(|item| item.value().as_document().is_some()) => {
            items.iter().map(|item| without_literals(item.value())).collect()
        }
        literal => placeholder(literal),
    }
}

fn within(stages: RawValue<'_>) -> Bson {
    stages.as_array().map_or_else(|| expression(stages), pipeline)
}

fn options(stage_options: RawDoc<'_>) -> Document {
    let option = |option: RawElement<'_>| {
        let name = option.key();
        let shaped = match (name, option.value()) {
            ("pipeline", stages) => within(stages),
            // The input pipelines of `$rankFusion` and `$scoreFusion`.
            ("input", RawValue::Document(input)) => options(input).into(),
            ("pipelines", RawValue::Document(each)) => of_each_field(each, within).into(),
            ("query" | "restrictSearchWithMatch", RawValue::Document(conditions)) => {
                filter(conditions).into()
            }
            ("sortBy", order) => order.to_bson(),
            (name, value) if IDENTIFIER_OPTIONS.contains(&name) => named(value),
            (_, value) => expression(value),
        };
        (name.to_owned(), shaped)
    };
    stage_options.iter().map(option).collect()
}

/// Returns the shape of an option whose value is a name, a list of names, or a document like `{db,
/// coll}`.
fn named(value: RawValue<'_>) -> Bson {
    yield_point();
    match value {
        RawValue::String(_) => value.to_bson(),
        RawValue::Array(names) if names.iter().all(|name| name.value().as_str().is_some()) => {
            value.to_bson()
        }
        RawValue::Document(target) => options(target).into(),
        other => within(other),
    }
}

#[cfg(test)]
mod tests {
    use super::pipeline;
    use quire_bson::{Bson, DocBuf, Document, doc};

    fn shape(stage: &Document) -> Bson {
        let held = DocBuf::from(&doc! { "stages": [stage] });
        pipeline(held.as_raw().get("stages").and_then(|stages| stages.as_array()).unwrap())
    }

    #[test]
    fn dollar_strings_are_hidden_where_they_are_literals() {
        let text = doc! {"text": {"query": ["$secret"], "path": "a"}};
        for stage in [
            doc! {"$search": {"compound": {"must": [&text]}}},
            doc! {"$searchMeta": {"equals": {"value": "$secret", "path": "a"}}},
            doc! {"$vectorSearch": {"path": "v", "filter": {"path": "$secret"}}},
            doc! {"$rankFusion": {"input": {"pipelines": {"p": [{"$search": &text}]}}}},
            doc! {"$scoreFusion": {"input": {"pipelines": {"p": [{"$match": {"a": "$secret"}}]}}}},
        ] {
            let shaped = shape(&stage).to_string();
            assert!(shaped.contains("?string") && !shaped.contains("secret"), "{shaped}");
        }
    }

    #[test]
    fn stage_shape_keeps_names_and_hides_literals() {
        let lookup = doc! {"$lookup": {
            "from": "d", "let": {"x": "$a", "y": 5}, "as": "found",
            "pipeline": [{"$match": {"b": 3}}],
        }};
        let stage_shape = doc! {"$lookup": {
            "from": "d", "let": {"x": "$a", "y": "?number"}, "as": "found",
            "pipeline": [{"$match": {"b": {"$eq": "?number"}}}],
        }};
        for (stage, expected) in [
            (lookup, stage_shape),
            (doc! {"$unionWith": "d"}, doc! {"$unionWith": "d"}),
            (doc! {"$unset": ["a", "b"]}, doc! {"$unset": ["a", "b"]}),
            (doc! {"$set": {"a": "secret"}}, doc! {"$set": {"a": "?string"}}),
            (
                doc! {"$merge": {"into": {"db": "x", "coll": "y"}, "on": "_id"}},
                doc! {"$merge": {"into": {"db": "x", "coll": "y"}, "on": "_id"}},
            ),
            (
                doc! {"$facet": {"f": [{"$limit": 3}]}},
                doc! {"$facet": {"f": [{"$limit": "?number"}]}},
            ),
            (
                doc! {"$project": {"a": 1, "b": {"c": 0}, "d": {"$add": ["$a", 2]}}},
                doc! {"$project": {"a": true, "b": {"c": false}, "d": {"$add": ["$a", "?number"]}}},
            ),
        ] {
            assert_eq!(shape(&stage), Bson::from(vec![expected]), "{stage}");
        }
    }
}
