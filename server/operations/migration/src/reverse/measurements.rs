//! Writes a batch's changes to a time series in MongoDB.
//!
//! Measurements have no unique key, so they are matched by content, and an update is a delete and
//! an insert. MongoDB before 7.0 cannot delete a single measurement, so its whole bucket is
//! replaced.
//!
//! MongoDB cannot write time series in a transaction. After a crash, part of a batch may therefore
//! already be in MongoDB, and each step takes care not to duplicate it.

use super::ReverseReplicator;
use super::batch::LoggedWrite;
use super::writer::{TargetCollection, id_filters};
use crate::document::{apply_diff, id_document_of};
use crate::error::fatal;
use crate::multiset::{Multiset, MultisetDifference};
use quire_bson::{DateTime, DocBuf, DocBuilder, RawDoc, RawValue, doc};
use quire_documents::{Namespace, TimeSeries};
use quire_errors::Result;
use quire_execution::writes::unpack_bucket;
use quire_query::interruption::yield_point;
use quire_time_series::system_buckets::{SYSTEM_BUCKETS, SingleBucket};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// The measurements that a batch adds to one time series and removes from it.
pub(super) struct MeasurementWrites {
    time_field: String,
    meta_field: Option<String>,
    added: Vec<DocBuf>,
    removed: Vec<DocBuf>,
}

impl MeasurementWrites {
    pub(super) fn new(time_field: String, meta_field: Option<String>) -> MeasurementWrites {
        MeasurementWrites { time_field, meta_field, added: Vec::new(), removed: Vec::new() }
    }

    /// Adds a write. An update or delete needs `pre_image`, the measurement before the write.
    pub(super) fn add(
        &mut self,
        pre_image: Option<RawDoc<'_>>,
        write: LoggedWrite<'_>,
    ) -> Result<()> {
        let before =
            || pre_image.ok_or_else(|| fatal("a log entry lacks the previous measurement"));
        if !write.is_insert() {
            self.removed.push(before()?.into());
        }

        match write {
            LoggedWrite::Insert(doc) | LoggedWrite::Replace(doc) => self.added.push(doc.into()),
            LoggedWrite::Patch { diff, .. } => self.added.push(apply_diff(before()?, diff)?),
            LoggedWrite::Delete { .. } => {}
        }
        Ok(())
    }
}

impl ReverseReplicator<'_> {
    /// Deletes a batch's removed measurements from a time series in MongoDB, and inserts its new
    /// ones.
    pub(super) async fn write_measurements(
        &self,
        namespace: &Namespace,
        writes: MeasurementWrites,
    ) -> Result<()> {
        let MeasurementWrites { time_field, meta_field, added, removed } = writes;
        let series = TimeSeries { time_field: &time_field, meta_field: meta_field.as_deref() };
        let net = MultisetDifference::between(removed.clone(), added);

        if !self.may_be_partly_written() {
            self.delete_measurements(namespace, series, &net.removed).await?;
            return self.writer.insert(namespace.into(), &net.added, None).await;
        }

        // A measurement that a batch inserts and deletes normally cancels out. But an interrupted
        // job may have sent only the insert to MongoDB, so delete such measurements too.
        let to_delete = Multiset::new(&net.added).remove_all(removed).unmatched;
        self.delete_measurements(namespace, series, &to_delete).await?;

        let to_insert = self.missing_measurements(namespace, series, net.added).await?;
        self.writer.insert(namespace.into(), &to_insert, None).await
    }

    /// Returns whether an interrupted job may already have sent part of the current batch to
    /// MongoDB.
    fn may_be_partly_written(&self) -> bool {
        self.stored_position.index < self.index_at_start
    }

    /// Returns those of `measurements` that the time series in MongoDB does not contain yet.
    async fn missing_measurements(
        &self,
        namespace: &Namespace,
        series: TimeSeries<'_>,
        measurements: Vec<DocBuf>,
    ) -> Result<Vec<DocBuf>> {
        let Some(span) = TimeSpan::of(&measurements, series) else { return Ok(measurements) };

        let mut found = Vec::new();
        for by_id in id_filters(&measurements) {
            let by_time = doc! { series.time_field: { "$gte": span.first, "$lte": span.last } };
            let filter = doc! { "$and": [by_time, by_id.as_raw().to_document()] };
            let find = doc! { "find": namespace.collection(), "filter": filter };
            found.extend(self.target.fetch_all(namespace.database(), find).await?);
        }

        let mut present = MeasurementSet::new(&found);
        let mut missing = Vec::new();
        for measurement in measurements {
            let was_present = present.remove(&measurement);
            if !was_present {
                missing.push(measurement);
            }
        }
        Ok(missing)
    }

    /// Deletes measurements from MongoDB by replacing the buckets that contain them. The
    /// replacement buckets are inserted before the old ones are deleted, so a crash loses no other
    /// measurement.
    async fn delete_measurements(
        &self,
        namespace: &Namespace,
        series: TimeSeries<'_>,
        measurements: &[DocBuf],
    ) -> Result<()> {
        let Some(span) = TimeSpan::of(measurements, series) else { return Ok(()) };
        let mut to_delete = MeasurementSet::new(measurements);

        // Scan the buckets whose time range overlaps that of the measurements to delete.
        let name = format!("{SYSTEM_BUCKETS}{}", namespace.collection());
        let buckets = TargetCollection { database: namespace.database(), name: &name };
        let filter = doc! {
            format!("control.min.{}", series.time_field): { "$lte": span.last },
            format!("control.max.{}", series.time_field): { "$gte": span.first },
        };
        let find = DocBuf::from(&doc! { "find": &name, "filter": filter });
        let mut cursor = self.target.open_cursor(buckets.database, find).await?;

        while let Some(batch) = cursor.next_batch().await? {
            let mut replaced_ids = Vec::new();
            for bucket in batch.documents()? {
                let Some(split) = split_bucket(bucket, series, &mut to_delete)? else { continue };

                // Remove any replacement buckets that an interrupted job has already inserted.
                if self.may_be_partly_written() {
                    self.writer.delete(buckets, &split.all, None).await?;
                }
                self.writer.insert(buckets, &split.kept, None).await?;
                replaced_ids.push(split.original_id);
            }

            self.writer.delete(buckets, &replaced_ids, None).await?;
        }
        Ok(())
    }
}

