//! Copies of small copy-on-write layers, with which a change to named snapshots is applied without
//! reading stored rows.

use crate::layers::KeyLayer;
use quire_engine::Space;
use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};
use std::collections::BTreeMap;

/// All keys of a layer, without the layer's id, and their values.
pub(crate) type LayerEntries = Vec<(Vec<u8>, Vec<u8>)>;

/// The complete contents of some layers, just before a log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LayerContents(pub(crate) BTreeMap<KeyLayer, LayerEntries>);

impl LayerContents {
    pub(super) fn encoded_bytes(&self) -> usize {
        const HEADER_BYTES: usize = 8;
        let entries = self.0.values().flatten();
        let bytes: usize = entries.map(|(key, value)| HEADER_BYTES + key.len() + value.len()).sum();
        bytes + self.0.len() * HEADER_BYTES
    }

    pub(super) fn write(&self, out: &mut BinaryWriter) {
        out.len(self.0.len());
        for (layer, entries) in &self.0 {
            out.u8(layer.space().0);
            out.raw(&layer.key(&[]));
            out.len(entries.len());
            for (key, value) in entries {
                out.bytes(key);
                out.bytes(value);
            }
        }
    }

    pub(super) fn read(input: &mut BinaryReader<'_>) -> Result<LayerContents, MalformedRecord> {
        let mut layers = BTreeMap::new();
        for _ in 0..input.count(6)? {
            let space = Space(input.u8()?);
            let (layer, _) = KeyLayer::of(space, input.raw(4)?).ok_or(MalformedRecord::Number)?;
            if layers.last_key_value().is_some_and(|(previous, _)| *previous >= layer) {
                return Err(MalformedRecord::Number);
            }

            let mut entries = Vec::new();
            for _ in 0..input.count(2)? {
                entries.push((input.bytes()?.to_vec(), input.bytes()?.to_vec()));
            }
            layers.insert(layer, entries);
        }
        Ok(LayerContents(layers))
    }
}
