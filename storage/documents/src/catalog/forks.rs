//! Catalog changes for named snapshots and copy-on-write clones (forks) of collections.
//!
//! A collection's data is a stack of copy-on-write key ranges, called layers ([`crate::layers`]). A
//! snapshot freezes the current layers, and later writes go to a new layer on top. If the top layer
//! is still empty, it is reused instead.

use super::change::has_upper_bound;
use super::{
    Catalog, CatalogError, Collection, DerivedCache, Index, IndexUses, NamedSnapshot, NextIds,
    SnapshotCollection,
};
use crate::counts::CollectionCounts;
use crate::effect::ForkedCollection;
use crate::layers::KeyLayer;
use crate::{CollectionId, IndexId};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Collection {
    /// Returns the collection's logical key spaces: one for its rows and one per index.
    fn own_layers(&self) -> Vec<KeyLayer> {
        let entries = self.indexes.iter().map(|index| KeyLayer::Entries(index.id.0));
        std::iter::once(KeyLayer::Rows(self.id.0)).chain(entries).collect()
    }

    fn layers_of(&self, own: KeyLayer) -> Vec<KeyLayer> {
        self.layers.get(&own).cloned().unwrap_or_else(|| vec![own])
    }

    pub(crate) fn all_layers(&self) -> impl Iterator<Item = KeyLayer> {
        self.own_layers().into_iter().flat_map(move |own| self.layers_of(own))
    }

    /// Returns the copy-on-write layers that receive writes: the top layer for the rows and for
    /// each index.
    pub(crate) fn written_layers(&self) -> impl Iterator<Item = KeyLayer> {
        self.own_layers().into_iter().filter_map(move |own| self.layers_of(own).first().copied())
    }

    /// Returns the largest number of copy-on-write layers that a read of this collection may have
    /// to search.
    pub fn depth(&self) -> usize {
        self.layers.values().map(Vec::len).max().unwrap_or(1)
    }
}

impl Catalog {
    /// Creates a named snapshot of the given collections. Each gets a new copy-on-write layer for
    /// later writes, unless its top layer is still empty.
    pub(crate) fn create_snapshot(
        &mut self,
        name: &Arc<str>,
        (ids, free): (&[CollectionId], NextIds),
        unwritten: &BTreeSet<KeyLayer>,
        counts: impl Fn(CollectionId) -> CollectionCounts,
    ) -> Result<(), CatalogError> {
        let known = self.next_ids();
        let is_used = free.collection < known.collection || free.index < known.index;
        if is_used || self.snapshots.contains_key(name) {
            return Err(CatalogError::Taken);
        }
        let (mut next, mut state, mut written) = (free, NamedSnapshot::default(), Vec::new());
        for id in ids {
            let found = self.collection(*id).ok_or(CatalogError::NoCollection)?;
            let (mut now, mut saved) = (Collection::clone(found), Collection::clone(found));
            for own in found.own_layers() {
                let fresh = next.allocate_layer(own).ok_or(CatalogError::Taken)?;
                let layers = found.layers_of(own);
                match layers.split_first() {
                    Some((newest, below)) if unwritten.contains(newest) => {
                        saved.layers.insert(own, below.to_vec());
                    }
                    _ => {
                        let with_fresh = [&[fresh], layers.as_slice()].concat();
                        now.layers.insert(own, with_fresh);
                        saved.layers.insert(own, layers);
                    }
                }
            }
            written.push(Arc::new(now));
            let collection = Arc::new(saved);
            state.collections.push(SnapshotCollection { collection, counts: counts(*id) });
        }
        written.into_iter().for_each(|collection| self.insert(collection));
        self.reserve(next);
        self.snapshots.insert(Arc::clone(name), Arc::new(state));
        Ok(())
    }

    /// Drops a named snapshot. Collections forked from it are unaffected.
    pub(crate) fn drop_snapshot(&mut self, name: &str) -> Result<(), CatalogError> {
        self.snapshots.remove(name).map(|_| ()).ok_or(CatalogError::NoSnapshot)
    }

    /// Creates a copy-on-write clone of a collection in a named snapshot, and returns its document
    /// count and size.
    pub(crate) fn fork(
        &mut self,
        forked: &ForkedCollection,
    ) -> Result<CollectionCounts, CatalogError> {
        let ForkedCollection { snapshot, from, id, namespace, uuid, id_index } = forked;
        let state = self.named_snapshot(snapshot).ok_or(CatalogError::NoSnapshot)?;
        let SnapshotCollection { collection: saved, counts } =
            state.find(*from).ok_or(CatalogError::NoCollection)?.clone();
        let indexes = u32::try_from(saved.indexes.len()).unwrap_or(u32::MAX);
        let index_id_end = id_index.0.saturating_add(indexes);
        let is_taken = self.collection(*id).is_some() || self.find(namespace).is_some();
        if is_taken || !has_upper_bound(id.0) || !has_upper_bound(index_id_end) {
            return Err(CatalogError::Taken);
        }
        let mut made = Collection {
            id: *id,
            namespace: namespace.deep_clone(),
            uuid: *uuid,
            version: 1,
            derived: DerivedCache::default(),
            local_state: DerivedCache::default(),
            ..Collection::clone(&saved)
        };
        made.layers.clear();
        made.stack_on(KeyLayer::Rows(id.0), saved.layers_of(KeyLayer::Rows(saved.id.0)));
        made.indexes.clear();
        for (index, own) in saved.indexes.iter().zip(id_index.0..index_id_end) {
            made.stack_on(KeyLayer::Entries(own), saved.layers_of(KeyLayer::Entries(index.id.0)));
            let (id, collection, uses) = (IndexId(own), *id, IndexUses::default());
            made.indexes.push(Arc::new(Index { id, collection, uses, ..Index::clone(index) }));
        }
        self.reserve(NextIds {
            collection: CollectionId(id.0.saturating_add(1)),
            index: IndexId(index_id_end),
        });
        self.insert(Arc::new(made));
        Ok(counts)
    }
}

impl Collection {
    fn stack_on(&mut self, own: KeyLayer, below: Vec<KeyLayer>) {
        if !below.is_empty() {
            self.layers.insert(own, [vec![own], below].concat());
        }
    }
}

impl NextIds {
    fn allocate_layer(&mut self, own: KeyLayer) -> Option<KeyLayer> {
        let next = match own {
            KeyLayer::Rows(_) => &mut self.collection.0,
            KeyLayer::Entries(_) => &mut self.index.0,
        };
        let id = *next;
        *next = id.checked_add(1)?;
        has_upper_bound(id).then(|| own.with_id(id))
    }
}
