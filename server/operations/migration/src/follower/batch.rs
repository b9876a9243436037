//! Combines the writes of several MongoDB transactions into one atomic write in Quire.
//!
//! Only each document's final state is kept, so a document that is updated often is written once.

use crate::changes::{DocumentChange, Write, apply_patch};
use crate::error::diverged;
use crate::local_primary::{LocalPrimary, RowChanges, StoredRow};
use crate::multiset::MultisetDifference;
use crate::time_series;
use quire_bson::{DocBuf, RawDoc, RawValue, shell_value};
use quire_documents::{Collection, CollectionId};
use quire_errors::Result;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

/// The size at which a batch should be committed. A large transaction can exceed it.
const BATCH_BYTES_TARGET: usize = 512 << 10;

/// The estimated size of a row's key and metadata.
const ROW_OVERHEAD_BYTES: usize = 128;

/// The size of the unpacked time series buckets at which a batch should be committed. A small bucket
/// can unpack to megabytes, because each of its measurements repeats the metadata.
const UNPACKED_BYTES_TARGET: usize = 4 << 20;

/// A bucket that a batch changes repeatedly is measured again once it has grown by this much.
const MEASURE_EVERY_BYTES: usize = 1 << 10;

/// A batch of uncommitted writes to Quire, held as each document's state before and after.
#[derive(Default)]
pub(super) struct NetChanges {
    collections: BTreeMap<CollectionId, CollectionBatch>,
    bytes: usize,
}

impl NetChanges {
    pub(super) fn is_empty(&self) -> bool {
        self.collections.is_empty()
    }

    /// Returns the approximate memory that the batch uses.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether the batch is large enough to be committed.
    pub(super) fn is_full(&self) -> bool {
        let unpacked: usize = self.collections.values().map(|batch| batch.unpacked_bytes).sum();
        self.bytes >= BATCH_BYTES_TARGET || unpacked >= UNPACKED_BYTES_TARGET
    }

    /// Returns whether the batch writes to a capped collection.
    pub(super) fn writes_capped(&self) -> bool {
        self.collections.values().any(|batch| batch.collection.capped().is_some())
    }

    /// Returns whether a document exists in Quire, taking the changes in this batch into account.
    pub(super) fn document_exists(
        &self,
        local: &LocalPrimary,
        collection: &Collection,
        id: RawValue<'_>,
    ) -> Result<bool> {
        if let Some(batch) = self.collections.get(&collection.id)
            && let Some(&index) = batch.latest_rows.get(&collection.id_key(id))
        {
            return Ok(batch.rows[index].after.is_some());
        }

        Ok(local.row(collection, id)?.is_some())
    }

    /// Adds the insert of a copied document. The batch must not otherwise change that document.
    pub(super) fn insert_copied(
        &mut self,
        local: &LocalPrimary,
        collection: &Arc<Collection>,
        doc: Arc<DocBuf>,
    ) -> Result<()> {
        let row = NetRow { before: None, after: Some(doc) };
        self.bytes += row.bytes();
        self.collection_batch(local, collection)?.push(row)
    }

    /// Adds a write from MongoDB. Fails if it inserts a document that exists in Quire, or changes
    /// one that does not, because the copy has then diverged.
    pub(super) fn apply(
        &mut self,
        local: &LocalPrimary,
        collection: &Arc<Collection>,
        change: &DocumentChange,
    ) -> Result<()> {
        let added_bytes = self.collection_batch(local, collection)?.apply(local, change)?;
        self.bytes += added_bytes;
        Ok(())
    }

    /// Converts the batch to row changes. A change to a time series bucket also produces the
    /// corresponding changes to its measurements.
    pub(super) fn into_writes(self, local: &LocalPrimary) -> Result<Vec<RowChanges>> {
        let mut writes = Vec::new();
        for batch in self.collections.into_values() {
            if batch.is_time_series() {
                writes.push(batch.measurement_changes(local)?);
            }

            let mut changes = RowChanges::new(batch.mirror);
            for row in batch.rows {
                changes.push(row.before, row.after)?;
            }
            writes.push(changes);
        }
        Ok(writes)
    }

    fn collection_batch(
        &mut self,
        local: &LocalPrimary,
        collection: &Arc<Collection>,
    ) -> Result<&mut CollectionBatch> {
        Ok(match self.collections.entry(collection.id) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(CollectionBatch {
                collection: collection.clone(),
                mirror: time_series::mirror_of(&local.catalog(), collection)?,
                rows: Vec::new(),
                latest_rows: HashMap::new(),
                unpacked_bytes: 0,
            }),
        })
    }
}

