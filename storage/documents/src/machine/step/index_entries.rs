//! Maintains index entries while log entries are applied.

use super::{Step, mismatch};
use crate::catalog::Index;
use crate::engine_keys::space;
use crate::index::{IndexKeys, KeyGenerator};
use crate::row::Row;
use crate::{CollectionId, IndexId};
use quire_engine::EngineError;
use quire_keys::KeySpace;
use quire_log::Timestamp;
use std::sync::Arc;

impl Step<'_> {
    /// Applies one batch of a background index build. Skips rows that changed since the batch was
    /// prepared, and does nothing if the index was dropped.
    pub(super) fn index_rows(
        &mut self,
        id: CollectionId,
        index: IndexId,
        rows: &[(Vec<u8>, Timestamp)],
    ) -> Result<(), EngineError> {
        let Some(collection) = self.catalog.collection(id).cloned() else { return Ok(()) };
        let Some(index) = collection.index(index) else { return Ok(()) };
        if !index.is_maintained() {
            return Err(mismatch(format!(
                "cannot build index {}: it does not store its own index entries",
                index.spec.name
            )));
        }
        for (row_key, expected) in rows {
            let present = self.current_row(id, row_key)?;
            let row = present.as_deref().and_then(Row::decode);
            if let Some(row) = row.filter(|row| row.revision == *expected) {
                let mut generator = KeyGenerator::new(row.doc, row_key.len());
                let keys = self.new_keys(index, &mut generator, &[index.id])?;
                self.put_entries(index, &keys, row_key, |_| true);
            }
        }
        Ok(())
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
        self.update_multikey(index, &keys);
        Ok(keys)
    }

    fn update_multikey(&mut self, index: &Index, keys: &IndexKeys) {
        let known = self.catalog.collection(index.collection).and_then(|c| c.index(index.id));
        if known.is_some_and(|known| keys.multikey() & !known.multikey != 0) {
            let catalog = Arc::make_mut(&mut self.catalog);
            catalog.add_multikey(index.collection, index.id, keys.multikey());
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
