//! Applies row inserts, updates and deletes, and maintains their index entries.

use super::index_entries::stored_keys;
use super::{Step, mismatch};
use crate::catalog::{Collection, IndexState};
use crate::effect::{Effect, PriorRow, PriorVersion, SharedDoc, UpdatedRow, has_same_id};
use crate::engine_keys::space;
use crate::index::KeyGenerator;
use crate::{CollectionId, IndexId, ReadView};
use quire_bson::{DocBuf, RawDoc, difference};
use quire_engine::{Batch, BatchOperation, EngineError, allow_remote_reads};
use quire_keys::{Key, KeySpace};
use quire_log::{Bytes, Timestamp};
use quire_records::Row;
use std::collections::BTreeMap;

/// A lookup table of the rows already written to the current write batch. It is built lazily, since
/// most changes do not read the existing row.
#[derive(Default)]
pub(super) struct WrittenRows {
    /// For each key, the position of its latest write in the batch.
    positions: BTreeMap<Vec<u8>, usize>,
    seen: usize,
}

/// A diff that turns one version of a stored document into the next.
pub(super) struct Patch<'e> {
    pub(super) seen: Timestamp,
    pub(super) revision: Timestamp,
    pub(super) difference: &'e DocBuf,
    /// The expected size of the resulting document.
    pub(super) bytes: usize,
}

impl WrittenRows {
    /// Returns the batch's latest write to `key`. Between calls, the batch may only be appended to.
    fn last<'b>(&mut self, batch: &'b Batch, key: &[u8]) -> Option<BatchOperation<'b>> {
        for position in self.seen..batch.len() {
            if let Some((changed, BatchOperation::Put { key, .. } | BatchOperation::Delete { key })) =
                batch.get(position)
                && changed == space(KeySpace::Rows)
            {
                self.positions.insert(key.to_vec(), position);
            }
        }
        self.seen = batch.len();
        let (_, last) = batch.get(*self.positions.get(key)?)?;
        Some(last)
    }
}

