//! Entries of indexes, and of the order of arrival, which is one without fields.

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
    /// A chunk of a background build. It is conditional by design: the build is not ordered against
    /// writers or against a drop of the index, so rows and indexes that are gone by now are left out.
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

    /// The keys to be written for a new document: none when the index's filter does not want it.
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
            mismatch(format!("index {} cannot hold a document: {error}", index.spec.name))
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

    /// Puts rows from before into the order of arrival, and counts those that are left out of it.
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

    /// Puts a row into the order of arrival, where that is noted.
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

    /// Takes a row out of the order of arrival.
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

    /// Puts the entries of those keys of a document that are wanted.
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

/// The keys under which a stored document may have entries. An index that cannot hold the document has
/// none: its filter excludes the document, or its build has not reached it yet.
pub(super) fn stored_keys(index: &Index, generator: &mut KeyGenerator<'_>) -> IndexKeys {
    generator.keys(index).unwrap_or_default()
}

fn encode_entry(index: IndexId, key: &[u8], reference: RowReference<'_>, out: &mut Vec<u8>) {
    Key::Index { index: index.0, entry: key }.encode_into(out);
    reference.encode_into(out);
}
