//! TTL indexes: deletes expired documents.
//!
//! Scans each TTL index for expired dates, then rechecks each row, because a pending write may have
//! changed its date. An array expires at its earliest date. Clustered collections expire by `_id`,
//! and time series by the time in their row keys.

mod clustered;
mod time_series;

use crate::collection_job::BackgroundDeletes;
use crate::concurrency::ENTRY_BYTES_TARGET;
use crate::wait::yield_now;
use crate::{BatchRejection, CurrentRow, RowChange, Sequencer, Watch, local_failure, rules_of};
use quire_bson::RawValue;
use quire_documents::{
    Collection, CollectionId, Direction, FieldOrder, Index, IndexId, IndexState, IndexStorage,
    Range, encode_field, keys_of,
};
use quire_errors::Result;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// Maximum number of documents deleted per batch. Large documents end a batch earlier.
const CHUNK: usize = 200;

/// Returns whether a collection or one of its indexes has an expiry.
pub fn can_expire(collection: &Collection) -> bool {
    clustered::expires_after(collection).is_some()
        || collection.indexes.iter().any(|index| index.spec.expire_after_seconds.is_some())
}

/// Deletes a database's documents that have expired at `now_millis`, and returns their number. If a
/// collection fails, continues with the others and returns the first error.
pub async fn delete_expired(
    sequencer: &Sequencer,
    database: &str,
    now_millis: i64,
    watch: &dyn Watch,
) -> Result<u64> {
    // A long pass must not keep its version of the catalog in memory.
    let expiring = |collection: &Arc<Collection>| can_expire(collection).then_some(collection.id);
    let ids = Vec::from_iter(
        sequencer.documents().catalog().collections_of(database).filter_map(expiring),
    );

    let mut deletes = BackgroundDeletes::new(sequencer, watch);
    for id in ids {
        deletes.run(id, delete_expired_in(sequencer, id, now_millis, watch)).await?;
    }
    deletes.finish()
}

async fn delete_expired_in(
    sequencer: &Sequencer,
    id: CollectionId,
    now_millis: i64,
    watch: &dyn Watch,
) -> Result<u64> {
    let Some(collection) = sequencer.documents().catalog().collection(id).cloned() else {
        return Ok(0);
    };

    let mut deleted = clustered::delete_expired(sequencer, id, now_millis, watch).await?;
    let measurements =
        time_series::delete_expired(sequencer, &collection, now_millis, watch).await?;
    deleted = deleted.saturating_add(measurements);
    for index in collection.indexes.iter().filter(|index| is_expiring(index)) {
        let pass = Pass { sequencer, collection: id, index: index.id, now_millis };
        deleted = deleted.saturating_add(pass.run(watch).await?);
    }
    Ok(deleted)
}

fn is_expiring(index: &Index) -> bool {
    index.state == IndexState::Ready
        && index.storage == IndexStorage::Entries
        && index.spec.expire_after_seconds.is_some()
        && index.spec.fields.len() == 1
}

/// A batch of row keys read from a TTL index, and the last index key read.
struct ExpiredRows {
    row_keys: Vec<Vec<u8>>,
    last: Option<Vec<u8>>,
}

struct Pass<'a> {
    sequencer: &'a Sequencer,
    collection: CollectionId,
    index: IndexId,
    now_millis: i64,
}

