//! Reads by `_id`, in either row layout.
//!
//! `id_key` parameters are keys of the `_id` index: see [`Collection::id_key`].

use super::{ReadView, VisitRow, VisitSkipped, corrupt_entry};
use crate::engine_keys::space;
use crate::{Collection, Index, IndexEntry, Layout};
use quire_engine::{Direction, EngineError};
use quire_keys::{Key, KeySpace, Range};
use quire_records::{Row, abbreviated};
use std::ops::ControlFlow;

/// The key of a row that is not stored by `_id`: its insertion timestamp, big-endian. A record id
/// is never reused, even if the same `_id` is inserted again.
pub type RecordId = [u8; 8];

impl ReadView {
    /// Looks up a key in a [`Collection::stored_id_index`].
    pub fn record_id(&self, index: &Index, id_key: &[u8]) -> Result<Option<RecordId>, EngineError> {
        let key = Key::Index { index: index.id.0, entry: id_key }.encode();
        let mut found = Ok(None);
        self.reader.get_with(space(KeySpace::Index), &key, &mut |value| {
            found = record_id_in(index, id_key, value).map(Some);
        })?;
        found
    }

    /// Like [`ReadView::record_id`], for several keys in one batch.
    pub fn record_ids(
        &self,
        index: &Index,
        id_keys: &[&[u8]],
    ) -> Result<Vec<Option<RecordId>>, EngineError> {
        let encode = |entry: &&[u8]| Key::Index { index: index.id.0, entry }.encode();
        let keys: Vec<Vec<u8>> = id_keys.iter().map(encode).collect();
        let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
        let mut found = Vec::with_capacity(keys.len());
        self.reader.get_many(space(KeySpace::Index), &keys, &mut |n, value| {
            let entry = id_keys.get(n).zip(value);
            found.push(entry.map(|(id_key, value)| record_id_in(index, id_key, value)).transpose());
        })?;
        found.into_iter().collect()
    }

    /// Visits the document with the given `_id` and returns whether it exists. Finds nothing in a
    /// collection without an `_id` index.
    pub fn get_by_id(
        &self,
        collection: &Collection,
        id_key: &[u8],
        visit: &mut dyn FnMut(Row<'_>),
    ) -> Result<bool, EngineError> {
        if collection.layout == Layout::ById {
            return self.get_row(collection.id, id_key, visit);
        }
        let Some(index) = collection.stored_id_index() else { return Ok(false) };
        let mut missing = None;
        // In a live view, the row can be deleted between the two lookups, and the same log entry
        // can insert its `_id` again.
        while let Some(record_id) = self.record_id(index, id_key)? {
            if self.get_row(collection.id, &record_id, visit)? {
                return Ok(true);
            }
            if missing.replace(record_id) == Some(record_id) {
                return Err(missing_row(collection, id_key));
            }
        }
        Ok(false)
    }

    /// Scans the documents in a range of `_id` keys, in ascending order, until the visitor breaks.
    /// The view must be a snapshot. Finds nothing in a collection without an `_id` index.
    pub fn scan_by_id(
        &self,
        collection: &Collection,
        range: &Range,
        visit: &mut VisitRow<'_>,
    ) -> Result<(), EngineError> {
        self.scan_by_id_yielding(collection, range, visit, &mut |_| ControlFlow::Continue(()))
    }

    /// Like [`ReadView::scan_by_id`], but calls `pass` while skipping tombstones.
    pub(crate) fn scan_by_id_yielding(
        &self,
        collection: &Collection,
        range: &Range,
        visit: &mut VisitRow<'_>,
        pass: &mut VisitSkipped<'_>,
    ) -> Result<(), EngineError> {
        if collection.layout == Layout::ById {
            return self.scan_rows_yielding(collection.id, range, Direction::Forward, visit, pass);
        }
        let Some(index) = collection.stored_id_index() else { return Ok(()) };
        let mut outcome = Ok(());
        let mut fetch = |entry: IndexEntry<'_>| {
            let mut flow = ControlFlow::Break(());
            let mut show = |row: Row<'_>| flow = visit(entry.row_key, row);
            outcome = match self.get_row(collection.id, entry.row_key, &mut show) {
                Ok(false) => Err(missing_row(collection, entry.key)),
                found => found.map(drop),
            };
            flow
        };
        self.scan_index_yielding(
            index,
            std::slice::from_ref(range),
            Direction::Forward,
            &mut fetch,
            pass,
        )?;
        outcome
    }
}

fn record_id_in(index: &Index, id_key: &[u8], value: &[u8]) -> Result<RecordId, EngineError> {
    let entry = index.decode_entry(id_key, value);
    let record_id = entry.and_then(|entry| entry.row_key.try_into().ok());
    record_id.ok_or_else(|| corrupt_entry(index, id_key))
}

fn missing_row(collection: &Collection, id_key: &[u8]) -> EngineError {
    EngineError::Corruption(format!(
        "the _id index of {} refers to a missing document: key {}",
        collection.namespace,
        abbreviated(id_key)
    ))
}
