//! Writes the net changes of a time series to MongoDB, idempotently.
//!
//! Measurements have no unique key, and MongoDB before 7.0 cannot delete individual ones. They are
//! therefore matched by content, and deleted by replacing their bucket.

use super::documents::{delete_statements, id_filters};
use super::{LoggedWrite, Reverse, apply_diff};
use crate::changes::key_of;
use crate::error::fatal;
use crate::time_series::Multiset;
use quire_bson::{DateTime, DocBuf, DocBuilder, RawDoc, RawValue, doc};
use quire_documents::{Namespace, TimeSeries};
use quire_errors::Result;
use quire_execution::writes::unpack_bucket;
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use quire_time_series::system_buckets::SingleBucket;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

pub(super) struct MeasurementWrites {
    /// The time field and the meta field.
    fields: (String, Option<String>),
    added: Vec<DocBuf>,
    removed: Vec<DocBuf>,
}

impl MeasurementWrites {
    pub(super) fn new(fields: (String, Option<String>)) -> MeasurementWrites {
        MeasurementWrites { fields, added: Vec::new(), removed: Vec::new() }
    }

    pub(super) fn add(&mut self, before: Option<RawDoc<'_>>, write: LoggedWrite<'_>) -> Result<()> {
        let before = || before.ok_or_else(|| fatal("a log entry lacks the previous measurement"));
        if !matches!(write, LoggedWrite::Insert(_)) {
            self.removed.push(before()?.into());
        }
        match write {
            LoggedWrite::Insert(doc) | LoggedWrite::Replace(doc) => self.added.push(doc.into()),
            LoggedWrite::Patch(diff) => self.added.push(apply_diff(before()?, diff)?),
            LoggedWrite::Delete => {}
        }
        Ok(())
    }
}

/// Sorts fields by name, because MongoDB does not preserve their order in a measurement.
fn canonical(doc: RawDoc<'_>) -> DocBuf {
    let (mut fields, mut sorted) = (doc.iter().collect::<Vec<_>>(), DocBuilder::new());
    fields.sort_by_key(|field| field.key_bytes());
    for field in fields {
        match field.value() {
            RawValue::Document(inner) => sorted.append_doc(field.key(), canonical(inner).as_raw()),
            RawValue::Array(inner) => {
                sorted.append(field.key(), RawValue::Array(canonical(inner).as_raw()))
            }
            _ => sorted.append_element(field),
        };
    }
    sorted.finish()
}

fn contents(measurements: &[DocBuf]) -> Multiset {
    Multiset::of(&measurements.iter().map(|it| canonical(it.as_raw())).collect::<Vec<_>>())
}

fn time_span(measurements: &[DocBuf], field: &str) -> Option<(DateTime, DateTime)> {
    let times = measurements.iter().filter_map(|it| match it.as_raw().get(field)? {
        RawValue::DateTime(millis) => Some(DateTime::from_millis(millis)),
        _ => None,
    });
    times.clone().min().zip(times.max())
}

impl Reverse<'_> {
    pub(super) async fn write_measurements(
        &self,
        namespace: &Namespace,
        writes: MeasurementWrites,
    ) -> Result<()> {
        let MeasurementWrites { fields, mut added, mut removed } = writes;
        let series = TimeSeries { time_field: &fields.0, meta_field: fields.1.as_deref() };
        let is_replay = self.stored.index < self.replay_through;
        let (mut surplus, all_removed) = (Multiset::of(&removed), removed.clone());
        added.retain(|it| !surplus.take(it.as_bytes()));
        removed.retain(|it| surplus.take(it.as_bytes()));
        // An earlier attempt may have ended between a measurement's insert and its delete.
        if is_replay {
            let mut returned = Multiset::of(&added);
            removed = all_removed;
            removed.retain(|it| !returned.take(it.as_bytes()));
        }
        self.remove_measurements(namespace, series, &removed).await?;
        if let Some((first, last)) = time_span(&added, series.time_field).filter(|_| is_replay) {
            let mut present = Vec::new();
            for ids in id_filters(&added) {
                let times = doc! { series.time_field: { "$gte": first, "$lte": last } };
                let find = doc! { "find": namespace.collection(), "filter": { "$and": [times, ids.as_raw().to_document()] } };
                present.extend(self.target.all(namespace.database(), find).await?);
            }
            let mut present = contents(&present);
            added.retain(|it| !present.take(canonical(it.as_raw()).as_bytes()));
        }
        self.write((namespace.database(), namespace.collection()), "insert", &added, None).await
    }

    async fn remove_measurements(
        &self,
        namespace: &Namespace,
        series: TimeSeries<'_>,
        removed: &[DocBuf],
    ) -> Result<()> {
        let Some((first, last)) = time_span(removed, series.time_field) else { return Ok(()) };
        let (buckets, time) =
            (format!("{SYSTEM_BUCKETS}{}", namespace.collection()), series.time_field);
        let (name, mut removed) = ((namespace.database(), buckets.as_str()), contents(removed));
        let filter = doc! { format!("control.min.{time}"): { "$lte": last }, format!("control.max.{time}"): { "$gte": first } };
        let mut cursor =
            self.target.open(name.0, (&doc! { "find": &buckets, "filter": filter }).into()).await?;
        while let Some(batch) = cursor.next().await? {
            let mut obsolete = Vec::new();
            for bucket in batch.documents()? {
                let (measurements, id) = (unpack_bucket(bucket, series)?, key_of(bucket)?);
                let keeps: Vec<_> = measurements
                    .iter()
                    .map(|it| !removed.take(canonical(it.as_raw()).as_bytes()))
                    .collect();
                if !keeps.contains(&false) {
                    continue;
                }
                // The survivors get buckets with reproducible ids, which a replay can delete first.
                let mut singles = Vec::new();
                for (n, measurement) in measurements.iter().enumerate() {
                    let key =
                        BuildHasherDefault::<DefaultHasher>::new().hash_one((id.as_bytes(), n));
                    singles.push(
                        SingleBucket::new(series, &key.to_be_bytes(), measurement.as_raw())?
                            .document(),
                    );
                }
                if self.stored.index < self.replay_through {
                    self.write(name, "delete", &delete_statements(&singles), None).await?;
                }
                let survivors: Vec<_> = singles
                    .into_iter()
                    .zip(keeps)
                    .filter_map(|(it, keeps)| keeps.then_some(it))
                    .collect();
                self.write(name, "insert", &survivors, None).await?;
                obsolete.push(id);
            }
            self.write(name, "delete", &delete_statements(&obsolete), None).await?;
        }
        Ok(())
    }
}
