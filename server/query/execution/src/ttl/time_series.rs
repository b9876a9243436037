//! TTL expiry for time series collections, which scans the oldest measurements of each series.

use super::{CHUNK, delete};
use crate::concurrency::ENTRY_BYTES_TARGET;
use crate::scan::SeriesScan;
use crate::wait::yield_now;
use crate::{Hit, RowChange, Scan, ScanAccess, Sequencer, TimeSlice, Watch};
use quire_documents::{Collection, Direction, MeasurementKey};
use quire_errors::Result;
use quire_query::filter::Filter;
use quire_query::pipeline::{Flow, Stopped};
use std::sync::Arc;

/// Deletes the measurements expired at `now_millis`. Does nothing for other collections.
pub(super) async fn delete_expired(
    sequencer: &Sequencer,
    collection: &Collection,
    now_millis: i64,
    watch: &dyn Watch,
) -> Result<u64> {
    let seconds = collection.indexes.first().and_then(|index| index.spec.expire_after_seconds);
    let Some((series, seconds)) = collection.time_series().zip(seconds) else { return Ok(0) };
    let threshold = now_millis.saturating_sub(seconds.saturating_mul(1000));
    let access = ScanAccess::Series(Arc::new(SeriesScan {
        time_field: series.time_field.to_owned(),
        meta_field: None,
        times: i64::MIN..=threshold,
        direction: Direction::Forward,
        needed: None,
        reduction: None,
    }));
    let mut scan = Scan::new(collection, access, Arc::new(Filter::everything()), &Arc::default());
    let mut deleted = 0_u64;
    loop {
        let view = sequencer.documents().view();
        // After a catalog change, the next pass continues with the new options.
        let current = view.catalog().collection(collection.id);
        if current.is_none_or(|current| current.version != collection.version) {
            return Ok(deleted);
        }
        let (mut row_keys, mut bytes) = (Vec::new(), 0_usize);
        let mut keep = |hit: Hit<'_>| {
            if MeasurementKey::decode(hit.row_key).is_some_and(|key| key.time <= threshold) {
                bytes = bytes.saturating_add(hit.row.doc.as_bytes().len());
                row_keys.push(hit.row_key.to_vec());
            }
            let is_full = row_keys.len() >= CHUNK || bytes >= ENTRY_BYTES_TARGET;
            Ok(if is_full { Flow::Full } else { Flow::More })
        };
        let stopped = scan.run(&view, watch, &mut TimeSlice::begin(), u64::MAX, &mut keep)?;
        drop(view);
        let mut changes = Vec::new();
        for row_key in row_keys {
            let seen = sequencer.current(collection, &row_key)?;
            changes.extend(seen.map(|seen| RowChange::Delete { row_key, seen }));
        }
        if !changes.is_empty() {
            deleted = deleted.saturating_add(delete(sequencer, collection, changes).await?);
        }
        if stopped == Stopped::End {
            return Ok(deleted);
        }
        yield_now().await;
    }
}