impl Step<'_> {
    pub(super) fn insert(
        &mut self,
        id: CollectionId,
        row: Row<'_>,
        partial: &[IndexId],
    ) -> Result<(), EngineError> {
        let collection = self.collection_with_rows(id)?;
        let row_key = collection.row_key(row.doc, row.revision);
        self.count(id, |counts| counts.add(row.doc.as_bytes().len()));
        let mut generator = KeyGenerator::new(row.doc, row_key.len());
        for index in collection.indexes.iter().filter(|index| index.is_maintained()) {
            let keys = self.new_keys(index, &mut generator, partial)?;
            self.put_entries(index, &keys, &row_key, |_| true);
        }
        self.put_row(&collection, &row_key, row);
        Ok(())
    }

    /// Replaces a row's document, keeping the existing row's insertion timestamp.
    pub(super) fn replace(
        &mut self,
        id: CollectionId,
        row_key: &[u8],
        new: Row<'_>,
        partial: &[IndexId],
        before: Option<PriorRow>,
    ) -> Result<(), EngineError> {
        let collection = self.collection_with_rows(id)?;
        let logged_version = self.logged_version.take();
        if let Some(PriorRow { bytes, inserted_at }) =
            before.filter(|_| !collection.has_secondary_entries())
        {
            self.recount(id, bytes, new)?;
            self.put_row(&collection, row_key, Row { inserted_at, ..new });
            return Ok(());
        }
        let old = self.prior_version(&collection, row_key, logged_version)?;
        let row = Row { inserted_at: old.row.inserted_at, ..new };
        self.recount(id, old.row.bytes, row)?;
        self.reindex_row(&collection, row_key, (old.indexed.as_raw(), row), partial)?;
        self.put_row(&collection, row_key, row);
        Ok(())
    }

    /// Applies a diff to a stored row, which must still have the last-write timestamp that the
    /// leader saw.
    pub(super) fn patch(
        &mut self,
        id: CollectionId,
        row_key: &[u8],
        patch: &Patch<'_>,
        partial: &[IndexId],
    ) -> Result<(), EngineError> {
        let collection = self.collection_with_rows(id)?;
        let current_row = self.current_row(id, row_key)?;
        let old = required_row(&collection, row_key, current_row.as_deref())?;
        if old.revision != patch.seen {
            let why = format!("has revision {:?}, expected {:?}", old.revision, patch.seen);
            return Err(row_mismatch(&collection, row_key, &why));
        }
        let doc = difference::apply(old.doc, patch.difference.as_raw()).ok();
        let doc = doc.filter(|doc| doc.as_bytes().len() == patch.bytes).ok_or_else(|| {
            row_mismatch(&collection, row_key, "differs from the one that the leader updated")
        })?;
        let row = Row { revision: patch.revision, inserted_at: old.inserted_at, doc: doc.as_raw() };
        self.recount(id, old.doc.as_bytes().len(), row)?;
        self.reindex_row(&collection, row_key, (old.doc, row), partial)?;
        self.put_row(&collection, row_key, row);
        Ok(())
    }

    /// Updates the counts for a row whose document is replaced.
    fn recount(
        &mut self,
        id: CollectionId,
        old_bytes: usize,
        new: Row<'_>,
    ) -> Result<(), EngineError> {
        self.subtract_count(id, old_bytes)?;
        self.count(id, |counts| counts.add(new.doc.as_bytes().len()));
        Ok(())
    }

    /// Updates the index entries for a row whose document is replaced.
    fn reindex_row(
        &mut self,
        collection: &Collection,
        row_key: &[u8],
        (old, row): (RawDoc<'_>, Row<'_>),
        partial: &[IndexId],
    ) -> Result<(), EngineError> {
        let mut before = KeyGenerator::new(old, row_key.len());
        let mut after = KeyGenerator::new(row.doc, row_key.len());
        for index in collection.indexes.iter().filter(|index| index.is_maintained()) {
            if index.is_on_id() && has_same_id(old, row.doc) {
                continue;
            }
            let old_keys = stored_keys(index, &mut before);
            let new_keys = self.new_keys(index, &mut after, partial)?;
            for key in old_keys.iter().filter(|key| !new_keys.contains(key)) {
                self.delete_entry(index, key, row_key);
            }
            // If the index is partial or still being built, a key of the old document may have no
            // index entry.
            let complete = index.state == IndexState::Ready && index.spec.partial_filter.is_none();
            // An index entry also stores the BSON types of its values, so it must be rewritten if
            // they change, even if its key stays equal.
            let can_reuse = complete && old_keys.types() == new_keys.types();
            let is_changed = |key: &[u8]| !(can_reuse && old_keys.contains(key));
            self.put_entries(index, &new_keys, row_key, is_changed);
        }
        Ok(())
    }

    /// Deletes a row and its index entries. `logged` holds the row's metadata and `_id`.
    pub(super) fn delete(
        &mut self,
        id: CollectionId,
        row_key: &[u8],
        logged: Option<(PriorRow, &DocBuf)>,
    ) -> Result<(), EngineError> {
        let collection = self.collection_with_rows(id)?;
        let logged_version = self.logged_version.take();
        let old;
        let (bytes, indexed) = match logged.filter(|_| !collection.has_secondary_entries()) {
            Some((before, id_document)) => (before.bytes, id_document.as_raw()),
            None => {
                old = self.prior_version(&collection, row_key, logged_version)?;
                (old.row.bytes, old.indexed.as_raw())
            }
        };
        self.subtract_count(id, bytes)?;
        let mut generator = KeyGenerator::new(indexed, row_key.len());
        for index in collection.indexes.iter().filter(|index| index.is_maintained()) {
            for key in stored_keys(index, &mut generator).iter() {
                self.delete_entry(index, key, row_key);
            }
        }
        self.key(Key::Row { collection: id.0, row_key });
        self.batch.delete(space(KeySpace::Rows), &self.key);
        Ok(())
    }

    fn put_row(&mut self, collection: &Collection, row_key: &[u8], row: Row<'_>) {
        let id = collection.id;
        let bytes = row.doc.as_bytes().len();
        if bytes > collection.document_bytes_bound as usize {
            self.edit_catalog(self.namespace_of(id), |catalog| {
                catalog.raise_document_bound(id, bytes);
            });
            self.edited.insert(id);
        }

        let key = Key::Row { collection: id.0, row_key };
        let value = |out: &mut Vec<u8>| row.encode_into(out);
        self.batch.put_with(space(KeySpace::Rows), |out| key.encode_into(out), value);
    }

    fn key(&mut self, key: Key<'_>) {
        self.key.clear();
        key.encode_into(&mut self.key);
    }

    /// Returns the version of a row that is being replaced or deleted. Reads it only if it is not
    /// `logged`.
    fn prior_version(
        &mut self,
        collection: &Collection,
        row_key: &[u8],
        logged: Option<PriorVersion>,
    ) -> Result<PriorVersion, EngineError> {
        // Prefer this batch's own write. A transaction's indexes are created before all its row
        // changes, so they can cover fields that the logged version lacks.
        self.key(Key::Row { collection: collection.id.0, row_key });
        if let Some(logged) = logged
            && self.rows.last(&self.batch, &self.key).is_none()
        {
            return Ok(logged);
        }

        let current_row = self.current_row(collection.id, row_key)?.map(Bytes::from);
        let stored = current_row.ok_or_else(|| row_mismatch(collection, row_key, "is missing"))?;
        let old = required_row(collection, row_key, Some(&stored))?;
        Ok(PriorVersion {
            row: PriorRow { bytes: old.doc.as_bytes().len(), inserted_at: old.inserted_at },
            indexed: SharedDoc::Read(stored.slice_ref(old.doc.as_bytes())),
        })
    }

    /// Returns the current encoded row, including writes made earlier in this batch.
    pub(super) fn current_row(
        &mut self,
        id: CollectionId,
        row_key: &[u8],
    ) -> Result<Option<Vec<u8>>, EngineError> {
        self.key(Key::Row { collection: id.0, row_key });
        let read_stored = || self.below.get(space(KeySpace::Rows), &self.key);
        let current_row = match self.rows.last(&self.batch, &self.key) {
            Some(BatchOperation::Put { value, .. }) => Some(value.to_vec()),
            Some(_) => None,
            None if self.requires_self_contained_entries => read_stored()?,
            // No row is evicted before self-contained entries are required.
            None => allow_remote_reads(read_stored)?,
        };
        match current_row {
            Some(bytes) if Row::decode(&bytes).is_none() => Err(EngineError::Corruption(format!(
                "corrupt row in collection {id}: key {row_key:02x?}"
            ))),
            current_row => Ok(current_row),
        }
    }
}

