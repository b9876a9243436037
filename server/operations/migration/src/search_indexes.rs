//! Copies search index definitions from MongoDB.
//!
//! They do not appear in the oplog, so they are read when a collection is copied, and again before
//! the cut-over.

use crate::definition::remove_fields;
use crate::document::documents_in;
use crate::error::ignore_codes;
use crate::local_primary::{Executor, LocalPrimary};
use crate::remote::Remote;
use quire_bson::{DocBuf, Document, doc};
use quire_documents::Namespace;
use quire_errors::{Code, Result};

/// The error codes with which a deployment that has no search service rejects `$listSearchIndexes`.
const SEARCH_UNAVAILABLE_CODES: [i32; 5] = [31082, 115, 59, 40324, 6_047_401];

/// The internal fields that self-managed MongoDB adds to a search index definition when listing it.
const INTERNAL_FIELDS: &[&str] = &[
    "indexID",
    "name",
    "type",
    "database",
    "lastObservedCollectionName",
    "collectionUUID",
    "indexFeatureVersion",
    "definitionVersion",
    "definitionVersionCreatedAt",
];

/// Lists a MongoDB collection's search indexes, in the form that `createSearchIndexes` accepts.
/// Returns `None` if the deployment has no search service.
pub(crate) async fn read_remote(
    source: &Remote,
    namespace: &Namespace,
) -> Result<Option<Vec<Document>>> {
    let command = doc! {
        "aggregate": namespace.collection(),
        "pipeline": [{ "$listSearchIndexes": {} }],
        "cursor": {},
    };
    let outcome = source.fetch_all(namespace.database(), command).await;

    let listed = ignore_codes(&SEARCH_UNAVAILABLE_CODES.map(Code::from_number), outcome)?;
    Ok(listed.map(|entries| entries.iter().map(to_index_spec).collect()))
}

fn to_index_spec(listed: &DocBuf) -> Document {
    let entry = listed.as_raw().to_document();
    let mut definition = entry.get_document("latestDefinition").cloned().unwrap_or_default();
    remove_fields(&mut definition, INTERNAL_FIELDS);

    doc! {
        "name": entry.get("name"),
        "type": entry.get_str("type").unwrap_or("search"),
        "definition": definition,
    }
}

/// The search indexes of one collection in Quire.
pub(crate) struct LocalSearchIndexes<'a> {
    pub(crate) local: &'a LocalPrimary,
    pub(crate) execute: Executor,
    pub(crate) namespace: &'a Namespace,
}

impl LocalSearchIndexes<'_> {
    /// Creates, replaces and drops search indexes until the collection has exactly those in
    /// `wanted`.
    pub(crate) async fn replace_with(&self, wanted: &[Document]) -> Result<()> {
        for existing in self.list().await? {
            let is_wanted = wanted.iter().any(|index| index.get("name") == existing.get("name"));
            if !is_wanted {
                self.drop_index(&existing).await?;
            }
        }

        for index in wanted {
            match self.create_index(index).await {
                // An index with the same name has a different definition, so replace it.
                Err(error) if error.code() == Code::IndexAlreadyExists => {
                    self.drop_index(index).await?;
                    self.create_index(index).await?;
                }
                outcome => outcome?,
            }
        }
        Ok(())
    }

    async fn list(&self) -> Result<Vec<Document>> {
        let collection = self.local.find(self.namespace);
        if collection.is_none_or(|collection| collection.search_indexes.as_raw().is_empty()) {
            return Ok(Vec::new());
        }

        let command = doc! { "listSearchIndexes": self.namespace.collection() };
        let reply = self.run(command).await?.as_raw().to_document();
        let Ok(cursor) = reply.get_document("cursor") else { return Ok(Vec::new()) };
        Ok(documents_in(cursor, "firstBatch").cloned().collect())
    }

    async fn create_index(&self, index: &Document) -> Result<()> {
        let collection = self.namespace.collection();
        self.run(doc! { "createSearchIndexes": collection, "indexes": [index] }).await?;
        Ok(())
    }

    async fn drop_index(&self, index: &Document) -> Result<()> {
        let collection = self.namespace.collection();
        self.run(doc! { "dropSearchIndex": collection, "name": index.get("name") }).await?;
        Ok(())
    }

    async fn run(&self, command: Document) -> Result<DocBuf> {
        self.local.run(self.execute, self.namespace.database(), command).await
    }
}
