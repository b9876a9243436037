//! Converts between MongoDB's time series buckets and Quire's measurements.
//!
//! MongoDB logs patches of compressed buckets. Until the cut-over, Quire therefore keeps each time
//! series' buckets in a hidden collection, and writes the measurements that a patch adds or removes.

use crate::error::fatal;
use crate::local_primary::{StoredRow, namespace};
use quire_bson::{DocBuf, RawDoc};
use quire_documents::{Catalog, Collection, Direction, Namespace, Range, ReadView};
use quire_errors::Result;
use quire_execution::writes::unpack_bucket;
use quire_execution::writes::with_sorted_meta;
use quire_execution::{CurrentRow, local_failure};
use quire_groups::shared_settings::{DATABASE, MIGRATION};
use quire_log::Timestamp;
use std::collections::{HashMap, HashSet};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

pub(crate) fn buckets_name(series: &Collection) -> Result<Namespace> {
    namespace(DATABASE, &format!("{MIGRATION}.buckets.{}", series.id.0))
}

pub(crate) fn all_buckets(catalog: &Catalog) -> Vec<&Arc<Collection>> {
    let prefix = format!("{MIGRATION}.buckets.");
    catalog
        .collections_of(DATABASE)
        .filter(|it| it.namespace.collection().starts_with(&prefix))
        .collect()
}

/// Returns the collection whose documents equal the source's: the buckets of a time series, or else
/// the collection itself.
pub(crate) fn mirror_of(
    catalog: &Catalog,
    collection: &Arc<Collection>,
) -> Result<Arc<Collection>> {
    if collection.time_series().is_none() {
        return Ok(collection.clone());
    }
    catalog
        .find(&buckets_name(collection)?)
        .cloned()
        .ok_or_else(|| diverged(&collection.namespace, "its buckets are missing"))
}

pub(crate) fn diverged(namespace: &Namespace, how: &str) -> quire_errors::CommandError {
    fatal(format!("{namespace} differs from the source: {how}; resume with --recopy {namespace}"))
}

/// Returns a bucket's measurements as Quire stores them.
pub(crate) fn unpack(series: &Collection, bucket: Option<RawDoc<'_>>) -> Result<Vec<DocBuf>> {
    let Some((bucket, fields)) = bucket.zip(series.time_series()) else { return Ok(Vec::new()) };
    let sorted = |it: DocBuf| with_sorted_meta(series, it.as_raw()).unwrap_or(it);
    Ok(unpack_bucket(bucket, fields)?.into_iter().map(sorted).collect())
}

/// A multiset of byte strings.
#[derive(Default)]
pub(crate) struct Multiset(HashMap<Vec<u8>, usize>);

impl Multiset {
    pub(crate) fn of(documents: &[DocBuf]) -> Multiset {
        let mut set = Multiset::default();
        documents.iter().for_each(|doc| set.add(doc.as_bytes().to_vec()));
        set
    }

    pub(crate) fn add(&mut self, bytes: Vec<u8>) {
        *self.0.entry(bytes).or_default() += 1;
    }

    /// Removes one occurrence, and returns whether there was one.
    pub(crate) fn take(&mut self, bytes: &[u8]) -> bool {
        self.0.get_mut(bytes).filter(|count| **count > 0).map(|count| *count -= 1).is_some()
    }
}

/// Finds the rows of measurements from one bucket, apart from those with a key in `claimed`, to
/// which it adds them. Measurements with equal content are interchangeable.
pub(crate) fn find_rows(
    view: &ReadView,
    series: &Collection,
    measurements: &[DocBuf],
    claimed: &mut HashSet<Vec<u8>>,
) -> Result<Vec<StoredRow>> {
    let keys =
        |time| measurements.iter().map(move |it| series.row_key(it.as_raw(), Timestamp(time)));
    let Some((first, last)) = keys(0).min().zip(keys(u64::MAX).max()) else {
        return Ok(Vec::new());
    };
    let range = Range { lower: Bound::Included(first), upper: Bound::Included(last) };
    let (mut wanted, mut rows) = (Multiset::of(measurements), Vec::new());
    view.scan_rows(series.id, &range, Direction::Forward, &mut |key, row| {
        if !claimed.contains(key) && wanted.take(row.doc.as_bytes()) {
            claimed.insert(key.to_vec());
            let row = CurrentRow::found(row.revision, row.inserted_at, Arc::new(row.doc.into()));
            rows.push((key.to_vec(), row));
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
