//! The options and indexes of a collection, in a form that both Quire and MongoDB accept.

use crate::error::{except, malformed};
use crate::filter::NamespaceFilter;
use crate::local_primary::namespace;
use crate::remote::{Remote, documents_in};
use quire_bson::{Bson, Document, compare_bson, doc};
use quire_documents::{Collection, Namespace};
use quire_errors::{Code, Result};
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use std::collections::BTreeSet;

/// Options that describe how or when a collection was created, rather than how it behaves.
const INTERNAL_OPTIONS: &[&str] =
    &["create", "temp", "idIndex", "uuid", "flags", "autoIndexId", "recordIdsReplicated"];

/// Options that MongoDB adds to the buckets of a time series.
const BUCKET_OPTIONS: &[&str] = &["validator", "clusteredIndex", "storageEngine"];

/// A collection, view or time series.
pub struct Definition {
    pub namespace: Namespace,
    pub options: Document,
    /// Excludes the `_id` index.
    pub indexes: Vec<Document>,
    pub(crate) uuid: Option<Bson>,
}

impl Definition {
    pub(crate) fn new(
        namespace: Namespace,
        mut options: Document,
        uuid: Option<Bson>,
    ) -> Definition {
        let of_buckets = if options.contains_key("timeseries") { BUCKET_OPTIONS } else { &[] };
        INTERNAL_OPTIONS.iter().chain(of_buckets).for_each(|name| _ = options.remove(name));
        remove_collator_version(&mut options);
        Definition { namespace, options, indexes: Vec::new(), uuid }
    }

    pub(crate) fn of(collection: &Collection) -> Definition {
        let specs = collection.secondary_indexes().iter().map(|index| &index.spec.document);
        let indexes = specs.map(|spec| index_spec(spec.as_raw().to_document())).collect();
        let options = collection.options.as_raw().to_document();
        Definition { indexes, ..Definition::new(collection.namespace.clone(), options, None) }
    }

    pub(crate) fn is_view(&self) -> bool {
        self.options.contains_key("viewOn")
    }

    pub fn create_command(&self) -> Document {
        let mut command = doc! { "create": self.namespace.collection() };
        command.extend(self.options.clone());
        command
    }
}

/// Prepares a stored index specification for `createIndexes`.
pub(crate) fn index_spec(mut spec: Document) -> Document {
    for name in ["createIndexes", "ns", "background"] {
        spec.remove(name);
    }
    if let Some(Bson::Document(original)) = spec.get_mut("originalSpec") {
        *original = index_spec(std::mem::take(original));
    }
    remove_collator_version(&mut spec);
    // MongoDB 8.3's version is unknown to 8.0. The keys are generated again anyway.
    if spec.get("2dsphereIndexVersion").is_some_and(|it| compare_bson(it, &3.into()).is_gt()) {
        spec.insert("2dsphereIndexVersion", 3);
    }
    // Without a collation, the index would inherit the collection's.
    spec.entry("collation".to_owned()).or_insert_with(|| doc! { "locale": "simple" }.into());
    spec
}

/// Each server accepts only the version of its own ICU library.
fn remove_collator_version(options: &mut Document) {
    if let Ok(collation) = options.get_document_mut("collation") {
        collation.remove("version");
    }
}

/// Maps the name of a buckets collection to that of its time series.
pub(crate) fn logical_name(database: &str, collection: &str) -> Result<Namespace> {
    namespace(database, collection.strip_prefix(SYSTEM_BUCKETS).unwrap_or(collection))
}

/// Returns the name of the collection that holds the documents or buckets in MongoDB.
pub(crate) fn physical_name(collection: &Collection) -> String {
    let prefix = if collection.time_series().is_some() { SYSTEM_BUCKETS } else { "" };
    format!("{prefix}{}", collection.namespace.collection())
}

/// Reads the selected definitions, or only the named ones. The result is not a snapshot.
pub(crate) async fn list(
    source: &Remote,
    filter: &NamespaceFilter,
    only: Option<&BTreeSet<String>>,
) -> Result<Vec<Definition>> {
    let request = doc! { "listDatabases": 1, "nameOnly": true, "authorizedDatabases": false };
    let databases = source.run("admin", request).await?;
    let databases: Vec<_> =
        documents_in(&databases, "databases").flat_map(|it| it.get_str("name")).collect();
    let mut definitions = Vec::new();
    for database in databases {
        let is_named = |name: &String| name.split('.').next() == Some(database);
        if !filter.selects_database(database) || only.is_some_and(|it| !it.iter().any(is_named)) {
            continue;
        }
        for entry in source.all(database, doc! { "listCollections": 1 }).await? {
            let entry = entry.as_raw().to_document();
            let (Ok(name), Ok(options)) = (entry.get_str("name"), entry.get_document("options"))
            else {
                return Err(malformed("collection listing"));
            };
            let namespace = logical_name(database, name)?;
            // A time series is also listed by its buckets.
            if entry.get_str("type").is_ok_and(|kind| kind == "timeseries")
                || !filter.selects(&namespace)
                || only.is_some_and(|names| !names.contains(&namespace.to_string()))
            {
                continue;
            }
            let uuid = entry.get_document("info").ok().and_then(|info| info.get("uuid")).cloned();
            let mut definition = Definition::new(namespace, options.clone(), uuid);
            if !definition.is_view() {
                definition.indexes = list_indexes(source, &definition.namespace).await?;
            }
            definitions.push(definition);
        }
    }
    Ok(definitions)
}

/// Omits unfinished indexes, which arrive as changes if their builds succeed.
async fn list_indexes(source: &Remote, namespace: &Namespace) -> Result<Vec<Document>> {
    let request = doc! { "listIndexes": namespace.collection(), "includeBuildUUIDs": true };
    let dropped = [Code::NamespaceNotFound, Code::CommandNotSupportedOnView];
    let specs = except(&dropped, source.all(namespace.database(), request).await)?;
    let specs = specs.into_iter().flatten().map(|spec| spec.as_raw().to_document());
    let is_secondary = |spec: &Document| {
        spec.get_str("name").is_ok_and(|name| name != "_id_") && !spec.contains_key("clustered")
    };
    Ok(specs.filter(is_secondary).map(index_spec).collect())
}
