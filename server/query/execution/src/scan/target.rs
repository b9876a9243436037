//! Detects whether the collection or indexes of a suspended scan were dropped or renamed.

use super::access::ScanLeaf;
use quire_bson::uuid_text;
use quire_documents::{Catalog, Collection, CollectionId, IndexId, Namespace};
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;

/// The collection and indexes that a scan was planned against.
#[derive(Clone, Debug)]
pub(super) struct ScanTarget {
    collection: CollectionId,
    namespace: Namespace,
    uuid: [u8; 16],
    indexes: Vec<(IndexId, String)>,
    /// True if one of the indexes was multikey at planning time.
    multikey: bool,
    /// True for a capped collection, where the document at the scan's position can be evicted.
    pub(super) evicts: bool,
    /// True for a clustered collection, whose record ids are its storage keys.
    pub(super) is_clustered: bool,
}

impl ScanTarget {
    pub(super) fn of(collection: &Collection, leaves: &[ScanLeaf]) -> ScanTarget {
        let indexes = || leaves.iter().flat_map(ScanLeaf::indexes);
        let mut named: Vec<(IndexId, String)> = Vec::new();
        for index in indexes() {
            // List each index only once, since an `$or` may scan the same index thousands of times.
            if named.iter().all(|(id, _)| *id != index.id) {
                named.push((index.id, index.spec.name.clone()));
            }
        }
        ScanTarget {
            collection: collection.id,
            namespace: collection.namespace.clone(),
            uuid: collection.uuid,
            indexes: named,
            multikey: indexes().any(|index| index.is_multikey()),
            evicts: collection.capped().is_some(),
            is_clustered: collection.is_clustered(),
        }
    }

    /// Returns true if an index became multikey after planning, so the scan must start
    /// deduplicating.
    pub(super) fn is_multikey_now(&self, catalog: &Catalog) -> bool {
        if self.multikey || self.indexes.is_empty() {
            return false;
        }
        let collection = catalog.collection(self.collection);
        let index = |id: &IndexId| collection.and_then(|collection| collection.index(*id));
        self.indexes.iter().filter_map(|(id, _)| index(id)).any(|index| index.is_multikey())
    }

    /// Fails with MongoDB's `QueryPlanKilled` messages if the collection or an index is gone.
    pub(super) fn check(&self, catalog: &Catalog) -> Result<()> {
        let collection = find_again(catalog, self.collection, &self.namespace, self.uuid)?;
        match self.indexes.iter().find(|(id, _)| collection.index(*id).is_none()) {
            Some((_, name)) => Err(killed(format!("index '{name}' dropped"))),
            None => Ok(()),
        }
    }
}

/// Looks up the collection in a newer catalog. Fails if it was dropped or renamed.
pub fn find_again<'c>(
    catalog: &'c Catalog,
    id: CollectionId,
    namespace: &Namespace,
    uuid: [u8; 16],
) -> Result<&'c Arc<Collection>> {
    let Some(collection) = catalog.collection(id) else {
        return Err(killed(format!("collection dropped. UUID {}", uuid_text(&uuid))));
    };
    if collection.namespace != *namespace {
        return Err(killed(format!(
            "collection renamed from '{namespace}' to '{}'. UUID {}",
            collection.namespace,
            uuid_text(&uuid)
        )));
    }
    Ok(collection)
}

fn killed(message: String) -> CommandError {
    CommandError::new(Code::QueryPlanKilled, message)
}
