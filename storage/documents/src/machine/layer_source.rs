//! The contents of copy-on-write layers, as a change to named snapshots reads them.
//!
//! Such a change reuses empty layers and merges small ones. Both decisions alter the catalog, so all
//! members must see the same contents: either the stored ones, or a copy in the log entry.

use super::Documents;
use crate::effect::{Effect, Effects, LayerContents, LayerEntries};
use crate::engine_keys::key_range;
use crate::layers::KeyLayer;
use quire_engine::{Direction, EngineResult, Read, allow_remote_reads};
use std::ops::ControlFlow;

/// Limits on merging layers. A merge copies the newer layer into the older one while a log entry is
/// applied. A layer larger than `MERGED_LAYER_BYTES_MAX` is never merged. Once an entry's merges
/// total `MERGED_ENTRY_BYTES_MAX`, the rest wait for later entries.
pub(super) const MERGED_LAYER_BYTES_MAX: usize = 4 << 20;
pub(super) const MERGED_ENTRY_BYTES_MAX: usize = 16 << 20;

/// Added to each key's length, so that the byte limits also bound the number of keys.
const KEY_COST_BYTES: usize = 32;

#[derive(Clone, Copy)]
pub(super) enum LayerSource<'a> {
    /// A reader that expands column blocks, but does not merge layers.
    Stored(&'a dyn Read),
    Logged(&'a LayerContents),
}

pub(super) struct LayerCopy {
    /// `None` if the layer is too large.
    pub(super) entries: Option<LayerEntries>,
    /// The cost of reading the layer from storage.
    pub(super) read_bytes: usize,
}

impl<'a> LayerSource<'a> {
    pub(super) fn of(content: &'a Effects, stored: &'a dyn Read) -> LayerSource<'a> {
        match content.effects.first() {
            Some(Effect::LayerContents(logged)) => LayerSource::Logged(logged),
            _ => LayerSource::Stored(stored),
        }
    }

    pub(super) fn is_empty(self, layer: KeyLayer) -> EngineResult<bool> {
        Ok(self.copy(layer, 0)?.entries.is_some_and(|entries| entries.is_empty()))
    }

    /// Copies a layer, unless that needs more than `bytes_max` bytes from storage.
    pub(super) fn copy(self, layer: KeyLayer, bytes_max: usize) -> EngineResult<LayerCopy> {
        match self {
            // No layer is evicted before self-contained entries are required.
            LayerSource::Stored(stored) => allow_remote_reads(|| read(stored, layer, bytes_max)),
            LayerSource::Logged(logged) => {
                Ok(LayerCopy { entries: logged.0.get(&layer).cloned(), read_bytes: 0 })
            }
        }
    }
}

fn read(stored: &dyn Read, layer: KeyLayer, bytes_max: usize) -> EngineResult<LayerCopy> {
    let mut entries = Vec::new();
    let mut read_bytes = 0;
    stored.scan(
        layer.space(),
        key_range(&layer.range()),
        Direction::Forward,
        &mut |key, value| {
            read_bytes += KEY_COST_BYTES + key.len() + value.len();
            if read_bytes > bytes_max {
                return ControlFlow::Break(());
            }
            let parts = KeyLayer::of(layer.space(), key);
            entries.extend(parts.map(|(_, rest)| (rest.to_vec(), value.to_vec())));
            ControlFlow::Continue(())
        },
    )?;
    Ok(LayerCopy { entries: (read_bytes <= bytes_max).then_some(entries), read_bytes })
}

impl Documents {
    /// Returns the contents to log with the next entry, which changes named snapshots. No catalog
    /// change may be pending. `is_all_applied` says that no row change is pending either.
    ///
    /// Layers that cannot be read are omitted, which only postpones their merge.
    pub fn layer_contents(&self, is_all_applied: bool) -> LayerContents {
        let visible = self.visible.read().clone();
        let stored = self.block_reader(self.live_keys(), &visible);
        let mut contents = LayerContents::default();

        if is_all_applied {
            let collections = visible.catalog.collections();
            for layer in collections.flat_map(|collection| collection.written_layers()) {
                if matches!(LayerSource::Stored(&*stored).is_empty(layer), Ok(true)) {
                    contents.0.insert(layer, Vec::new());
                }
            }
        }

        let mut bytes = 0;
        for merge in visible.catalog.layer_merges() {
            let Ok(copy) = read(&*stored, merge.upper, MERGED_LAYER_BYTES_MAX) else { continue };
            contents.0.extend(copy.entries.map(|entries| (merge.upper, entries)));
            bytes += copy.read_bytes;
            if bytes > MERGED_ENTRY_BYTES_MAX {
                break;
            }
        }
        contents
    }
}