/// The part of a batch that writes to one collection.
struct CollectionBatch {
    collection: Arc<Collection>,
    /// The collection that receives MongoDB's documents: the hidden bucket collection for a time
    /// series, and otherwise `collection` itself.
    mirror: Arc<Collection>,
    /// The changed rows, in the order of their first write. A document that is deleted and inserted
    /// again gets a second row, so that it moves to the end of the natural order as in MongoDB.
    rows: Vec<NetRow>,
    /// Maps each encoded `_id` to the index of its latest entry in `rows`.
    latest_rows: HashMap<Vec<u8>, usize>,
    /// The size of the measurements in the old and new versions of `rows`, if they are buckets.
    unpacked_bytes: usize,
}

impl CollectionBatch {
    fn push(&mut self, row: NetRow) -> Result<()> {
        self.unpacked_bytes += self.unpacked_size(row.before.as_ref().map(StoredRow::doc))?;
        self.unpacked_bytes += self.unpacked_size(row.after.as_deref().map(DocBuf::as_raw))?;
        self.rows.push(row);
        Ok(())
    }

    fn unpacked_size(&self, doc: Option<RawDoc<'_>>) -> Result<usize> {
        if !self.is_time_series() {
            return Ok(0);
        }
        let measurements = time_series::unpack(&self.collection, doc)?;
        Ok(measurements.iter().map(|measurement| measurement.as_bytes().len()).sum())
    }

    fn is_time_series(&self) -> bool {
        self.mirror.id != self.collection.id
    }

    /// Adds a write from MongoDB, and returns the number of bytes by which the batch grew.
    fn apply(&mut self, local: &LocalPrimary, change: &DocumentChange) -> Result<usize> {
        let key = self.mirror.id_key(change.id());
        let before = match self.latest_rows.get(&key) {
            Some(&index) if self.rows[index].after.is_some() => {
                return self.apply_again(index, change);
            }
            // An earlier write in this batch deleted the document, so ignore its stored version.
            Some(_) => None,
            None => local.row(&self.mirror, change.id())?,
        };

        let after = before.as_ref().map(|stored| stored.current.doc.clone());
        let mut row = NetRow { before, after };
        let initial_bytes = row.bytes();
        let growth = row.apply(change)?;

        self.latest_rows.insert(key, self.rows.len());
        self.push(row)?;
        Ok(initial_bytes + growth)
    }

    fn apply_again(&mut self, index: usize, change: &DocumentChange) -> Result<usize> {
        let growth = self.rows[index].apply(change)?;
        let row = &self.rows[index];
        let has_crossed_step = row.bytes() % MEASURE_EVERY_BYTES < growth;
        if has_crossed_step {
            self.unpacked_bytes += self.unpacked_size(row.after.as_deref().map(DocBuf::as_raw))?;
        }
        Ok(growth)
    }

    /// Translates the changes to time series buckets into inserts and deletes of measurements.
    ///
    /// Measurements to delete are looked up in a snapshot, so the batches that inserted them must
    /// already be applied.
    fn measurement_changes(&self, local: &LocalPrimary) -> Result<RowChanges> {
        let series = &self.collection;
        debug_assert!(series.time_series().is_some());

        let view = local.view();
        let mut changes = RowChanges::new(series.clone());
        let mut claimed_keys = HashSet::new();

        for bucket in &self.rows {
            let before = time_series::unpack(series, bucket.before.as_ref().map(StoredRow::doc))?;
            let after = time_series::unpack(series, bucket.after.as_deref().map(DocBuf::as_raw))?;
            let MultisetDifference { removed, added } = MultisetDifference::between(before, after);

            let removed_rows = time_series::claim_rows(&view, series, &removed, &mut claimed_keys)?;
            if removed_rows.len() != removed.len() {
                return Err(diverged(&series.namespace, "a measurement is missing"));
            }

            for row in removed_rows {
                changes.push(Some(row), None)?;
            }
            for measurement in added {
                changes.push(None, Some(Arc::new(measurement)))?;
            }
        }
        Ok(changes)
    }
}

/// A document's state before and after a batch. `None` means that the document does not exist.
struct NetRow {
    before: Option<StoredRow>,
    after: Option<Arc<DocBuf>>,
}

impl NetRow {
    fn bytes(&self) -> usize {
        ROW_OVERHEAD_BYTES + self.after.as_ref().map_or(0, |doc| doc.as_bytes().len())
    }

    /// Applies a write to the document, and returns the number of bytes by which it grew.
    fn apply(&mut self, change: &DocumentChange) -> Result<usize> {
        let old_bytes = self.bytes();

        self.after = match (&change.write, &self.after) {
            (Write::Insert(doc), None) | (Write::Replace(doc), Some(_)) => Some(doc.clone()),
            (Write::Patch(update), Some(doc)) => {
                Some(Arc::new(apply_patch(doc.as_raw(), update.as_raw())?))
            }
            (Write::Delete, Some(_)) => None,
            (_, current) => {
                let id = shell_value(change.id());
                let problem = if current.is_some() { "already exists" } else { "is missing" };
                let evidence = format!("the document with _id {id:.200} {problem}");
                return Err(diverged(&change.namespace, &evidence));
            }
        };

        Ok(self.bytes().saturating_sub(old_bytes))
    }
}