impl Pass<'_> {
    async fn run(&self, watch: &dyn Watch) -> Result<u64> {
        let mut deleted = 0u64;
        let mut after: Option<Vec<u8>> = None;
        loop {
            watch.check()?;
            let Some((collection, index)) = self.find() else { return Ok(deleted) };
            let Some(expired) = expired_range(&index, self.now_millis) else { return Ok(deleted) };
            let found = self.read(&index, &expired, after.take())?;
            let Some(last) = found.last else { return Ok(deleted) };
            after = Some(last);
            let row_keys = found.row_keys;
            deleted =
                deleted.saturating_add(self.delete(&collection, &index, &expired, row_keys).await?);
            yield_now().await;
        }
    }

    fn find(&self) -> Option<(Arc<Collection>, Arc<Index>)> {
        let catalog = self.sequencer.documents().catalog();
        let collection = catalog.collection(self.collection)?;
        let index = collection.index(self.index).filter(|index| is_expiring(index))?;
        Some((collection.clone(), index.clone()))
    }

    fn read(&self, index: &Index, expired: &Range, after: Option<Vec<u8>>) -> Result<ExpiredRows> {
        let mut rest = expired.clone();
        if let Some(after) = after {
            rest.lower = Bound::Excluded(after);
        }
        let mut row_keys: Vec<Vec<u8>> = Vec::new();
        let (mut last, mut bytes) = (None, 0_usize);
        let view = self.sequencer.documents().view();
        view.scan_index(index, &rest, Direction::Forward, &mut |entry| {
            if !row_keys.iter().any(|seen| seen == entry.row_key) {
                bytes = bytes.saturating_add(entry.row_key.len());
                row_keys.push(entry.row_key.to_vec());
            }
            last = Some(entry.key.to_vec());
            let full = row_keys.len() >= CHUNK || bytes >= ENTRY_BYTES_TARGET;
            if full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
        .map_err(local_failure)?;
        Ok(ExpiredRows { row_keys, last })
    }

    async fn delete(
        &self,
        collection: &Collection,
        index: &Index,
        expired: &Range,
        row_keys: Vec<Vec<u8>>,
    ) -> Result<u64> {
        let (mut changes, mut bytes, mut deleted) = (Vec::new(), 0_usize, 0_u64);
        for row_key in row_keys {
            if let Some(seen) = self.sequencer.current(collection, &row_key)?
                && self.is_expired(collection, index, expired, &seen)?
            {
                bytes = bytes.saturating_add(seen.doc.as_bytes().len());
                changes.push(RowChange::Delete { row_key, seen });
            }
            if bytes >= ENTRY_BYTES_TARGET {
                let full = std::mem::take(&mut changes);
                deleted = deleted.saturating_add(delete(self.sequencer, collection, full).await?);
                bytes = 0;
            }
        }
        Ok(deleted.saturating_add(delete(self.sequencer, collection, changes).await?))
    }

    fn is_expired(
        &self,
        collection: &Collection,
        index: &Index,
        expired: &Range,
        row: &CurrentRow,
    ) -> Result<bool> {
        let doc = row.doc.as_raw();
        if index.spec.partial_filter.is_some()
            && !rules_of(collection)?.partial_of(doc)?.contains(&index.id)
        {
            return Ok(false);
        }
        let Ok(keys) = keys_of(index, doc) else { return Ok(false) };
        Ok(keys.iter().any(|key| expired.contains(key)))
    }
}

async fn delete(
    sequencer: &Sequencer,
    collection: &Collection,
    changes: Vec<RowChange>,
) -> Result<u64> {
    match sequencer.sequence_all(collection, changes).await {
        Ok(deleted) => Ok(deleted),
        // Skip these documents for now; the next TTL pass will find them again.
        Err(BatchRejection::CatalogChanged | BatchRejection::Locked { .. }) => Ok(0),
        Err(BatchRejection::CatalogBusy { generation }) => {
            sequencer.applied_signal().changed_since(generation).await;
            Ok(0)
        }
        Err(BatchRejection::Error(error)) => Err(error),
    }
}

/// Returns the range of index keys that have expired.
fn expired_range(index: &Index, now_millis: i64) -> Option<Range> {
    let seconds = index.spec.expire_after_seconds?;
    let order = index.spec.fields.first()?.order;
    let threshold = now_millis.saturating_sub(seconds.saturating_mul(1000));
    let key = |millis: i64| {
        let mut key = Vec::new();
        encode_field(&mut key, order, RawValue::DateTime(millis));
        key
    };
    let (first, last) = match order {
        FieldOrder::Ascending | FieldOrder::Hashed => (i64::MIN, threshold),
        FieldOrder::Descending => (threshold, i64::MIN),
        FieldOrder::Terms
        | FieldOrder::Paths
        | FieldOrder::Sphere
        | FieldOrder::Plane
        | FieldOrder::Unknown => return None,
    };
    let upper = Range::of_prefix(&key(last)).upper;
    Some(Range { lower: Bound::Included(key(first)), upper })
}
