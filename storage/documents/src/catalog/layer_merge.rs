//! Finds and removes layer boundaries that no named snapshot or fork needs any more.
//!
//! Creating a snapshot freezes a layer. Once that snapshot is replaced or dropped, every remaining
//! reader sees the frozen layer together with the one above it, so the two can be merged. See
//! [`crate::layers`].

use super::{Catalog, Collection};
use crate::CollectionId;
use crate::layers::KeyLayer;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Two adjacent layers that are never read separately. Neither is written any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LayerMerge {
    pub(crate) upper: KeyLayer,
    pub(crate) lower: KeyLayer,
    /// No layer lies below `lower`, so deletion markers can be dropped.
    pub(crate) is_bottom: bool,
}

impl Catalog {
    /// Returns the possible merges, those nearest the top of a stack first. They may overlap.
    pub(crate) fn layer_merges(&self) -> Vec<LayerMerge> {
        let saved = self.snapshots.values().flat_map(|state| &state.collections);
        let all = self.collections().chain(saved.map(|saved| &saved.collection));
        let written: BTreeSet<KeyLayer> =
            self.collections().flat_map(|collection| collection.written_layers()).collect();
        // By lower layer: its position in a stack, and the merge if all stacks agree on it.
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

    /// Returns a collection's layer depth, not counting layers that await a merge.
    pub fn retained_depth(&self, collection: &Collection) -> usize {
        let merged: BTreeSet<KeyLayer> =
            self.layer_merges().iter().map(|merge| merge.upper).collect();
        let retained =
            |stack: &Vec<KeyLayer>| stack.iter().filter(|layer| !merged.contains(layer)).count();
        collection.layers.values().map(retained).max().unwrap_or(1)
    }

    /// Removes merged layers from all stacks. Returns the collections and named snapshots that
    /// changed.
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
