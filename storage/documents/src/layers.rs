//! Copy-on-write layers, which let named snapshots and database copies (forks) share a collection's
//! data.
//!
//! A layer is the range of storage keys that start with one collection id or index id. A collection
//! normally uses only its own id. Creating a named snapshot freezes that layer, and the collection
//! and each copy write to a new layer above it. Snapshots and copies therefore take constant time.
//! Unreferenced layers are deleted, and layers that no snapshot separates are merged.
//!
//! ```text
//!  shop.users, snapshot  ▓▓▓▓▓▓▓▓ 3
//!  shop.users          ░░ 9 over 3
//!  test1.users          ░ 12 over 3, a fork
//! ```
//!
//! All other code uses a collection's or index's own id; only this module maps it to layers.
//! Without named snapshots there is no [`LayerMap`], and reads and writes go directly to the
//! engine.

mod merge_scan;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use merge_scan::LayerCursor;
pub(crate) use reader::LayeredReader;
pub(crate) use writer::route_to_layers;

use crate::engine_keys::space;
use quire_engine::Space;
use quire_keys::{Key, KeySpace, Range};
use std::collections::{BTreeMap, BTreeSet};

/// The tombstone value that hides a key stored in an older copy-on-write layer. No document or
/// index entry has a one-byte value.
pub(crate) const TOMBSTONE: &[u8] = &[0];

/// A copy-on-write layer: the range of storage keys that start with one collection id or index id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KeyLayer {
    Rows(u32),
    Entries(u32),
}

impl KeyLayer {
    /// Splits a storage key into its copy-on-write layer (the leading id) and the rest. Returns
    /// `None` unless it is a document or index key.
    pub(crate) fn of(key_space: Space, key: &[u8]) -> Option<(KeyLayer, &[u8])> {
        let (id, rest) = key.split_first_chunk::<4>()?;
        let id = u32::from_be_bytes(*id);
        let layers = [KeyLayer::Rows(id), KeyLayer::Entries(id)];
        let layer = layers.into_iter().find(|layer| layer.space() == key_space)?;
        Some((layer, rest))
    }

    pub(crate) fn id(self) -> u32 {
        match self {
            KeyLayer::Rows(id) | KeyLayer::Entries(id) => id,
        }
    }

    pub(crate) fn with_id(self, id: u32) -> KeyLayer {
        match self {
            KeyLayer::Rows(_) => KeyLayer::Rows(id),
            KeyLayer::Entries(_) => KeyLayer::Entries(id),
        }
    }

    pub(crate) fn space(self) -> Space {
        space(match self {
            KeyLayer::Rows(_) => KeySpace::Rows,
            KeyLayer::Entries(_) => KeySpace::Index,
        })
    }

    pub(crate) fn range(self) -> Range {
        match self {
            KeyLayer::Rows(id) => Key::rows_of(id),
            KeyLayer::Entries(id) => Key::entries_of(id),
        }
    }

    /// Prefixes a key with this layer's id.
    pub(crate) fn key(self, rest: &[u8]) -> Vec<u8> {
        [&self.id().to_be_bytes(), rest].concat()
    }
}

/// Maps each collection or index id to its copy-on-write layers, newest first. Only the newest
/// layer is written. An unlisted id has a single layer.
pub(crate) type Layers = BTreeMap<KeyLayer, Vec<KeyLayer>>;

/// The stacks of copy-on-write layers of all collections and indexes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LayerMap {
    layers: Layers,
    /// All copy-on-write layers that a collection or a named snapshot still uses.
    used: BTreeSet<KeyLayer>,
}

impl LayerMap {
    /// Builds the map from the layers of the live collections and of the named snapshots. Returns
    /// `None` if there are no layers.
    pub(crate) fn of<'a>(
        live: impl Iterator<Item = &'a Layers>,
        saved: impl Iterator<Item = &'a Layers>,
    ) -> Option<LayerMap> {
        let mut map = LayerMap::default();
        for layers in live {
            map.used.extend(layers.values().flatten());
            map.layers.extend(layers.iter().map(|(own, all)| (*own, all.clone())));
        }
        map.used.extend(saved.flat_map(|layers| layers.values().flatten()));
        (!map.used.is_empty()).then_some(map)
    }

    /// Returns the layers to search for a key, and the key without its collection or index id.
    /// Returns `None` if the key has no layers. A dropped collection yields an empty list, even if
    /// a snapshot still shares its data.
    fn find<'k>(&self, space: Space, key: &'k [u8]) -> Option<(&[KeyLayer], &'k [u8])> {
        let (own, rest) = KeyLayer::of(space, key)?;
        match self.layers.get(&own) {
            Some(layers) => Some((layers.as_slice(), rest)),
            None => self.used.contains(&own).then_some((&[][..], rest)),
        }
    }

    /// Returns the copy-on-write layers of a collection or index, newest first.
    pub(crate) fn stack(&self, own: KeyLayer) -> Vec<KeyLayer> {
        self.layers.get(&own).cloned().unwrap_or_else(|| vec![own])
    }
}
