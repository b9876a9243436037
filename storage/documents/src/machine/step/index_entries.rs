//! Maintains index entries while log entries are applied.

use super::{Step, mismatch};
use crate::catalog::Index;
use crate::engine_keys::space;
use crate::index::{IndexKeys, KeyGenerator};
use crate::{CollectionId, IndexEntryBatch, IndexId};
use quire_engine::EngineError;
use quire_keys::{Key, KeySpace};

impl Step<'_> {
    /// Applies one step of an index build. Does nothing if the index was dropped.
    pub(super) fn add_built_entries(
        &mut self,
        id: CollectionId,
        index: IndexId,
        entries: &IndexEntryBatch,
    ) -> Result<(), EngineError> {
        let Some(collection) = self.catalog.collection(id).cloned() else { return Ok(()) };
        let Some(index) = collection.index(index) else { return Ok(()) };
        if !index.is_maintained() {
            return Err(mismatch(format!(
                "cannot build index {}: it does not store its own index entries",
                index.spec.name
            )));
        }
        self.update_multikey(index, entries.multikey);
        let added = entries.for_each(|entry, types| {
            let key = Key::Index { index: index.id.0, entry };
            let value = |out: &mut Vec<u8>| out.extend_from_slice(types);
            self.batch.put_with(space(KeySpace::Index), |out| key.encode_into(out), value);
        });
        added.map_err(|why| {
            mismatch(format!("invalid entries for index {}: {why}", index.spec.name))
        })
    }

    /// Returns a new document's keys in `index`. `partial` lists the partial indexes that include
    /// the document.
    pub(super) fn new_keys(
        &mut self,
        index: &Index,
        generator: &mut KeyGenerator<'_>,
        partial: &[IndexId],
    ) -> Result<IndexKeys, EngineError> {
        if index.spec.partial_filter.is_some() && !partial.contains(&index.id) {
            return Ok(IndexKeys::default());
        }
        let keys = generator.keys(index).map_err(|error| {
            mismatch(format!("index {} cannot index a document: {error}", index.spec.name))
        })?;
        self.update_multikey(index, keys.multikey());
        Ok(keys)
    }

    fn update_multikey(&mut self, index: &Index, fields: u32) {
        let known = self.catalog.collection(index.collection).and_then(|c| c.index(index.id));
        if known.is_some_and(|known| fields & !known.multikey != 0) {
            self.edit_catalog(self.namespace_of(index.collection), |catalog| {
                catalog.add_multikey(index.collection, index.id, fields);
            });
            self.edited.insert(index.collection);
        }
    }

    /// Writes index entries for the keys that `is_wanted` accepts.
    pub(super) fn put_entries(
        &mut self,
        index: &Index,
        keys: &IndexKeys,
        row_key: &[u8],
        is_wanted: impl Fn(&[u8]) -> bool,
    ) {
        for fields in keys.iter().filter(|key| is_wanted(key)) {
            let key = |out: &mut Vec<u8>| index.encode_entry_key(fields, row_key, out);
            let value = |out: &mut Vec<u8>| index.encode_entry_value(keys.types(), row_key, out);
            self.batch.put_with(space(KeySpace::Index), key, value);
        }
    }

    pub(super) fn delete_entry(&mut self, index: &Index, fields: &[u8], row_key: &[u8]) {
        self.key.clear();
        index.encode_entry_key(fields, row_key, &mut self.key);
        self.batch.delete(space(KeySpace::Index), &self.key);
    }
}

/// Returns the index keys under which a stored document may have entries. Returns no keys if key
/// generation fails. Such a document cannot have been indexed: either the partial filter excludes
/// it, or the index build has not reached it.
pub(super) fn stored_keys(index: &Index, generator: &mut KeyGenerator<'_>) -> IndexKeys {
    generator.keys(index).unwrap_or_default()
}
