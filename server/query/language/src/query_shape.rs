//! Query shapes: queries with their literal values replaced by types, as used by query statistics
//! and query settings.
//!
//! Field names, operators and stages are kept. Equivalent forms are normalised, so `{a: 1}` and
//! `{a: {$eq: 1}}` have the same shape.

mod conditions;
mod expressions;
mod identifiers;
mod literals;
mod stages;

use literals::placeholder;
use quire_bson::{Bson, DocBuf, Document, RawDoc, RawValue, doc};
use sha2::{Digest, Sha256};

#[derive(Clone, Debug, PartialEq)]
pub struct QueryShape {
    /// Encoded, because shapes are stored, and a decoded document can be 50 times as large.
    encoded: DocBuf,
    hash: String,
}

/// How a command argument is represented in a shape.
#[derive(Clone, Copy)]
enum ShapePart {
    Conditions,
    Fields,
    Stages,
    /// The argument is a document whose field names are kept in the query shape and whose values
    /// become placeholders.
    Variables,
    /// The argument appears unchanged in the query shape.
    Verbatim,
    /// The argument's value is replaced by a type placeholder, or omitted if it is the default
    /// (null, false or zero).
    Literal,
}

use ShapePart::{Conditions, Fields, Literal, Stages, Variables, Verbatim};

/// The arguments that belong to each command's shape, in output order.
const COMMANDS: &[(&str, &[(&str, ShapePart)])] = &[
    (
        "find",
        &[
            ("filter", Conditions),
            ("sort", Verbatim),
            ("projection", Fields),
            ("skip", Literal),
            ("limit", Literal),
            ("singleBatch", Literal),
            ("allowDiskUse", Literal),
            ("returnKey", Literal),
            ("showRecordId", Literal),
            ("tailable", Literal),
            ("awaitData", Literal),
            ("min", Variables),
            ("max", Variables),
        ],
    ),
    ("aggregate", &[("pipeline", Stages), ("allowDiskUse", Literal)]),
    ("distinct", &[("key", Verbatim), ("query", Conditions)]),
    ("count", &[("query", Conditions), ("skip", Literal), ("limit", Literal)]),
];

/// The arguments that are part of the query shape of every command.
const COMMON_ARGUMENTS: &[(&str, ShapePart)] = &[("let", Variables), ("collation", Verbatim)];

/// The collection name reported for a database-level aggregation.
const DATABASE_TARGET: &str = "$cmd.aggregate";

impl QueryShape {
    /// Returns the shape of a command, or `None` if it is not a query.
    pub fn of(command: RawDoc<'_>, database: &str) -> Option<QueryShape> {
        let first = command.nth(0)?;
        let (name, parts) = COMMANDS.iter().find(|(name, _)| *name == first.key())?;
        let collection = match first.value() {
            RawValue::String(collection) => collection,
            _ if *name == "aggregate" => DATABASE_TARGET,
            _ => return None,
        };
        let mut document =
            doc! { "cmdNs": { "db": database, "coll": collection }, "command": *name };
        for (argument, part) in COMMON_ARGUMENTS.iter().chain(*parts) {
            if let Some(shaped) = part.of(command.get(argument)) {
                document.insert(*argument, shaped);
            }
        }
        let encoded = DocBuf::from(&document);
        let digest = Sha256::digest(encoded.as_bytes());
        let hash = digest.iter().map(|byte| format!("{byte:02X}")).collect();
        Some(QueryShape { encoded, hash })
    }

    pub fn document(&self) -> Document {
        self.encoded.as_raw().to_document()
    }

    /// Returns the shape's SHA-256 hash as 64 hex digits.
    pub fn hash(&self) -> &str {
        &self.hash
    }
}

