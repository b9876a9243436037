//! Reads the options and indexes of collections, in a form that both Quire and MongoDB accept.

use crate::document::documents_in;
use crate::error::{ignore_codes, malformed};
use crate::filter::NamespaceFilter;
use crate::local_primary::namespace;
use crate::remote::Remote;
use quire_bson::{Bson, Document, compare_bson, doc};
use quire_documents::{Collection, Namespace};
use quire_errors::{Code, Result};
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use std::collections::BTreeSet;

/// The collection options that are internal to a server, and are therefore not copied.
const INTERNAL_OPTIONS: &[&str] =
    &["create", "temp", "idIndex", "uuid", "flags", "autoIndexId", "recordIdsReplicated"];

/// The options that MongoDB itself adds to a time series' bucket collection. They are not copied.
const BUCKET_OPTIONS: &[&str] = &["validator", "clusteredIndex", "storageEngine"];

/// Everything needed to create an empty collection, view or time series.
pub struct Definition {
    pub namespace: Namespace,
    /// The options of the `create` command.
    pub options: Document,
    /// The specifications of all indexes except the one on `_id`.
    pub indexes: Vec<Document>,
    /// The collection's UUID in MongoDB, which Quire preserves if it can.
    pub(crate) uuid: Option<Bson>,
}

impl Definition {
    /// Creates a definition without indexes, and removes the options that are specific to a server.
    pub(crate) fn new(
        namespace: Namespace,
        mut options: Document,
        uuid: Option<Bson>,
    ) -> Definition {
        remove_fields(&mut options, INTERNAL_OPTIONS);
        if options.contains_key("timeseries") {
            remove_fields(&mut options, BUCKET_OPTIONS);
        }
        remove_collator_version(&mut options);

        Definition { namespace, options, indexes: Vec::new(), uuid }
    }

    /// Returns the options and indexes of a collection in Quire's catalog.
    pub(crate) fn from_local(collection: &Collection) -> Definition {
        let options = collection.options.as_raw().to_document();
        let indexes = collection
            .secondary_indexes()
            .iter()
            .map(|index| portable_index_spec(index.spec.document.as_raw().to_document()))
            .collect();

        Definition { indexes, ..Definition::new(collection.namespace.clone(), options, None) }
    }

    pub(crate) fn is_view(&self) -> bool {
        self.options.contains_key("viewOn")
    }

    pub(crate) fn is_time_series(&self) -> bool {
        self.options.contains_key("timeseries")
    }

    /// Returns the `create` command for the collection. Its indexes must be created separately.
    pub fn create_command(&self) -> Document {
        let mut command = doc! { "create": self.namespace.collection() };
        command.extend(self.options.clone());
        command
    }
}

/// Converts a stored index specification to one that `createIndexes` accepts on another server.
pub(crate) fn portable_index_spec(mut spec: Document) -> Document {
    remove_fields(&mut spec, &["createIndexes", "ns", "background"]);
    remove_collator_version(&mut spec);

    // An index on time series buckets embeds the specification that the user originally gave.
    if let Some(Bson::Document(original)) = spec.get_mut("originalSpec") {
        *original = portable_index_spec(original.clone());
    }

    // Cap the 2dsphere index version at 3, the newest that MongoDB 8.0 knows. This is safe because
    // the receiving server generates the index keys itself.
    let geo_version = spec.get("2dsphereIndexVersion");
    if geo_version.is_some_and(|version| compare_bson(version, &3.into()).is_gt()) {
        spec.insert("2dsphereIndexVersion", 3);
    }

    // A stored index without a collation compares bytes. Say so explicitly, or the new index would
    // inherit the collection's default collation.
    if !spec.contains_key("collation") {
        spec.insert("collation", doc! { "locale": "simple" });
    }
    spec
}

/// Removes the ICU version from a `collation` option, because a server accepts only its own.
fn remove_collator_version(options: &mut Document) {
    if let Ok(collation) = options.get_document_mut("collation") {
        collation.remove("version");
    }
}

pub(crate) fn remove_fields(doc: &mut Document, names: &[&str]) {
    for name in names {
        doc.remove(name);
    }
}

/// Returns the namespace by which clients know a MongoDB collection: `system.buckets.weather`
/// becomes the time series `weather`, and other names are unchanged.
pub(crate) fn logical_namespace(database: &str, collection: &str) -> Result<Namespace> {
    namespace(database, collection.strip_prefix(SYSTEM_BUCKETS).unwrap_or(collection))
}

