//! Where the keys of collections lie that share some with a saved state.
//!
//! Owns layers: a layer is the range of keys of one id, among the rows or among the entries of indexes. A collection
//! lies in its own id alone until its state is saved. From then on nobody writes that layer any more, and the
//! collection goes on in a new one above it; so does each that begins as the saved one. Saving and forking take as
//! long for a million documents as for one, and what nobody reads any more is deleted. Layers that no state
//! separates any more are merged (`catalog/merging`).
//!
//! ```text
//!  shop.users, saved     ▓▓▓▓▓▓▓▓ 3
//!  shop.users          ░░ 9 over 3
//!  test1.users          ░ 12 over 3, a fork
//! ```
//!
//! Nothing above knows of it: effects, views and transactions name collections and indexes by their own ids. Here is
//! the one place where those become layers, for reading ([`LayeredReader`]) and for writing ([`place`]). Where no
//! state is saved there is no [`LayerMap`], and readers and writers go to the engine as ever.

mod placing;
mod reader;
#[cfg(test)]
mod tests;
mod walk;

pub(crate) use placing::place;
pub(crate) use reader::LayeredReader;

use crate::engine_keys::space;
use quire_engine::Space;
use quire_keys::{Key, KeySpace, Range};
use std::collections::{BTreeMap, BTreeSet};

/// What stands in a layer at a key that was deleted, so that the layers below do not show it. It is no row, and what
/// entries have is empty or longer.
pub(crate) const DELETED: &[u8] = &[0];

/// The keys of one id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KeyLayer {
    Rows(u32),
    Entries(u32),
}

impl KeyLayer {
    /// The one that a key belongs to, and the rest of the key; `None` in the spaces that have no layers.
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

    /// The same kind of keys under another id.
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

    /// The key in this layer that has this rest.
    pub(crate) fn key(self, rest: &[u8]) -> Vec<u8> {
        [&self.id().to_be_bytes(), rest].concat()
    }
}

/// The layers of a collection, by the ids that the collection and its indexes have: the newest first, which alone is
/// written. What is not listed lies in its own id.
pub(crate) type Layers = BTreeMap<KeyLayer, Vec<KeyLayer>>;

/// The layers of all collections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LayerMap {
    layers: Layers,
    /// All that somebody reads, saved states included.
    used: BTreeSet<KeyLayer>,
}

impl LayerMap {
    /// `None` where every collection lies in its own id.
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

    /// The layers that a key is looked for in, and its rest; `None` for a key that lies where it says. The keys of a
    /// collection that is gone may still be a layer of others: whoever comes with its id finds nothing.
    fn find<'k>(&self, space: Space, key: &'k [u8]) -> Option<(&[KeyLayer], &'k [u8])> {
        let (own, rest) = KeyLayer::of(space, key)?;
        match self.layers.get(&own) {
            Some(layers) => Some((layers.as_slice(), rest)),
            None => self.used.contains(&own).then_some((&[][..], rest)),
        }
    }

    /// The layers that keys of this id lie in.
    pub(crate) fn behind(&self, own: KeyLayer) -> Vec<KeyLayer> {
        self.layers.get(&own).cloned().unwrap_or_else(|| vec![own])
    }
}