/// Reads the stored rows that applying `effect` reads, for prefetching. Ignores the results.
pub(in crate::machine) fn read_rows(view: &ReadView, effect: &Effect) {
    let Some(collection) = effect.collection().and_then(|id| view.catalog().collection(id)) else {
        return;
    };
    let read = |row_key: &[u8]| drop(view.get_row(collection.id, row_key, &mut |_| ()));
    match effect {
        Effect::UpdateRow { row_key, row: UpdatedRow::Patched { .. }, .. }
        | Effect::ReplaceRow { row_key, before: None, .. }
        | Effect::DeleteRow { row_key, before: None, .. } => read(row_key),
        Effect::UpdateRow { row_key, .. }
        | Effect::ReplaceRow { row_key, .. }
        | Effect::DeleteRow { row_key, .. }
            if collection.has_secondary_entries() =>
        {
            read(row_key);
        }
        _ => {}
    }
}

/// Decodes the stored row that is being updated or deleted. A missing row is a corruption error.
fn required_row<'b>(
    collection: &Collection,
    row_key: &[u8],
    stored: Option<&'b [u8]>,
) -> Result<Row<'b>, EngineError> {
    stored.and_then(Row::decode).ok_or_else(|| row_mismatch(collection, row_key, "is missing"))
}

fn row_mismatch(collection: &Collection, row_key: &[u8], why: &str) -> EngineError {
    mismatch(format!(
        "row {} of {} {why}",
        quire_records::abbreviated(row_key),
        collection.namespace
    ))
}