impl ShapePart {
    fn of(self, argument_value: Option<RawValue<'_>>) -> Option<Bson> {
        let document = argument_value.and_then(RawValue::as_document).unwrap_or(RawDoc::EMPTY);
        match (self, argument_value) {
            // A filter or pipeline is always part of the shape, even if omitted.
            (Conditions, _) => Some(conditions::filter(document).into()),
            (Stages, _) => {
                let stages = argument_value.and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
                Some(stages::pipeline(stages))
            }
            (Fields | Variables, _) if document.is_empty() => None,
            (Fields, _) => Some(expressions::projection(document).into()),
            (Variables, _) => {
                let each = document.iter();
                let each = each.map(|it| (it.key().to_owned(), placeholder(it.value())));
                Some(Bson::Document(each.collect()))
            }
            (Verbatim | Literal, None | Some(RawValue::Null)) => None,
            (Verbatim, Some(RawValue::Document(verbatim))) if verbatim.is_empty() => None,
            (Verbatim, Some(verbatim)) => Some(verbatim.to_bson()),
            (Literal, Some(RawValue::Boolean(false) | RawValue::Int32(0) | RawValue::Int64(0))) => {
                None
            }
            (Literal, Some(RawValue::Double(0.0))) => None,
            (Literal, Some(literal)) => Some(placeholder(literal)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::QueryShape;
    use quire_bson::{DocBuf, Document, doc};

    fn shape(command: &Document) -> QueryShape {
        QueryShape::of(DocBuf::from(command).as_raw(), "db").unwrap()
    }

    fn find(filter: Document) -> Document {
        doc! {"find": "c", "filter": filter}
    }

    #[test]
    fn shape_ignores_values_but_not_structure() {
        let one = shape(&find(doc! {"a": 1, "b": {"$in": [1, 2]}}));
        for same in [
            find(doc! {"a": 2_i64, "b": {"$in": [5]}}),
            find(doc! {"a": {"$eq": 3.5}, "b": {"$in": [1, 2, 3]}}),
            doc! {
                "find": "c", "filter": {"a": 1, "b": {"$in": [1]}}, "batchSize": 5, "$db": "db",
                "limit": 0, "sort": {}, "comment": "x",
            },
        ] {
            assert_eq!(shape(&same), one, "{same}");
        }
        for other in [
            find(doc! {"a": "x", "b": {"$in": [1, 2]}}),
            find(doc! {"a": 1, "b": {"$nin": [1, 2]}}),
            find(doc! {"a": 1, "c": {"$in": [1, 2]}}),
            doc! {"find": "d", "filter": {"a": 1, "b": {"$in": [1, 2]}}},
            doc! {"find": "c", "filter": {"a": 1, "b": {"$in": [1, 2]}}, "limit": 1},
            doc! {"count": "c", "query": {"a": 1, "b": {"$in": [1, 2]}}},
        ] {
            assert_ne!(shape(&other).hash(), one.hash(), "{other}");
        }
        assert_eq!(one.hash().len(), 64);
    }

    #[test]
    fn shape_document_mirrors_command() {
        let ours = || doc! {"db": "db", "coll": "c"};
        for (command, expected) in [
            (
                doc! {
                    "find": "c", "filter": {"a": {"$gt": 1, "$lt": 5}}, "sort": {"b": -1}, "limit": 2,
                    "projection": {"a": 1, "_id": 0, "c": {"$slice": 2}},
                },
                doc! {
                    "cmdNs": ours(), "command": "find",
                    "filter": {"$and": [{"a": {"$gt": "?number"}}, {"a": {"$lt": "?number"}}]},
                    "sort": {"b": -1}, "projection": {"a": true, "_id": false, "c": {"$slice": "?number"}},
                    "limit": "?number",
                },
            ),
            (
                doc! {"aggregate": "c", "cursor": {}, "pipeline": [
                    {"$match": {"a": 1}}, {"$group": {"_id": "$b", "n": {"$sum": 1}}}, {"$limit": 5},
                ]},
                doc! {"cmdNs": ours(), "command": "aggregate", "pipeline": [
                    {"$match": {"a": {"$eq": "?number"}}},
                    {"$group": {"_id": "$b", "n": {"$sum": "?number"}}},
                    {"$limit": "?number"},
                ]},
            ),
            (
                doc! {"distinct": "c", "key": "a.b", "query": {"x": null}},
                doc! {
                    "cmdNs": ours(), "command": "distinct", "key": "a.b",
                    "query": {"x": {"$eq": "?null"}},
                },
            ),
        ] {
            assert_eq!(shape(&command).document(), expected, "{command}");
        }
        let of_database = doc! {"aggregate": 1, "pipeline": [{"$documents": [{"a": 1}]}]};
        let shape = shape(&of_database).document();
        let name = shape.get_document("cmdNs").unwrap().get_str("coll").unwrap();
        assert_eq!(name, "$cmd.aggregate");
    }

    #[test]
    fn non_query_commands_have_no_shape() {
        for command in [doc! {"insert": "c"}, doc! {"find": 1}, doc! {}] {
            assert!(QueryShape::of(DocBuf::from(&command).as_raw(), "db").is_none(), "{command}");
        }
    }
}
