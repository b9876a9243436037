//! Maintains index entries while log entries are applied, including the internal index that
//! provides `$natural` (insertion) order.

use super::{Step, mismatch};
use crate::catalog::{Collection, Index};
use crate::engine_keys::space;
use crate::index::{IndexKeys, KeyGenerator};
use crate::row::Row;
use crate::row_reference::RowReference;
use crate::{CollectionId, IndexId};
use quire_engine::EngineError;
use quire_keys::{Key, KeySpace};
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
                let reference = collection.reference(row.inserted_at, row_key);
                self.put_entries(index.id, &keys, reference, |_| true);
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

    /// Adds existing rows to the internal index that provides `$natural` order, and updates the
    /// count of rows still missing from it.
    pub(super) fn backfill_insertion_order(
        &mut self,
        collection: &Collection,
        rows: &[(Vec<u8>, Timestamp)],
        had_insertion_index: bool,
    ) {
        for (row_key, inserted_at) in rows {
            self.put_insertion_entry(collection, *inserted_at, row_key);
        }
        let is_complete =
            collection.insertion_order.as_ref().is_none_or(|state| state.unindexed.is_none());
        self.count(collection.id, |counts| {
            let before = if had_insertion_index { counts.unindexed } else { counts.documents };
            let left = before.saturating_sub(rows.len() as u64);
            counts.unindexed = if is_complete { 0 } else { left };
        });
    }

    /// Adds a row to the internal index that provides `$natural` order, if the collection has one.
    pub(super) fn put_insertion_entry(
        &mut self,
        collection: &Collection,
        inserted_at: Timestamp,
        row_key: &[u8],
    ) {
        if let Some((index, reference)) = collection.insertion_order_entry(inserted_at, row_key) {
            self.put_entry(index, &[], &[], reference);
        }
    }

    /// Removes a row from the internal index that provides `$natural` order. If the row has no
    /// entry there yet, decrements the collection's count of unindexed rows instead.
    pub(super) fn delete_insertion_entry(
        &mut self,
        collection: &Collection,
        inserted_at: Timestamp,
        row_key: &[u8],
    ) {
        match collection.insertion_order_entry(inserted_at, row_key) {
            Some((index, reference)) => self.delete_entry(index, &[], reference),
            None if collection.insertion_order.is_some() => {
                self.count(collection.id, |counts| {
                    counts.unindexed = counts.unindexed.saturating_sub(1);
                });
            }
            None => {}
        }
    }

    /// Writes index entries for the keys that `is_wanted` accepts.
    pub(super) fn put_entries(
        &mut self,
        index: IndexId,
        keys: &IndexKeys,
        reference: RowReference<'_>,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) {
        for key in keys.iter().filter(|key| is_wanted(key)) {
            self.put_entry(index, key, keys.types(), reference);
        }
    }

    fn put_entry(&mut self, index: IndexId, key: &[u8], types: &[u8], reference: RowReference<'_>) {
        let key = |out: &mut Vec<u8>| encode_entry(index, key, reference, out);
        let value = |out: &mut Vec<u8>| out.extend_from_slice(types);
        self.batch.put_with(space(KeySpace::Index), key, value);
    }

    pub(super) fn delete_entry(&mut self, index: IndexId, key: &[u8], reference: RowReference<'_>) {
        self.key.clear();
        encode_entry(index, key, reference, &mut self.key);
        self.batch.delete(space(KeySpace::Index), &self.key);
    }
}

/// Returns the index keys under which a stored document may have entries. Returns no keys if key
/// generation fails. Such a document cannot have been indexed: either the partial filter excludes
/// it, or the index build has not reached it.
pub(super) fn stored_keys(index: &Index, generator: &mut KeyGenerator<'_>) -> IndexKeys {
    generator.keys(index).unwrap_or_default()
}

fn encode_entry(index: IndexId, key: &[u8], reference: RowReference<'_>, out: &mut Vec<u8>) {
    Key::Index { index: index.0, entry: key }.encode_into(out);
    reference.encode_into(out);
}
