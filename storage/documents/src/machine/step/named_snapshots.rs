//! Creates, forks and drops named snapshots, and merges leftover copy-on-write layers.

use super::{Step, catalog_mismatch, mismatch};
use crate::catalog::LayerMerge;
use crate::effect::{Effect, ForkedCollection};
use crate::engine_keys::key_range;
use crate::layers::{KeyLayer, TOMBSTONE};
use crate::{CatalogError, CollectionId, NextIds};
use quire_engine::{Batch, Direction, EngineError, Read};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

/// Limits on merging copy-on-write layers. A merge copies the newer layer into the older one while
/// a log entry is applied. A layer larger than `MERGED_LAYER_BYTES_MAX` is never merged. Once an
/// entry's merges total `MERGED_ENTRY_BYTES_MAX`, the rest wait for later entries.
const MERGED_LAYER_BYTES_MAX: usize = 4 << 20;
const MERGED_ENTRY_BYTES_MAX: usize = 16 << 20;

/// Added to each key's length when merging layers, so that the byte limits also bound the number of
/// keys.
const KEY_COST_BYTES: usize = 32;

impl<'a> Step<'a> {
    /// Merges adjacent copy-on-write layers unless a named snapshot reads only the older one.
    /// Returns the writes that copy each newer layer into the older. `unpacked` must yield the same
    /// keys on every member.
    pub(in crate::machine) fn merge_layers(
        &mut self,
        unpacked: &dyn Read,
    ) -> Result<Batch, EngineError> {
        let (mut copies, mut bytes) = (Batch::new(), 0);
        let (mut uppers, mut lowers) = (BTreeSet::new(), BTreeSet::new());
        for LayerMerge { upper, lower, is_bottom } in self.catalog.layer_merges() {
            if bytes > MERGED_ENTRY_BYTES_MAX {
                break;
            }
            if lowers.contains(&upper) || uppers.contains(&lower) {
                continue;
            }
            let (space, range) = (upper.space(), upper.range());
            let (mut entries, mut layer_bytes) = (Vec::new(), 0);
            unpacked.scan(space, key_range(&range), Direction::Forward, &mut |key, value| {
                layer_bytes += KEY_COST_BYTES + key.len() + value.len();
                if layer_bytes > MERGED_LAYER_BYTES_MAX {
                    return ControlFlow::Break(());
                }
                entries.extend(
                    KeyLayer::of(space, key).map(|(_, rest)| (lower.key(rest), value.to_vec())),
                );
                ControlFlow::Continue(())
            })?;
            bytes += layer_bytes;
            if layer_bytes > MERGED_LAYER_BYTES_MAX {
                continue;
            }
            for (key, value) in entries {
                match is_bottom && value == TOMBSTONE {
                    true => copies.delete(space, &key),
                    false => copies.put(space, &key, &value),
                }
            }
            uppers.insert(upper);
            lowers.insert(lower);
        }
        if !uppers.is_empty() {
            let (collections, states) = Arc::make_mut(&mut self.catalog).remove_layers(&uppers);
            self.edited.extend(collections);
            self.snapshots.extend(states);
        }
        Ok(copies)
    }

    pub(in crate::machine) fn with_physical_reader(self, stored: &'a dyn Read) -> Step<'a> {
        Step { stored, ..self }
    }

    pub(in crate::machine) fn set_isolated(&mut self, is_isolated: bool) {
        self.is_isolated = is_isolated;
    }

    /// Creates or drops a named snapshot, or forks a collection from one. The change reads stored
    /// data, so it needs its own write batch to be deterministic across members.
    pub(super) fn apply_snapshot_effect(&mut self, effect: &Effect) -> Result<(), EngineError> {
        let outcome = match effect {
            _ if !self.is_isolated => Err(CatalogError::NoSnapshot),
            Effect::CreateSnapshot { name, collections, free } => {
                self.create_snapshot(name, (collections.as_slice(), *free))?
            }
            Effect::ForkCollection(forked) => self.fork(forked),
            Effect::DropSnapshot { name } => {
                self.snapshots.insert(Arc::clone(name));
                Arc::make_mut(&mut self.catalog).drop_snapshot(name)
            }
            _ => Ok(()),
        };
        outcome.map_err(catalog_mismatch)
    }

    fn create_snapshot(
        &mut self,
        name: &Arc<str>,
        (collections, free): (&[CollectionId], NextIds),
    ) -> Result<Result<(), CatalogError>, EngineError> {
        let unwritten_layers = self.unwritten_layers(collections)?;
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
        let catalog = Arc::make_mut(&mut self.catalog);
        let saved = catalog.create_snapshot(name, (collections, free), &unwritten_layers, counts);
        self.snapshots.insert(Arc::clone(name));
        self.edited.extend(collections);
        Ok(saved)
    }

    fn fork(&mut self, forked: &ForkedCollection) -> Result<(), CatalogError> {
        let counts = Arc::make_mut(&mut self.catalog).fork(forked)?;
        self.edited.insert(forked.id);
        self.counts.insert(forked.id, Some(counts));
        Ok(())
    }

    /// Returns the collections' writable copy-on-write layers that are still empty.
    fn unwritten_layers(
        &self,
        collections: &[CollectionId],
    ) -> Result<BTreeSet<KeyLayer>, EngineError> {
        let mut unwritten_layers = BTreeSet::new();
        for collection in collections.iter().filter_map(|id| self.catalog.collection(*id)) {
            for layer in collection.written_layers() {
                let (range, mut is_written) = (layer.range(), false);
                let all = key_range(&range);
                self.stored.scan(layer.space(), all, Direction::Forward, &mut |_, _| {
                    is_written = true;
                    ControlFlow::Break(())
                })?;
                if !is_written {
                    unwritten_layers.insert(layer);
                }
            }
        }
        Ok(unwritten_layers)
    }
}