/// Returns the name under which MongoDB stores a collection's data: the time series `weather`
/// becomes `system.buckets.weather`, and other names are unchanged.
pub(crate) fn physical_name(collection: &Collection) -> String {
    let prefix = if collection.time_series().is_some() { SYSTEM_BUCKETS } else { "" };
    format!("{prefix}{}", collection.namespace.collection())
}

/// The part of MongoDB's catalog to read: all migrated namespaces, or only the named ones.
pub(crate) enum CatalogScope {
    All,
    Only(BTreeSet<String>),
}

impl CatalogScope {
    pub(crate) fn contains(&self, namespace: &str) -> bool {
        match self {
            CatalogScope::All => true,
            CatalogScope::Only(names) => names.contains(namespace),
        }
    }

    fn overlaps_database(&self, database: &str) -> bool {
        match self {
            CatalogScope::All => true,
            CatalogScope::Only(names) => {
                names.iter().any(|name| name.split('.').next() == Some(database))
            }
        }
    }
}

/// Reads the options and indexes of the MongoDB collections that match both `filter` and `scope`.
/// This takes many commands, so the result is not a consistent snapshot of the catalog.
pub(crate) async fn list(
    source: &Remote,
    filter: &NamespaceFilter,
    scope: &CatalogScope,
) -> Result<Vec<Definition>> {
    let mut definitions = Vec::new();
    for database in list_databases(source).await? {
        if !filter.selects_database(&database) || !scope.overlaps_database(&database) {
            continue;
        }

        for entry in source.fetch_all(&database, doc! { "listCollections": 1 }).await? {
            let parsed = parse_listed_collection(&database, &entry.as_raw().to_document())?;
            let Some(mut definition) = parsed else { continue };
            let namespace = &definition.namespace;
            if !filter.selects(namespace) || !scope.contains(&namespace.to_string()) {
                continue;
            }

            if !definition.is_view() {
                definition.indexes = list_indexes(source, namespace).await?;
            }
            definitions.push(definition);
        }
    }
    Ok(definitions)
}

async fn list_databases(source: &Remote) -> Result<Vec<String>> {
    let command = doc! { "listDatabases": 1, "nameOnly": true, "authorizedDatabases": false };
    let reply = source.run("admin", command).await?;

    let names = documents_in(&reply, "databases").flat_map(|database| database.get_str("name"));
    Ok(names.map(str::to_owned).collect())
}

/// Parses one result of `listCollections`. MongoDB lists a time series twice, under its own name
/// and as a bucket collection; this returns `None` for the former.
fn parse_listed_collection(database: &str, entry: &Document) -> Result<Option<Definition>> {
    let name = entry.get_str("name").map_err(|_| malformed("collection listing"))?;
    let options = entry.get_document("options").map_err(|_| malformed("collection listing"))?;
    let namespace = logical_namespace(database, name)?;
    if entry.get_str("type").is_ok_and(|kind| kind == "timeseries") {
        return Ok(None);
    }

    let uuid = entry.get_document("info").ok().and_then(|info| info.get("uuid")).cloned();
    Ok(Some(Definition::new(namespace, options.clone(), uuid)))
}

/// Lists the secondary indexes of a MongoDB collection. Indexes that are still being built are
/// omitted; they arrive through the oplog if their builds succeed.
async fn list_indexes(source: &Remote, namespace: &Namespace) -> Result<Vec<Document>> {
    let command = doc! { "listIndexes": namespace.collection(), "includeBuildUUIDs": true };
    let outcome = source.fetch_all(namespace.database(), command).await;

    // The collection may have been dropped, or replaced by a view, since it was listed.
    let listed =
        ignore_codes(&[Code::NamespaceNotFound, Code::CommandNotSupportedOnView], outcome)?;

    // With `includeBuildUUIDs`, MongoDB lists an unfinished index without a top-level `name`.
    let is_ready_secondary = |spec: &Document| {
        spec.get_str("name").is_ok_and(|name| name != "_id_") && !spec.contains_key("clustered")
    };
    let specs = listed.into_iter().flatten().map(|spec| spec.as_raw().to_document());
    Ok(specs.filter(is_ready_secondary).map(portable_index_spec).collect())
}
