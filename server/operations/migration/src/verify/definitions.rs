//! Verifies that Quire has the same collections, options and indexes as MongoDB.

use super::Report;
use crate::definition::{CatalogScope, Definition};
use crate::document::excerpt;
use crate::follower::SourceFollower;
use quire_bson::{Bson, DocBuf, Document, compare_bson, doc};
use quire_documents::{Collection, Namespace};
use quire_errors::Result;
use std::collections::{BTreeMap, BTreeSet};

/// Compares Quire's catalog with MongoDB's, and adds the differences to the report.
pub(super) async fn compare(follower: &mut SourceFollower<'_>, report: &mut Report) -> Result<()> {
    let mut postponed = compare_scope(follower, &CatalogScope::All, report).await?;
    while !postponed.is_empty() {
        postponed = compare_scope(follower, &CatalogScope::Only(postponed), report).await?;
    }
    Ok(())
}

/// Compares the options and indexes of the namespaces in `scope`. Returns the namespaces that a
/// concurrent DDL operation affected, which must be compared again.
async fn compare_scope(
    follower: &mut SourceFollower<'_>,
    scope: &CatalogScope,
    report: &mut Report,
) -> Result<BTreeSet<String>> {
    follower.complete_copy().await?;
    let source_catalog = follower.read_catalog(scope).await?;
    let mut postponed = source_catalog.changed;

    // Collect the namespaces of both sides, each with MongoDB's definition if it has one.
    let mut namespaces = BTreeMap::new();
    for collection in follower.local.catalog().collections() {
        namespaces.insert(collection.namespace.clone(), None);
    }
    for definition in source_catalog.definitions {
        namespaces.insert(definition.namespace.clone(), Some(definition));
    }

    for (namespace, in_source) in namespaces {
        let name = namespace.to_string();
        if !follower.state.filter.selects(&namespace) || !scope.contains(&name) {
            continue;
        }
        if follower.progress.is_stale(&namespace) || postponed.contains(&name) {
            postponed.insert(name);
            continue;
        }

        match (in_source, follower.local.find(&namespace)) {
            (Some(definition), Some(collection)) => {
                compare_definition(&definition, &Definition::from_local(&collection), report);
            }
            (Some(_), None) => report.add(&namespace, "missingCollection", doc! {}),
            (None, _) => report.add(&namespace, "extraCollection", doc! {}),
        }
    }
    Ok(postponed)
}

fn compare_definition(mongodb: &Definition, quire: &Definition, report: &mut Report) {
    let options =
        OptionPair { mongodb: normalise(&mongodb.options), quire: normalise(&quire.options) };
    options.report_difference(&quire.namespace, "options", report);

    let mut indexes = BTreeMap::<&str, OptionPair>::new();
    for spec in &mongodb.indexes {
        indexes.entry(index_name(spec)).or_default().mongodb = normalise(spec);
    }
    for spec in &quire.indexes {
        indexes.entry(index_name(spec)).or_default().quire = normalise(spec);
    }
    for index in indexes.into_values() {
        index.report_difference(&quire.namespace, "index", report);
    }
}

fn index_name(spec: &Document) -> &str {
    spec.get_str("name").unwrap_or_default()
}

/// The options of one collection or index on both sides. A missing index has an empty document.
#[derive(Default)]
struct OptionPair {
    mongodb: Document,
    quire: Document,
}

impl OptionPair {
    fn report_difference(self, namespace: &Namespace, kind: &str, report: &mut Report) {
        let quote = |options: &Document| excerpt(DocBuf::from(options).as_raw());
        let details = doc! { "mongodb": quote(&self.mongodb), "quire": quote(&self.quire) };

        if compare_bson(&self.mongodb.into(), &self.quire.into()).is_ne() {
            report.add(namespace, kind, details);
        }
    }
}

/// Returns collection or index options in a comparable form: sorted by name, and without those that
/// have their default value or no effect.
fn normalise(options: &Document) -> Document {
    let is_capped = options.contains_key("capped");

    let mut sorted = BTreeMap::new();
    for (name, value) in options {
        if has_no_effect(name, value, is_capped) {
            continue;
        }

        let normalised = match (name.as_str(), value) {
            ("unique" | "sparse" | "hidden", _) => Bson::Boolean(true),
            (
                "timeseries" | "clusteredIndex" | "weights" | Collection::IMAGES,
                Bson::Document(nested),
            ) => normalise(nested).into(),
            _ => value.clone(),
        };
        if !normalised.as_document().is_some_and(Document::is_empty) {
            sorted.insert(name.clone(), normalised);
        }
    }
    sorted.into_iter().collect()
}

fn has_no_effect(name: &str, value: &Bson, is_capped: bool) -> bool {
    let equals = |number: i32| compare_bson(value, &number.into()).is_eq();

    match name {
        _ if matches!(value, Bson::Boolean(false)) => true,
        "v" | "storageEngine" | "indexOptionDefaults" => true,
        "validationLevel" | "validationAction" => {
            matches!(value.as_str(), Some("strict" | "error"))
        }
        // For a capped collection, a `max` of 0 or `i32::MAX` means no limit on the document count.
        "max" => is_capped && (equals(0) || equals(i32::MAX)),
        "unique" | "sparse" | "hidden" => equals(0),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_options_are_ignored() {
        let collection = doc! {
            "capped": true, "max": 0, "validationLevel": "strict", "validator": {},
            "changeStreamPreAndPostImages": { "enabled": false },
        };
        assert_eq!(normalise(&collection), doc! { "capped": true });

        let index = doc! { "v": 2, "unique": 1, "sparse": 0.0, "max": 0 };
        assert_eq!(normalise(&index), doc! { "max": 0, "unique": true });
    }
}
