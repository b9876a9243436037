//! Converts MongoDB's time series buckets to the individual measurements that Quire stores.
//!
//! MongoDB's oplog describes a time series write as a patch to a compressed bucket, which cannot be
//! interpreted without that bucket. Until the cut-over, Quire therefore keeps a copy of the buckets
//! in a hidden collection. It patches the copy, compares the bucket's measurements before and
//! after, and writes the difference to the time series.
//!
//! **Invariant:** a time series contains exactly the measurements of its copied buckets, because
//! both collections are modified in one atomic write.

use crate::error::diverged;
use crate::local_primary::{StoredRow, namespace};
use crate::multiset::Multiset;
use quire_bson::{DocBuf, RawDoc};
use quire_documents::{Catalog, Collection, Direction, Namespace, Range, ReadView};
use quire_errors::Result;
use quire_execution::writes::{unpack_bucket, with_sorted_meta};
use quire_execution::{CurrentRow, local_failure};
use quire_groups::shared_settings::{DATABASE, MIGRATION};
use quire_log::Timestamp;
use std::collections::HashSet;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// Returns the name of the hidden collection in which Quire keeps a time series' MongoDB buckets.
pub(crate) fn buckets_namespace(series: &Collection) -> Result<Namespace> {
    namespace(DATABASE, &format!("{MIGRATION}.buckets.{}", series.id.0))
}

/// Returns all hidden collections that hold copies of MongoDB's time series buckets.
pub(crate) fn all_bucket_collections(catalog: &Catalog) -> Vec<&Arc<Collection>> {
    let prefix = format!("{MIGRATION}.buckets.");
    catalog
        .collections_of(DATABASE)
        .filter(|collection| collection.namespace.collection().starts_with(&prefix))
        .collect()
}

/// Returns the collection in Quire that holds byte-for-byte copies of MongoDB's documents. That is
/// the hidden bucket collection for a time series, and otherwise `collection` itself.
pub(crate) fn mirror_of(
    catalog: &Catalog,
    collection: &Arc<Collection>,
) -> Result<Arc<Collection>> {
    if collection.time_series().is_none() {
        return Ok(collection.clone());
    }

    let buckets = catalog.find(&buckets_namespace(collection)?);
    buckets.cloned().ok_or_else(|| diverged(&collection.namespace, "its buckets are missing"))
}

/// Returns a bucket's measurements in the form that Quire stores. A missing bucket has none.
pub(crate) fn unpack(series: &Collection, bucket: Option<RawDoc<'_>>) -> Result<Vec<DocBuf>> {
    let Some(bucket) = bucket else { return Ok(Vec::new()) };
    let Some(fields) = series.time_series() else { return Ok(Vec::new()) };

    let measurements = unpack_bucket(bucket, fields)?
        .into_iter()
        .map(|measurement| with_sorted_meta(series, measurement.as_raw()).unwrap_or(measurement));
    Ok(measurements.collect())
}

/// Finds a stored row with the same content for each measurement, omitting those that have none.
///
/// Measurements can be identical, so `claimed_keys` prevents a row from being matched twice across
/// calls: rows in the set are skipped, and the returned rows are added to it. The measurements
/// should come from one bucket, which keeps the scan short.
pub(crate) fn claim_rows(
    view: &ReadView,
    series: &Collection,
    measurements: &[DocBuf],
    claimed_keys: &mut HashSet<Vec<u8>>,
) -> Result<Vec<StoredRow>> {
    let Some(range) = row_key_range(series, measurements) else { return Ok(Vec::new()) };
    let mut wanted = Multiset::new(measurements);
    let mut rows = Vec::new();

    view.scan_rows(series.id, &range, Direction::Forward, &mut |key, row| {
        if claimed_keys.contains(key) {
            return ControlFlow::Continue(());
        }

        let was_wanted = wanted.remove(row.doc);
        if was_wanted {
            claimed_keys.insert(key.to_vec());
            let current =
                CurrentRow::found(row.revision, row.inserted_at, Arc::new(row.doc.into()));
            rows.push(StoredRow { key: key.to_vec(), current });
        }

        if rows.len() < measurements.len() {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })
    .map_err(local_failure)?;

    Ok(rows)
}

/// Returns the range of storage keys in which the measurements must lie. A key includes the row's
/// insertion timestamp, which is unknown here, so the range allows for any timestamp.
fn row_key_range(series: &Collection, measurements: &[DocBuf]) -> Option<Range> {
    let keys = |inserted_at| {
        measurements.iter().map(move |doc| series.row_key(doc.as_raw(), Timestamp(inserted_at)))
    };

    let lower = Bound::Included(keys(0).min()?);
    let upper = Bound::Included(keys(u64::MAX).max()?);
    Some(Range { lower, upper })
}
