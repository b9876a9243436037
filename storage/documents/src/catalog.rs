//! Which databases, collections and indexes there are.
//!
//! Owns an immutable picture of them. A change makes a new picture that shares everything it did not
//! touch, so a reader keeps the one that belongs to its snapshot for as long as it likes. Databases
//! exist while they hold a collection.
//!
//! Knows no engine: `record` turns one collection into bytes, the state machine writes them.

mod arrivals;
mod change;
mod collection;
mod derived;
mod forking;
mod index;
mod index_uses;
mod merging;
mod record;
mod saved;
#[cfg(test)]
mod tests;
mod time_series;

pub use arrivals::Arrivals;
pub use change::CatalogError;
pub use collection::{Capped, Collection, Layout, id_row_key};
pub use derived::Derived;
pub use index::{Index, IndexPlace, IndexState};
pub use index_uses::IndexUses;
pub(crate) use merging::LayerMerge;
pub use saved::{SavedCollection, SavedState};
pub use time_series::TimeSeries;

use crate::layers::{KeyLayer, LayerMap};
use crate::{CollectionId, IndexId, Namespace};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// All databases and collections at one point of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog {
    databases: BTreeMap<Arc<str>, Arc<Database>>,
    /// The same collections: every write asks for its own by its id.
    by_id: BTreeMap<CollectionId, Arc<Collection>>,
    ids: NextIds,
    saved: BTreeMap<Arc<str>, Arc<SavedState>>,
    /// Where collections lie, if one lies elsewhere than in its own keys.
    layers: Option<Arc<LayerMap>>,
    /// Where time series lie, whose keys are packed.
    packed: Arc<BTreeSet<KeyLayer>>,
}

/// The collections of one database in the order of their names, which the copy for each change shares.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Database {
    collections: BTreeMap<Arc<str>, Arc<Collection>>,
}

/// The ids that have never been given out.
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
    /// The collection or view of this name.
    pub fn find(&self, namespace: &Namespace) -> Option<&Arc<Collection>> {
        self.find_by_name(namespace.database(), namespace.collection())
    }

    /// [`Catalog::find`] for names that were not checked.
    pub fn find_by_name(&self, database: &str, collection: &str) -> Option<&Arc<Collection>> {
        self.databases.get(database)?.collections.get(collection)
    }

    pub fn collection(&self, id: CollectionId) -> Option<&Arc<Collection>> {
        self.by_id.get(&id)
    }

    /// The names of the databases, in order.
    pub fn databases(&self) -> impl Iterator<Item = &str> {
        self.databases.keys().map(AsRef::as_ref)
    }

    pub fn has_database(&self, name: &str) -> bool {
        self.databases.contains_key(name)
    }

    /// A database whose name differs from `name` in case only; both may not exist.
    pub fn database_in_other_case(&self, name: &str) -> Option<&str> {
        self.databases().find(|other| *other != name && other.eq_ignore_ascii_case(name))
    }

    /// The collections and views of a database in the order of their names.
    pub fn collections_of(&self, database: &str) -> impl Iterator<Item = &Arc<Collection>> {
        self.databases.get(database).into_iter().flat_map(|db| db.collections.values())
    }

    /// All collections and views in the order of their ids.
    pub fn collections(&self) -> impl Iterator<Item = &Arc<Collection>> {
        self.by_id.values()
    }

    /// The ids to give to the next collection and index.
    pub fn next_ids(&self) -> NextIds {
        self.ids
    }

    /// Has all ids below these given out.
    pub fn reserve(&mut self, ids: NextIds) {
        self.ids.collection = self.ids.collection.max(ids.collection);
        self.ids.index = self.ids.index.max(ids.index);
    }

    /// The state that was saved under a name.
    pub fn saved_state(&self, name: &str) -> Option<&Arc<SavedState>> {
        self.saved.get(name)
    }

    /// All that were saved, in the order of their names.
    pub fn saved_states(&self) -> impl Iterator<Item = (&str, &Arc<SavedState>)> {
        self.saved.iter().map(|(name, state)| (name.as_ref(), state))
    }

    pub(crate) fn layers(&self) -> Option<&Arc<LayerMap>> {
        self.layers.as_ref()
    }

    pub(crate) fn packed_layers(&self) -> &Arc<BTreeSet<KeyLayer>> {
        &self.packed
    }

    /// To be called when states were saved or forgotten, and when collections change while there are layers.
    pub(crate) fn find_layers(&mut self) {
        let saved = self.saved.values().flat_map(|state| &state.collections);
        let saved = saved.map(|saved| &saved.collection);
        let live_layers = self.by_id.values().map(|collection| &collection.layers);
        let saved_layers = saved.clone().map(|collection| &collection.layers);
        self.layers = LayerMap::of(live_layers, saved_layers).map(Arc::new);
        let all = self.by_id.values().chain(saved);
        let series = all.filter(|collection| collection.time_series().is_some());
        self.packed = Arc::new(series.flat_map(|series| series.all_layers()).collect());
    }

    /// Notes where a collection lies now, if it is a time series. While several share a layer, `find_layers` has the
    /// last word.
    fn note_packed(&mut self, before: Option<&Collection>, now: Option<&Collection>) {
        let is_series = |collection: &&Collection| collection.time_series().is_some();
        let (before, now) = (before.filter(is_series), now.filter(is_series));
        if before.is_none() && now.is_none() {
            return;
        }
        let packed = Arc::make_mut(&mut self.packed);
        for layer in before.into_iter().flat_map(Collection::all_layers) {
            packed.remove(&layer);
        }
        packed.extend(now.into_iter().flat_map(Collection::all_layers));
    }

    fn insert(&mut self, collection: Arc<Collection>) {
        let namespace = &collection.namespace;
        let database = self.databases.entry(namespace.database().into()).or_default();
        let name = namespace.collection().into();
        Arc::make_mut(database).collections.insert(name, Arc::clone(&collection));
        let before = self.by_id.insert(collection.id, Arc::clone(&collection));
        self.note_packed(before.as_deref(), Some(&collection));
    }

    fn remove(&mut self, id: CollectionId) -> Option<Arc<Collection>> {
        let removed = self.by_id.remove(&id)?;
        let namespace = &removed.namespace;
        let database = Arc::make_mut(self.databases.get_mut(namespace.database())?);
        database.collections.remove(namespace.collection());
        if database.collections.is_empty() {
            self.databases.remove(namespace.database());
        }
        self.note_packed(Some(&removed), None);
        Some(removed)
    }
}
