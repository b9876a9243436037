//! The catalog of databases, collections and indexes.
//!
//! A catalog is copy-on-write: a changed version shares everything untouched, so a reader can keep
//! the version that matches its snapshot. A database exists while it has a collection. The state
//! machine persists the catalog.

mod change;
mod collection;
mod derived;
mod forks;
mod fragmentation;
mod index;
mod index_uses;
mod layer_merge;
mod named_snapshot;
mod record;
mod retention;
#[cfg(test)]
mod tests;

pub use change::CatalogError;
pub use collection::{Capped, Collection, Layout, id_row_key};
pub use derived::DerivedCache;
pub use index::{Index, IndexState, IndexStorage};
pub use index_uses::IndexUses;
pub(crate) use layer_merge::LayerMerge;
pub use named_snapshot::{NamedSnapshot, SnapshotCollection};
pub use quire_time_series::TimeSeries;

use crate::layers::{KeyLayer, LayerMap};
use crate::{CollectionId, IndexId, Namespace};
use fragmentation::DefinitionAccounts;
use retention::DefinitionTotals;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// All databases and collections at one log position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog {
    databases: BTreeMap<Arc<str>, Arc<Database>>,
    /// The collections by id, which is how writes look them up.
    by_id: BTreeMap<CollectionId, Arc<Collection>>,
    ids: NextIds,
    snapshots: BTreeMap<Arc<str>, Arc<NamedSnapshot>>,
    /// Maps collections to the stacks of copy-on-write layers (key ranges) that hold their data.
    /// `None` unless a fork or named snapshot has created such layers.
    layers: Option<Arc<LayerMap>>,
    /// The storage key ranges of time series collections, whose rows are stored in compressed
    /// column blocks.
    block_layers: Arc<BTreeSet<KeyLayer>>,
    totals: DefinitionTotals,
    accounts: DefinitionAccounts,
}

/// The collections of one database, by name. Shared between catalog versions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Database {
    collections: BTreeMap<Arc<str>, Arc<Collection>>,
}

/// The next unused collection and index ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextIds {
    pub collection: CollectionId,
    pub index: IndexId,
}

impl Default for NextIds {
    fn default() -> NextIds {
        NextIds { collection: CollectionId(1), index: IndexId(1) }
    }
}

impl Catalog {
    pub fn find(&self, namespace: &Namespace) -> Option<&Arc<Collection>> {
        self.find_by_name(namespace.database(), namespace.collection())
    }

    /// Looks up a collection or view without validating the names.
    pub fn find_by_name(&self, database: &str, collection: &str) -> Option<&Arc<Collection>> {
        self.databases.get(database)?.collections.get(collection)
    }

    pub fn collection(&self, id: CollectionId) -> Option<&Arc<Collection>> {
        self.by_id.get(&id)
    }

    /// Returns the database names in sorted order.
    pub fn databases(&self) -> impl Iterator<Item = &str> {
        self.databases.keys().map(AsRef::as_ref)
    }

    pub fn has_database(&self, name: &str) -> bool {
        self.databases.contains_key(name)
    }

    /// Returns a database whose name differs from `name` only in case. Two such databases must not
    /// coexist.
    pub fn database_in_other_case(&self, name: &str) -> Option<&str> {
        self.databases().find(|other| *other != name && other.eq_ignore_ascii_case(name))
    }

    /// Returns a database's collections and views, sorted by name.
    pub fn collections_of(&self, database: &str) -> impl Iterator<Item = &Arc<Collection>> {
        self.databases.get(database).into_iter().flat_map(|db| db.collections.values())
    }

    /// Returns all collections and views, sorted by id.
    pub fn collections(&self) -> impl Iterator<Item = &Arc<Collection>> {
        self.by_id.values()
    }

    pub fn next_ids(&self) -> NextIds {
        self.ids
    }

    /// Advances the next collection and index ids to at least `ids`.
    pub fn reserve(&mut self, ids: NextIds) {
        self.ids.collection = self.ids.collection.max(ids.collection);
        self.ids.index = self.ids.index.max(ids.index);
    }

    pub fn named_snapshot(&self, name: &str) -> Option<&Arc<NamedSnapshot>> {
        self.snapshots.get(name)
    }

    pub fn named_snapshots(&self) -> impl Iterator<Item = (&str, &Arc<NamedSnapshot>)> {
        self.snapshots.iter().map(|(name, state)| (name.as_ref(), state))
    }

    pub(crate) fn layers(&self) -> Option<&Arc<LayerMap>> {
        self.layers.as_ref()
    }

    pub(crate) fn column_block_layers(&self) -> &Arc<BTreeSet<KeyLayer>> {
        &self.block_layers
    }

    /// Recomputes the map from collections to their copy-on-write storage layers. Call after
    /// creating or dropping a named snapshot, and after changing collections while such layers
    /// exist.
    pub(crate) fn rebuild_layer_map(&mut self) {
        let snapshots = self.snapshots.values().flat_map(|state| &state.collections);
        let snapshots = snapshots.map(|snapshots| &snapshots.collection);
        let live_layers = self.by_id.values().map(|collection| &collection.layers);
        let saved_layers = snapshots.clone().map(|collection| &collection.layers);
        self.layers = LayerMap::of(live_layers, saved_layers).map(Arc::new);
        let all = self.by_id.values().chain(snapshots);
        let series = all.filter(|collection| collection.time_series().is_some());
        self.block_layers = Arc::new(series.flat_map(|series| series.all_layers()).collect());
    }

    /// Updates which key ranges hold time series data. If snapshots or clones share data, call
    /// `rebuild_layer_map` afterwards.
    fn update_block_layers(&mut self, before: Option<&Collection>, now: Option<&Collection>) {
        let is_series = |collection: &&Collection| collection.time_series().is_some();
        let (before, now) = (before.filter(is_series), now.filter(is_series));
        if before.is_none() && now.is_none() {
            return;
        }
        let block_layers = Arc::make_mut(&mut self.block_layers);
        for layer in before.into_iter().flat_map(Collection::all_layers) {
            block_layers.remove(&layer);
        }
        block_layers.extend(now.into_iter().flat_map(Collection::all_layers));
    }

    fn insert(&mut self, collection: Arc<Collection>) {
        let namespace = &collection.namespace;
        let database = self.databases.entry(namespace.database().into()).or_default();
        let name = namespace.collection().into();
        Arc::make_mut(database).collections.insert(name, Arc::clone(&collection));
        let before = self.by_id.insert(collection.id, Arc::clone(&collection));
        self.update_block_layers(before.as_deref(), Some(&collection));
        self.totals.record_change(before.as_deref(), Some(&collection));
    }

    fn remove(&mut self, id: CollectionId) -> Option<Arc<Collection>> {
        let removed = self.by_id.remove(&id)?;
        let namespace = &removed.namespace;
        let database = Arc::make_mut(self.databases.get_mut(namespace.database())?);
        database.collections.remove(namespace.collection());
        if database.collections.is_empty() {
            self.databases.remove(namespace.database());
        }
        self.update_block_layers(Some(&removed), None);
        self.totals.record_change(Some(&removed), None);
        Some(removed)
    }
}
