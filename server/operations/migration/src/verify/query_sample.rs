//! Selects queries from MongoDB's profiler and log that are safe to run on both MongoDB and Quire.

use crate::document::excerpt;
use crate::local_primary::namespace;
use crate::remote::APP_NAME;
use quire_bson::{Bson, DocBuf, Document, RawDoc, RawValue, doc};
use std::collections::BTreeMap;

const SHAPES_MAX: usize = 100;
const QUERIES_PER_SHAPE_MAX: usize = 3;
const QUERY_BYTES_MAX: usize = 16 << 10;

const READ_COMMANDS: &[&str] = &["find", "aggregate", "count", "distinct"];

/// The command fields that a sampled query keeps. Others, such as the session id, are removed.
const KEPT_ARGUMENTS: &[&str] = &[
    "filter",
    "query",
    "key",
    "pipeline",
    "projection",
    "sort",
    "skip",
    "limit",
    "hint",
    "min",
    "max",
    "collation",
    "let",
    "allowDiskUse",
];

/// The operators and options that exclude a query from the sample, because the query writes, never
/// ends, was logged incompletely, or has a result that does not depend on the data alone.
const UNREPLAYABLE: &[&str] = &[
    "$out",
    "$merge",
    "$changeStream",
    "$collStats",
    "$indexStats",
    "$planCacheStats",
    "$listSearchIndexes",
    "$sample",
    "$sampleRate",
    "$rand",
    "$$NOW",
    "$$CLUSTER_TIME",
    "$$USER_ROLES",
    "$truncated",
    "tailable",
];

/// A bounded sample of an application's read commands, with a few examples of each query shape.
#[derive(Default)]
pub struct QuerySample {
    pub(super) commands_by_shape: BTreeMap<SampledShape, Vec<Document>>,
}

/// A query shape: identifies the queries on one namespace that differ only in their literals.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SampledShape {
    pub(super) namespace: String,
    /// The command in shell syntax, with each literal replaced by `?`.
    pub(super) text: String,
}

impl QuerySample {
    /// Adds the query from a "Slow query" line of MongoDB's JSON log. Ignores other lines.
    pub fn add_log_line(&mut self, line: &str) {
        if !line.contains("\"Slow query\"") {
            return;
        }

        if let Ok(entry) = serde_json::from_str::<Document>(line)
            && !entry.contains_key("truncated")
            && let Ok(attributes) = entry.get_document("attr")
        {
            self.add(attributes);
        }
    }

    /// Adds the query from a profiler entry, which has the fields `ns` and `command`. Ignores it if
    /// it is not safe to replay, or if the sample is full.
    pub fn add(&mut self, entry: &Document) {
        let Some(Query { shape, command }) = Query::from_profiler_entry(entry) else { return };
        if self.commands_by_shape.len() >= SHAPES_MAX
            && !self.commands_by_shape.contains_key(&shape)
        {
            return;
        }

        let commands = self.commands_by_shape.entry(shape).or_default();
        if commands.len() < QUERIES_PER_SHAPE_MAX {
            commands.push(command);
        }
    }

    /// Returns the sampled queries as profiler entries, the form in which they are sent and stored.
    pub fn into_entries(self) -> Vec<Document> {
        let mut entries = Vec::new();
        for (shape, commands) in self.commands_by_shape {
            for command in commands {
                entries.push(doc! { "ns": &shape.namespace, "command": command });
            }
        }
        entries
    }
}

struct Query {
    shape: SampledShape,
    command: Document,
}

impl Query {
    /// Extracts the query from a profiler entry. Returns `None` if it must not be replayed.
    fn from_profiler_entry(entry: &Document) -> Option<Query> {
        let original = entry.get_document("command").ok()?;
        let (name, collection) = original.iter().next()?;
        let is_from_migration = entry.get_str("appName").is_ok_and(|app| app == APP_NAME);
        if is_from_migration || !READ_COMMANDS.contains(&name.as_str()) || !is_replayable(original)
        {
            return None;
        }

        let database = entry.get_str("ns").ok()?.split('.').next()?;
        let target = namespace(database, collection.as_str()?).ok()?;
        if target.is_system() || database == "admin" {
            return None;
        }

        let mut command = doc! { name: collection };
        for (argument, value) in original {
            if KEPT_ARGUMENTS.contains(&argument.as_str()) {
                command.insert(argument, value);
            }
        }

        let text = excerpt(DocBuf::from(&mask_literals(&command)).as_raw());
        Some(Query { shape: SampledShape { namespace: target.to_string(), text }, command })
    }
}

fn is_replayable(command: &Document) -> bool {
    let encoded = DocBuf::from(command);
    let pipeline = encoded.as_raw().get("pipeline").and_then(RawValue::as_array);

    encoded.as_bytes().len() <= QUERY_BYTES_MAX
        && !mentions(encoded.as_raw(), UNREPLAYABLE)
        && !pipeline.is_some_and(may_read_system_data)
}

/// Returns whether a pipeline may read a system collection or another database. Queries are
/// replayed with all privileges, so such a pipeline could leak credentials in an error message.
fn may_read_system_data(pipeline: RawDoc<'_>) -> bool {
    mentions(pipeline, &["system", "db"])
}

/// Returns whether one of `words` occurs anywhere in the document, either as a field name or as the
/// part of a string before its first dot.
pub(super) fn mentions(doc: RawDoc<'_>, words: &[&str]) -> bool {
    let value_mentions = |value: RawValue<'_>| match value {
        RawValue::Document(nested) | RawValue::Array(nested) => mentions(nested, words),
        RawValue::String(text) => text.split('.').next().is_some_and(|word| words.contains(&word)),
        _ => false,
    };

    doc.iter().any(|field| words.contains(&field.key()) || value_mentions(field.value()))
}

/// Returns a copy of the document with each literal replaced by `?`.
fn mask_literals(doc: &Document) -> Document {
    doc.iter().map(|(name, value)| (name.clone(), mask_value(value))).collect()
}

fn mask_value(value: &Bson) -> Bson {
    match value {
        Bson::Document(nested) => mask_literals(nested).into(),
        Bson::Array(items) if items.iter().all(|item| item.as_document().is_some()) => {
            items.iter().map(mask_value).collect()
        }
        _ => "?".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(command: Document) -> Document {
        doc! { "ns": "shop.orders", "command": command }
    }

    #[test]
    fn sample_keeps_first_queries_of_a_shape_without_session_fields() {
        let mut sample = QuerySample::default();
        for id in 0..10 {
            sample.add(&entry(doc! { "find": "orders", "filter": { "_id": id }, "lsid": {} }));
        }

        let expected =
            [0, 1, 2].map(|id| entry(doc! { "find": "orders", "filter": { "_id": id } }));
        assert_eq!(sample.into_entries(), expected);
    }

    #[test]
    fn writes_and_reads_of_system_data_are_not_sampled() {
        let mut sample = QuerySample::default();
        for command in [
            doc! { "delete": "orders" },
            doc! { "find": "system.profile" },
            doc! { "aggregate": "orders", "pipeline": [{ "$out": "copy" }] },
            doc! { "aggregate": "orders", "pipeline": [{ "$unionWith": "system.js" }] },
        ] {
            sample.add(&entry(command));
        }

        assert!(sample.into_entries().is_empty());
    }
}
