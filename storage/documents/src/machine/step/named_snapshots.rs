//! Creates, forks and drops named snapshots, and merges leftover copy-on-write layers.

use super::{Step, catalog_mismatch, mismatch};
use crate::catalog::LayerMerge;
use crate::effect::{Effect, ForkedCollection};
use crate::layers::{KeyLayer, TOMBSTONE};
use crate::machine::layer_source::{LayerSource, MERGED_ENTRY_BYTES_MAX, MERGED_LAYER_BYTES_MAX};
use crate::{CatalogError, CollectionId, NextIds};
use quire_engine::{Batch, EngineError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl<'a> Step<'a> {
    /// Merges adjacent copy-on-write layers unless a named snapshot reads only the older one.
    /// Returns the writes that copy each newer layer into the older.
    pub(in crate::machine) fn merge_layers(&mut self) -> Result<Batch, EngineError> {
        let Some(layers) = self.layers else { return Ok(Batch::new()) };
        let (mut copies, mut bytes) = (Batch::new(), 0);
        let (mut uppers, mut lowers) = (BTreeSet::new(), BTreeSet::new());
        for LayerMerge { upper, lower, is_bottom } in self.catalog.layer_merges() {
            if bytes > MERGED_ENTRY_BYTES_MAX {
                break;
            }
            if lowers.contains(&upper) || uppers.contains(&lower) {
                continue;
            }
            let copy = layers.copy(upper, MERGED_LAYER_BYTES_MAX)?;
            bytes += copy.read_bytes;
            let Some(entries) = copy.entries else { continue };

            for (key, value) in entries {
                match is_bottom && value == TOMBSTONE {
                    true => copies.delete(lower.space(), &lower.key(&key)),
                    false => copies.put(lower.space(), &lower.key(&key), &value),
                }
            }
            uppers.insert(upper);
            lowers.insert(lower);
        }
        if !uppers.is_empty() {
            let (collections, states) =
                self.edit_catalog(None, |catalog| catalog.remove_layers(&uppers));
            self.edited.extend(collections);
            self.snapshots.extend(states);
        }
        Ok(copies)
    }

    /// Allows changes to named snapshots. The batch must contain only one log entry.
    pub(in crate::machine) fn isolate(&mut self, layers: LayerSource<'a>) {
        self.layers = Some(layers);
    }

    /// Creates or drops a named snapshot, or forks a collection from one. The change reads stored
    /// data, so it needs its own write batch to be deterministic across members.
    pub(super) fn apply_snapshot_effect(&mut self, effect: &Effect) -> Result<(), EngineError> {
        let layers = self.layers.ok_or_else(|| catalog_mismatch(CatalogError::NoSnapshot))?;
        let outcome = match effect {
            Effect::CreateSnapshot { name, collections, free } => {
                self.create_snapshot(layers, name, (collections.as_slice(), *free))?
            }
            Effect::ForkCollection(forked) => self.fork(forked),
            Effect::DropSnapshot { name } => {
                self.snapshots.insert(Arc::clone(name));
                self.edit_catalog(None, |catalog| catalog.drop_snapshot(name))
            }
            _ => Ok(()),
        };
        outcome.map_err(catalog_mismatch)
    }

    fn create_snapshot(
        &mut self,
        layers: LayerSource<'_>,
        name: &Arc<str>,
        (collections, free): (&[CollectionId], NextIds),
    ) -> Result<Result<(), CatalogError>, EngineError> {
        let unwritten_layers = self.unwritten_layers(layers, collections)?;
        let mut saved_counts = BTreeMap::new();
        for id in collections {
            let counts =
                self.counts.get(id).copied().unwrap_or_else(|| self.counts_before.get(id).copied());
            let counts = counts.ok_or_else(|| {
                mismatch(format!("collection {id} has no stored document count and data size"))
            })?;
            saved_counts.insert(*id, counts);
        }
        let counts = |id: CollectionId| saved_counts[&id];
        let saved = self.edit_catalog(None, |catalog| {
            catalog.create_snapshot(name, (collections, free), &unwritten_layers, counts)
        });
        self.snapshots.insert(Arc::clone(name));
        self.edited.extend(collections);
        Ok(saved)
    }

    fn fork(&mut self, forked: &ForkedCollection) -> Result<(), CatalogError> {
        let counts =
            self.edit_catalog(Some(forked.namespace.clone()), |catalog| catalog.fork(forked))?;
        self.edited.insert(forked.id);
        self.counts.insert(forked.id, Some(counts));
        Ok(())
    }

    /// Returns the collections' writable copy-on-write layers that are still empty.
    fn unwritten_layers(
        &self,
        layers: LayerSource<'_>,
        collections: &[CollectionId],
    ) -> Result<BTreeSet<KeyLayer>, EngineError> {
        let mut unwritten_layers = BTreeSet::new();
        for collection in collections.iter().filter_map(|id| self.catalog.collection(*id)) {
            for layer in collection.written_layers() {
                if layers.is_empty(layer)? {
                    unwritten_layers.insert(layer);
                }
            }
        }
        Ok(unwritten_layers)
    }
}
