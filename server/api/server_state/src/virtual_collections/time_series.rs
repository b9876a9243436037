//! The `system.buckets.*` virtual collections, which present each measurement of a time series
//! collection as a bucket of its own.

use super::VirtualCollection;
use crate::context::Context;
use quire_bson::DocBuf;
use quire_documents::{
    Collection, CollectionId, Direction, Namespace, Range, ReadView, TimeSeries,
};
use quire_errors::Result;
use quire_execution::{DocumentGenerator, local_failure};
use quire_query::interruption::yield_point;
use quire_request::namespaces::namespace;
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use quire_time_series::system_buckets::SingleBucket;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// Maximum number of measurements read per batch.
const ROWS_MAX: usize = 1024;
const ROWS_BYTES_MAX: usize = 1 << 20;

pub(super) fn open(context: &Context<'_>, requested: &Namespace) -> Option<VirtualCollection> {
    let name = requested.collection().strip_prefix(SYSTEM_BUCKETS)?;
    let catalog = context.catalog().ok()?;
    let collection = catalog.find_by_name(requested.database(), name)?;
    collection.time_series()?;
    let (id, options) = (collection.id, DocBuf::clone(&collection.options));
    Some(VirtualCollection::from_makers(move || BucketGenerator {
        collection: id,
        options: options.clone(),
        after: None,
        ended: false,
    }))
}

/// Returns the time series collection behind a `system.buckets.*` namespace, if any.
pub fn series_of(context: &Context<'_>, requested: &Namespace) -> Result<Option<Arc<Collection>>> {
    let Some(name) = requested.collection().strip_prefix(SYSTEM_BUCKETS) else { return Ok(None) };
    let named = namespace(requested.database(), name)?;
    let found = context.catalog()?.find(&named).cloned();
    Ok(found.filter(|found| found.time_series().is_some()))
}

/// Scans a time series and produces one bucket per measurement.
struct BucketGenerator {
    collection: CollectionId,
    options: DocBuf,
    after: Option<Vec<u8>>,
    ended: bool,
}

impl DocumentGenerator for BucketGenerator {
    fn next_batch(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        let Some(series) = TimeSeries::of(self.options.as_raw()).filter(|_| !self.ended) else {
            return Ok(Vec::new());
        };
        let lower = self.after.take().map_or(Bound::Unbounded, Bound::Excluded);
        let range = Range { lower, ..Range::ALL };
        let (mut buckets, mut bytes, mut last) = (Vec::new(), 0_usize, None);
        view.scan_rows(self.collection, &range, Direction::Forward, &mut |row_key, row| {
            bytes += row.doc.as_bytes().len();
            buckets.push(
                SingleBucket::new(series, row_key, row.doc)
                    .map(|bucket| bucket.document(yield_point)),
            );
            if buckets.len() < ROWS_MAX && bytes < ROWS_BYTES_MAX {
                return ControlFlow::Continue(());
            }
            last = Some(row_key.to_vec());
            ControlFlow::Break(())
        })
        .map_err(local_failure)?;
        self.ended = last.is_none();
        self.after = last;
        buckets.into_iter().collect()
    }
}