/// A MongoDB time series bucket, split into one new bucket per measurement.
struct SplitBucket {
    original_id: DocBuf,
    all: Vec<DocBuf>,
    /// The new buckets whose measurements are not being deleted.
    kept: Vec<DocBuf>,
}

/// Splits a bucket that contains measurements of `to_delete`, and removes those from `to_delete`.
/// Returns `None` if the bucket contains none of them.
fn split_bucket(
    bucket: RawDoc<'_>,
    series: TimeSeries<'_>,
    to_delete: &mut MeasurementSet,
) -> Result<Option<SplitBucket>> {
    let measurements = unpack_bucket(bucket, series)?;
    let original_id = id_document_of(bucket)?;

    let mut is_deleted = Vec::new();
    for measurement in &measurements {
        let was_listed = to_delete.remove(measurement);
        is_deleted.push(was_listed);
    }
    if !is_deleted.contains(&true) {
        return Ok(None);
    }

    // Derive the new buckets' ids from the original's, so that a retry after a crash can find them.
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    let mut all = Vec::new();
    let mut kept = Vec::new();
    for (index, measurement) in measurements.iter().enumerate() {
        let key = hasher.hash_one((original_id.as_bytes(), index)).to_be_bytes();
        let single = SingleBucket::new(series, &key, measurement.as_raw())?.document(yield_point);
        if !is_deleted[index] {
            kept.push(single.clone());
        }
        all.push(single);
    }

    Ok(Some(SplitBucket { original_id, all, kept }))
}

/// A multiset of measurements that ignores field order, which MongoDB's buckets do not preserve.
struct MeasurementSet {
    sorted: Multiset,
}

impl MeasurementSet {
    fn new(measurements: &[DocBuf]) -> MeasurementSet {
        let sorted: Vec<_> = measurements.iter().map(|doc| sort_fields(doc.as_raw())).collect();
        MeasurementSet { sorted: Multiset::new(&sorted) }
    }

    /// Removes one occurrence of the measurement. Returns false if the set has none.
    fn remove(&mut self, measurement: &DocBuf) -> bool {
        self.sorted.remove(sort_fields(measurement.as_raw()).as_raw())
    }
}

/// Returns a copy of the document with the fields at every level sorted by name, for comparisons.
fn sort_fields(doc: RawDoc<'_>) -> DocBuf {
    let mut fields: Vec<_> = doc.iter().collect();
    fields.sort_by_key(|field| field.key_bytes());

    let mut sorted = DocBuilder::new();
    for field in fields {
        let name = field.key();
        match field.value() {
            RawValue::Document(nested) => sorted.append_doc(name, sort_fields(nested).as_raw()),
            RawValue::Array(items) => {
                sorted.append(name, RawValue::Array(sort_fields(items).as_raw()))
            }
            _ => sorted.append_element(field),
        };
    }
    sorted.finish()
}

/// The earliest and the latest time in a list of measurements.
struct TimeSpan {
    first: DateTime,
    last: DateTime,
}

impl TimeSpan {
    fn of(measurements: &[DocBuf], series: TimeSeries<'_>) -> Option<TimeSpan> {
        let time_of = |measurement: &DocBuf| match measurement.as_raw().get(series.time_field)? {
            RawValue::DateTime(millis) => Some(DateTime::from_millis(millis)),
            _ => None,
        };

        let times = measurements.iter().filter_map(time_of);
        Some(TimeSpan { first: times.clone().min()?, last: times.max()? })
    }
}
