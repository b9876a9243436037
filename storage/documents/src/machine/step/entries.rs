//! Maintains index entries during apply, including the insertion-order index.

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
    /// Applies one batch of a background index build. The build is not ordered against writes or an
    /// index drop, so changed rows and missing indexes are skipped.
    pub(super) fn index_rows(
        &mut self,
        id: CollectionId,
        index: IndexId,
        rows: &[(Vec<u8>, Timestamp)],
    ) -> Result<(), EngineError> {
        let Some(collection) = self.catalog.collection(id).cloned() else { return Ok(()) };
        let Some(index) = collection.index(index) else { return Ok(()) };
        if !index.is_maintained() {
            return Err(mismatch(format!("index {} has no entries", index.spec.name)));
        }
        for (row_key, expected) in rows {
            let present = self.present(id, row_key)?;
            let row = present.as_deref().and_then(Row::decode);
            if let Some(row) = row.filter(|row| row.revision == *expected) {
                let mut generator = KeyGenerator::new(row.doc, row_key.len());
                let keys = self.new_keys(index, &mut generator, &[index.id])?;
                let reference = collection.reference(row.arrival, row_key);
                self.put_entries(index.id, &keys, reference, |_| true);
            }
        }
        Ok(())
    }

    /// Returns the keys to write for a new document: none if a partial index excludes it.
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
        self.note_multikey(index, &keys);
        Ok(keys)
    }

    fn note_multikey(&mut self, index: &Index, keys: &IndexKeys) {
        let known = self.catalog.collection(index.collection).and_then(|c| c.index(index.id));
        if known.is_some_and(|known| keys.multikey() & !known.multikey != 0) {
            let catalog = Arc::make_mut(&mut self.catalog);
            catalog.add_multikey(index.collection, index.id, keys.multikey());
            self.edited.insert(index.collection);
        }
    }

    /// Backfills existing rows into the insertion-order index, and updates the count of unindexed
    /// rows.
    pub(super) fn note_earlier(
        &mut self,
        collection: &Collection,
        rows: &[(Vec<u8>, Timestamp)],
        was_noted: bool,
    ) {
        for (row_key, arrival) in rows {
            self.note_arrival(collection, *arrival, row_key);
        }
        let is_complete = collection.arrivals.as_ref().is_none_or(|noted| noted.unnoted.is_none());
        self.count(collection.id, |counts| {
            let before = if was_noted { counts.unnoted } else { counts.documents };
            let left = before.saturating_sub(rows.len() as u64);
            counts.unnoted = if is_complete { 0 } else { left };
        });
    }

    /// Adds a row to the insertion-order index, if the collection has one.
    pub(super) fn note_arrival(
        &mut self,
        collection: &Collection,
        arrival: Timestamp,
        row_key: &[u8],
    ) {
        if let Some((index, reference)) = collection.note(arrival, row_key) {
            self.put_entry(index, &[], &[], reference);
        }
    }

    /// Removes a row from the insertion-order index, or from the count of unindexed rows.
    pub(super) fn forget_arrival(
        &mut self,
        collection: &Collection,
        arrival: Timestamp,
        row_key: &[u8],
    ) {
        match collection.note(arrival, row_key) {
            Some((index, reference)) => self.delete_entry(index, &[], reference),
            None if collection.arrivals.is_some() => {
                self.count(collection.id, |counts| {
                    counts.unnoted = counts.unnoted.saturating_sub(1);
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

/// Returns the keys under which a stored document may have entries. If key generation fails there
/// are none: the partial filter excludes the document, or the build has not reached it.
pub(super) fn stored_keys(index: &Index, generator: &mut KeyGenerator<'_>) -> IndexKeys {
    generator.keys(index).unwrap_or_default()
}

fn encode_entry(index: IndexId, key: &[u8], reference: RowReference<'_>, out: &mut Vec<u8>) {
    Key::Index { index: index.0, entry: key }.encode_into(out);
    reference.encode_into(out);
}
