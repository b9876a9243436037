//! Copies search index definitions. They are not in the oplog, so they are read when a collection is
//! copied and again before the cut-over.

use crate::error::except;
use crate::local_primary::{Executor, LocalPrimary};
use crate::remote::{Remote, documents_in};
use quire_bson::{DocBuf, Document, doc};
use quire_documents::Namespace;
use quire_errors::{Code, Result};

/// The errors of a deployment without search: not enabled, not supported, or an unknown stage.
const UNAVAILABLE: [i32; 5] = [31082, 115, 59, 40324, 6_047_401];

/// Returns the elements of a `createSearchIndexes` command, or `None` if the source has no search.
pub(crate) async fn of_source(
    source: &Remote,
    namespace: &Namespace,
) -> Result<Option<Vec<Document>>> {
    let list = doc! { "aggregate": namespace.collection(), "pipeline": [{ "$listSearchIndexes": {} }], "cursor": {} };
    let listed =
        except(&UNAVAILABLE.map(Code::from_number), source.all(namespace.database(), list).await)?;
    let request = |entry: DocBuf| {
        let entry = entry.as_raw().to_document();
        let mut definition = entry.get_document("latestDefinition").cloned().unwrap_or_default();
        // Self-managed deployments mix bookkeeping into the definition.
        for name in [
            "indexID",
            "name",
            "type",
            "database",
            "lastObservedCollectionName",
            "collectionUUID",
            "indexFeatureVersion",
            "definitionVersion",
            "definitionVersionCreatedAt",
        ] {
            definition.remove(name);
        }
        doc! { "name": entry.get("name"), "type": entry.get_str("type").unwrap_or("search"), "definition": definition }
    };
    Ok(listed.map(|entries| entries.into_iter().map(request).collect()))
}

/// Returns false if the source has no search.
pub(crate) async fn synchronise(
    local: &LocalPrimary,
    execute: Executor,
    source: &Remote,
    namespace: &Namespace,
) -> Result<bool> {
    let Some(theirs) = of_source(source, namespace).await? else { return Ok(false) };
    let (name, run) =
        (namespace.collection(), |command| local.run(execute, namespace.database(), command));
    let drop = |index: &Document| run(doc! { "dropSearchIndex": name, "name": index.get("name") });
    if local.find(namespace).is_some_and(|it| !it.search_indexes.as_raw().is_empty()) {
        let reply = run(doc! { "listSearchIndexes": name }).await?.as_raw().to_document();
        let ours =
            reply.get_document("cursor").into_iter().flat_map(|it| documents_in(it, "firstBatch"));
        for index in
            ours.filter(|it| theirs.iter().all(|other| other.get("name") != it.get("name")))
        {
            drop(index).await?;
        }
    }
    for index in &theirs {
        let create = || run(doc! { "createSearchIndexes": name, "indexes": [index] });
        if except(&[Code::IndexAlreadyExists], create().await)?.is_none() {
            drop(index).await?;
            create().await?;
        }
    }
    Ok(true)
}
