//! TTL expiry for clustered collections, whose documents expire by the date in `_id`.

use super::{CHUNK, delete};
use crate::concurrency::ENTRY_BYTES_TARGET;
use crate::wait::yield_now;
use crate::{RowChange, Sequencer, Watch, local_failure};
use quire_bson::{Number, RawValue};
use quire_documents::{Collection, CollectionId, Direction, Layout, Range, id_row_key};
use quire_errors::Result;
use std::ops::{Bound, ControlFlow};

/// Deletes the documents expired at `now_millis`. Does nothing unless the collection is clustered.
pub(super) async fn delete_expired(
    sequencer: &Sequencer,
    id: CollectionId,
    now_millis: i64,
    watch: &dyn Watch,
) -> Result<u64> {
    let mut deleted = 0u64;
    loop {
        watch.check()?;
        let catalog = sequencer.documents().catalog();
        let Some(collection) = catalog.collection(id) else { return Ok(deleted) };
        let Some(seconds) = expires_after(collection) else { return Ok(deleted) };
        let threshold = now_millis.saturating_sub(seconds.saturating_mul(1000));
        let (mut changes, mut bytes) = (Vec::new(), 0_usize);
        for row_key in expired(sequencer, id, threshold)? {
            if let Some(seen) = sequencer.current(collection, &row_key)? {
                bytes = bytes.saturating_add(seen.doc.as_bytes().len());
                changes.push(RowChange::Delete { row_key, seen });
            }
            if bytes >= ENTRY_BYTES_TARGET {
                break;
            }
        }
        match delete(sequencer, collection, changes).await? {
            0 => return Ok(deleted),
            some => deleted = deleted.saturating_add(some),
        }
        yield_now().await;
    }
}

pub(super) fn expires_after(collection: &Collection) -> Option<i64> {
    collection.option("clusteredIndex").filter(|_| collection.layout == Layout::ById)?;
    let seconds = collection.option("expireAfterSeconds").and_then(Number::from_raw)?;
    seconds.to_exact_i64()
}

/// Returns the keys of the first batch of rows whose `_id` is an expired date.
fn expired(sequencer: &Sequencer, id: CollectionId, threshold: i64) -> Result<Vec<Vec<u8>>> {
    let key = |millis| id_row_key(RawValue::DateTime(millis));
    let range = Range {
        lower: Bound::Included(key(i64::MIN)),
        upper: Range::of_prefix(&key(threshold)).upper,
    };
    let mut found = Vec::new();
    let view = sequencer.documents().view();
    view.scan_rows(id, &range, Direction::Forward, &mut |row_key, _| {
        found.push(row_key.to_vec());
        if found.len() < CHUNK { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })
    .map_err(local_failure)?;
    Ok(found)
}
