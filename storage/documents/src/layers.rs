//! Copy-on-write layers, which let named snapshots and forks share a collection's data.
//!
//! A layer is the key range of one id, among either rows or index entries. A collection normally
//! uses only its own id. Creating a named snapshot freezes that layer, and the collection and each
//! fork continue in a new layer above it. Snapshots and forks therefore take constant time.
//! Unreferenced layers are deleted, and layers that no snapshot separates are merged.
//!
//! ```text
//!  shop.users, snapshot  ▓▓▓▓▓▓▓▓ 3
//!  shop.users          ░░ 9 over 3
//!  test1.users          ░ 12 over 3, a fork
//! ```
//!
//! Effects, read views and transactions use logical ids; only this module maps them to layers.
//! Without named snapshots there is no [`LayerMap`], and reads and writes go directly to the
//! engine.

mod merge_scan;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use reader::LayeredReader;
pub(crate) use writer::route_to_layers;

use crate::engine_keys::space;
use quire_engine::Space;
use quire_keys::{Key, KeySpace, Range};
use std::collections::{BTreeMap, BTreeSet};

/// The tombstone value that hides a key in lower layers. No row or index entry has a one-byte
/// value.
pub(crate) const TOMBSTONE: &[u8] = &[0];

/// A layer: the key range of one collection id or index id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KeyLayer {
    Rows(u32),
    Entries(u32),
}

impl KeyLayer {
    /// Splits a key into its layer and suffix. Returns `None` for key spaces without layers.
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

    /// Returns a layer of the same kind with another id.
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

    /// Returns the full key for a suffix in this layer.
    pub(crate) fn key(self, rest: &[u8]) -> Vec<u8> {
        [&self.id().to_be_bytes(), rest].concat()
    }
}

/// Layer stacks by logical id, newest layer first. Only the newest is written. An unlisted id uses
/// just its own layer.
pub(crate) type Layers = BTreeMap<KeyLayer, Vec<KeyLayer>>;

/// The layer stacks of all collections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LayerMap {
    layers: Layers,
    /// All layers referenced by a collection or a named snapshot.
    used: BTreeSet<KeyLayer>,
}

impl LayerMap {
    /// Builds the map, or returns `None` if no collection uses layers.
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

    /// Returns the layers to search for a key, and its suffix, or `None` if the key needs no
    /// mapping. The id of a dropped collection whose layer is still shared maps to no layers.
    fn find<'k>(&self, space: Space, key: &'k [u8]) -> Option<(&[KeyLayer], &'k [u8])> {
        let (own, rest) = KeyLayer::of(space, key)?;
        match self.layers.get(&own) {
            Some(layers) => Some((layers.as_slice(), rest)),
            None => self.used.contains(&own).then_some((&[][..], rest)),
        }
    }

    /// Returns the layer stack of a logical id.
    pub(crate) fn stack(&self, own: KeyLayer) -> Vec<KeyLayer> {
        self.layers.get(&own).cloned().unwrap_or_else(|| vec![own])
    }
}
