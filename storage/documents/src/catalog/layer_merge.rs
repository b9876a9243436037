//! Finds copy-on-write layers that can be merged because no named snapshot or cloned collection
//! reads them separately.
//!
//! Creating a snapshot freezes a layer. Once that snapshot is replaced or dropped, every remaining
//! reader sees the frozen layer together with the one above it, so the two can be merged. See
//! [`crate::layers`].

use super::{Catalog, Collection};
use crate::CollectionId;
use crate::layers::KeyLayer;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Two adjacent read-only copy-on-write layers that can be merged, because no reader uses only one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LayerMerge {
    pub(crate) upper: KeyLayer,
    pub(crate) lower: KeyLayer,
    /// Whether the lower of the two merged layers is the collection's oldest, in which case the
    /// merge can drop tombstones.
    pub(crate) is_bottom: bool,
}

impl Catalog {
    /// Returns the pairs of copy-on-write layers that can be merged, newest first. A layer may
    /// appear in two pairs.
    pub(crate) fn layer_merges(&self) -> Vec<LayerMerge> {
        let saved = self.snapshots.values().flat_map(|state| &state.collections);
        let all = self.collections().chain(saved.map(|saved| &saved.collection));
        let written: BTreeSet<KeyLayer> =
            self.collections().flat_map(|collection| collection.written_layers()).collect();
        // Map each layer to its depth and possible merge. Two layers can merge only if they are
        // adjacent in every collection that uses the lower one.
        let mut found: BTreeMap<KeyLayer, (usize, Option<LayerMerge>)> = BTreeMap::new();
        for stack in all.flat_map(|collection| collection.layers.values()) {
            let mut above = None;
            for (position, &lower) in stack.iter().enumerate() {
                let is_bottom = position + 1 == stack.len();
                let upper = above.replace(lower).filter(|upper| !written.contains(upper));
                let merge = upper.map(|upper| LayerMerge { upper, lower, is_bottom });
                let (_, agreed) = found.entry(lower).or_insert((position, merge));
                if *agreed != merge {
                    *agreed = None;
                }
            }
        }
        let mut found: Vec<_> = found.into_values().collect();
        found.sort_by_key(|(position, _)| *position);
        found.into_iter().filter_map(|(_, merge)| merge).collect()
    }

    /// Returns how many copy-on-write layers deep a collection will be once all pending layer
    /// merges finish.
    pub fn retained_depth(&self, collection: &Collection) -> usize {
        let merged: BTreeSet<KeyLayer> =
            self.layer_merges().iter().map(|merge| merge.upper).collect();
        let retained =
            |stack: &Vec<KeyLayer>| stack.iter().filter(|layer| !merged.contains(layer)).count();
        collection.layers.values().map(retained).max().unwrap_or(1)
    }

    /// Removes merged copy-on-write layers from the catalog. Returns the collections and named
    /// snapshots that changed.
    pub(crate) fn remove_layers(
        &mut self,
        merged: &BTreeSet<KeyLayer>,
    ) -> (Vec<CollectionId>, Vec<Arc<str>>) {
        let is_affected = |collection: &Collection| {
            collection.layers.values().flatten().any(|layer| merged.contains(layer))
        };
        let shorten = |collection: &mut Arc<Collection>| {
            for stack in Arc::make_mut(collection).layers.values_mut() {
                stack.retain(|layer| !merged.contains(layer));
            }
        };
        let affected: Vec<_> = self.collections().filter(|one| is_affected(one)).cloned().collect();
        let ids = affected.iter().map(|collection| collection.id).collect();
        for mut collection in affected {
            shorten(&mut collection);
            self.insert(collection);
        }
        let mut names = Vec::new();
        for (name, state) in &mut self.snapshots {
            if state.collections.iter().any(|saved| is_affected(&saved.collection)) {
                let saved = Arc::make_mut(state).collections.iter_mut();
                saved.for_each(|saved| shorten(&mut saved.collection));
                names.push(Arc::clone(name));
            }
        }
        (ids, names)
    }
}
