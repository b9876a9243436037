//! The set of this member's search indexes, which follows the catalog.

use crate::catalog::{IndexKey, StoredIndex};
use crate::index::LocalIndex;
use parking_lot::Mutex;
use quire_documents::{Collection, Documents};
use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct IndexRegistry {
    indexes: Mutex<BTreeMap<IndexKey, Arc<LocalIndex>>>,
    synchronised: Mutex<Option<Inputs>>,
}

/// The state on which a synchronisation depends.
#[derive(PartialEq)]
struct Inputs {
    catalog_version: u64,
    /// Whether each index is built. A finished build makes the previous version obsolete.
    built: Vec<(IndexKey, bool)>,
}

impl IndexRegistry {
    pub fn all(&self) -> Vec<Arc<LocalIndex>> {
        self.indexes.lock().values().cloned().collect()
    }

    /// Returns the local copy of a version, which is created if necessary. That derives nothing yet.
    pub fn get(&self, collection: &Collection, stored: &StoredIndex<'_>) -> Arc<LocalIndex> {
        let key = IndexKey::of(collection, stored);
        let create = || Arc::new(LocalIndex::new(collection, stored));
        self.indexes.lock().entry(key).or_insert_with(create).clone()
    }

    /// Returns the newest built version of an index, up to `latest`.
    pub fn serving(&self, latest: IndexKey) -> Option<Arc<LocalIndex>> {
        let indexes = self.indexes.lock();
        let mut versions = indexes.range(latest.versions()).map(|(_, index)| index);
        versions.rfind(|index| index.is_built()).cloned()
    }

    /// Closes all indexes, and keeps their files.
    pub fn clear(&self) {
        let indexes = std::mem::take(&mut *self.indexes.lock());
        indexes.values().for_each(|index| index.close());
        *self.synchronised.lock() = None;
    }

    /// Adds the catalog's indexes, and removes all others with their files below `root`.
    pub fn synchronise(&self, documents: &Documents, root: Option<&Path>) {
        let inputs = Inputs {
            catalog_version: documents.catalog_version(),
            built: self.all().iter().map(|index| (index.key, index.is_built())).collect(),
        };
        if self.synchronised.lock().as_ref() == Some(&inputs) {
            return;
        }

        // An index that is added after this point may be newer than the catalog.
        let mut obsolete = self.indexes.lock().clone();
        for collection in documents.catalog().collections() {
            // Queries and `$listSearchIndexes` report these errors.
            for stored in StoredIndex::all(collection).unwrap_or_default() {
                let latest = self.get(collection, &stored);
                for needed in self.serving(latest.key).iter().chain([&latest]) {
                    // After a move to another database, the index must count for that one.
                    if *needed.database == *collection.namespace.database() {
                        obsolete.remove(&needed.key);
                    }
                }
            }
        }
        self.indexes.lock().retain(|key, _| !obsolete.contains_key(key));
        obsolete.values().for_each(|index| index.close());

        // List the directory first, so that the files of a concurrently added index are kept.
        let entries: Vec<_> = root.iter().flat_map(fs::read_dir).flatten().flatten().collect();
        let used: HashSet<_> = self.all().iter().map(|index| index.key.directory()).collect();
        for entry in entries {
            if !used.contains(&*entry.file_name().to_string_lossy()) {
                let _ = fs::remove_dir_all(entry.path());
            }
        }

        // After a removal, check again: a query with an older catalog may re-add the same index.
        *self.synchronised.lock() = obsolete.is_empty().then_some(inputs);
    }
}
