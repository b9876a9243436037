//! Collects the net changes of several source transactions for one log entry.

use crate::changes::{DocumentChange, Write, patch};
use crate::local_primary::{LocalPrimary, StoredRow, Writes, row_change};
use crate::time_series::{self, Multiset, diverged};
use quire_bson::{DocBuf, RawValue, shell_value};
use quire_documents::{Collection, CollectionId};
use quire_errors::Result;
use quire_execution::RowChange;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

const BYTES_TARGET: usize = 512 << 10;

/// The estimated cost of a row apart from its document, in bytes.
const ROW_BYTES: usize = 128;

/// A bucket can unpack to a thousand measurements, however small it is.
const BUCKET_BYTES: usize = 16 << 10;

#[derive(Default)]
pub(super) struct NetChanges {
    collections: BTreeMap<CollectionId, CollectionBatch>,
    pub(super) bytes: usize,
}

struct CollectionBatch {
    collection: Arc<Collection>,
    /// See [`time_series::mirror_of`].
    mirror: Arc<Collection>,
    /// The old and new state of each row. A reinserted `_id` is a new row, which preserves the
    /// natural order.
    rows: Vec<(Option<StoredRow>, Option<Arc<DocBuf>>)>,
    /// The last position in `rows` of each `_id` key.
    positions: HashMap<Vec<u8>, usize>,
}

impl NetChanges {
    pub(super) fn is_empty(&self) -> bool {
        self.collections.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        let series = self.collections.values().filter(|it| it.mirror.id != it.collection.id);
        self.bytes + series.map(|it| it.rows.len() * BUCKET_BYTES).sum::<usize>() >= BYTES_TARGET
    }

    pub(super) fn writes_capped(&self) -> bool {
        self.collections.values().any(|it| it.collection.capped().is_some())
    }

    fn of(
        &mut self,
        local: &LocalPrimary,
        collection: &Arc<Collection>,
    ) -> Result<&mut CollectionBatch> {
        use std::collections::btree_map::Entry;
        Ok(match self.collections.entry(collection.id) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(CollectionBatch {
                collection: collection.clone(),
                mirror: time_series::mirror_of(&local.catalog(), collection)?,
                rows: Vec::new(),
                positions: HashMap::new(),
            }),
        })
    }

    pub(super) fn contains(
        &self,
        local: &LocalPrimary,
        collection: &Collection,
        id: RawValue<'_>,
    ) -> Result<bool> {
        let batch = self.collections.get(&collection.id);
        match batch.and_then(|it| it.rows.get(*it.positions.get(&collection.id_key(id))?)) {
            Some((_, doc)) => Ok(doc.is_some()),
            None => Ok(local.row(collection, id)?.is_some()),
        }
    }

    /// Adds a document that the batch does not otherwise change.
    pub(super) fn insert(
        &mut self,
        local: &LocalPrimary,
        collection: &Arc<Collection>,
        doc: Arc<DocBuf>,
    ) -> Result<()> {
        self.bytes += ROW_BYTES + doc.as_bytes().len();
        self.of(local, collection)?.rows.push((None, Some(doc)));
        Ok(())
    }

    pub(super) fn apply(
        &mut self,
        local: &LocalPrimary,
        collection: &Arc<Collection>,
        change: &DocumentChange,
    ) -> Result<()> {
        let batch = self.of(local, collection)?;
        let key = batch.mirror.id_key(change.id());
        let size = |doc: &Option<Arc<DocBuf>>| {
            ROW_BYTES + doc.as_ref().map_or(0, |it| it.as_bytes().len())
        };
        let mut added = 0;
        let position = match batch.positions.get(&key) {
            Some(&position) if batch.rows[position].1.is_some() => position,
            known => {
                let stored =
                    if known.is_some() { None } else { local.row(&batch.mirror, change.id())? };
                let doc = stored.as_ref().map(|(_, row)| row.doc.clone());
                added = size(&doc);
                batch.positions.insert(key, batch.rows.len());
                batch.rows.push((stored, doc));
                batch.rows.len() - 1
            }
        };
        let current = &mut batch.rows[position].1;
        let old_size = size(current);
        *current = match (&change.write, &*current) {
            (Write::Insert(doc), None) | (Write::Replace(doc), Some(_)) => Some(doc.clone()),
            (Write::Patch(update), Some(doc)) => {
                Some(Arc::new(patch(doc.as_raw(), update.as_raw())?))
            }
            (Write::Delete, Some(_)) => None,
            (_, found) => {
                let problem = if found.is_some() { "already exists" } else { "is missing" };
                let how =
                    format!("the document with _id {:.200} {problem}", shell_value(change.id()));
                return Err(diverged(&collection.namespace, &how));
            }
        };
        self.bytes += added + size(current).saturating_sub(old_size);
        Ok(())
    }

    pub(super) fn into_writes(self, local: &LocalPrimary) -> Result<Writes> {
        let mut writes = Writes::new();
        for batch in self.collections.into_values() {
            if batch.mirror.id != batch.collection.id {
                writes.push((batch.collection.clone(), batch.measurement_changes(local)?));
            }
            let mut changes = Vec::with_capacity(batch.rows.len());
            for (before, after) in batch.rows {
                changes.extend(row_change(&batch.mirror, before, after)?);
            }
            writes.push((batch.mirror, changes));
        }
        Ok(writes)
    }
}

impl CollectionBatch {
    /// Measurements that are removed must have been applied, not only proposed.
    fn measurement_changes(&self, local: &LocalPrimary) -> Result<Vec<RowChange>> {
        let (series, view) = (&self.collection, local.sequencer().documents().view());
        let (mut changes, mut claimed) = (Vec::new(), HashSet::new());
        for (before, after) in &self.rows {
            let mut removed =
                time_series::unpack(series, before.as_ref().map(|(_, row)| row.doc.as_raw()))?;
            let mut added = time_series::unpack(series, after.as_ref().map(|doc| doc.as_raw()))?;
            let mut unmatched = Multiset::of(&removed);
            added.retain(|it| !unmatched.take(it.as_bytes()));
            removed.retain(|it| unmatched.take(it.as_bytes()));
            let rows = time_series::find_rows(&view, series, &removed, &mut claimed)?;
            if rows.len() != removed.len() {
                return Err(diverged(&series.namespace, "a measurement is missing"));
            }
            changes.extend(
                rows.into_iter().map(|(row_key, seen)| RowChange::Delete { row_key, seen }),
            );
            for measurement in added {
                changes.extend(row_change(series, None, Some(Arc::new(measurement)))?);
            }
        }
        Ok(changes)
    }
}
