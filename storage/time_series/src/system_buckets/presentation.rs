//! Presents a time series as MongoDB does: as a view over buckets, here with one bucket per
//! measurement.

use super::SYSTEM_BUCKETS;
use crate::TimeSeries;
use quire_bson::validate::USER_BYTES_MAX;
use quire_bson::{DocBuf, DocBuilder, ObjectId, RawDoc, RawElement, RawValue, doc};
use quire_errors::{Code, CommandError, Result};
use quire_records::Namespace;
use std::collections::HashSet;

/// Maximum size of a measurement for which the bucket reports exact min/max bounds. Such a bucket
/// holds each value three times (as data, minimum and maximum), and must stay within the document
/// size limit.
const EXACT_BOUNDS_BYTES_MAX: usize = 4 << 20;

/// Returns the view definition that MongoDB reports for a time series with these options.
pub fn view_definition(namespace: &Namespace, options: RawDoc<'_>) -> Option<DocBuf> {
    let series = options.get("timeseries")?.as_document()?;
    let mut unpack = doc! {};
    for name in ["timeField", "metaField", "bucketMaxSpanSeconds"] {
        if let Some(value) = series.get(name) {
            unpack.insert(name, value.to_bson());
        }
    }
    let mut definition = doc! {
        "viewOn": format!("{SYSTEM_BUCKETS}{}", namespace.collection()),
        "pipeline": [{ "$_internalUnpackBucket": unpack }],
    };
    if let Some(collation) = options.get("collation") {
        definition.insert("collation", collation.to_bson());
    }
    Some(DocBuf::from(&definition))
}

/// Returns whether the bucket that presents a measurement stays within the document size limit. Otherwise the
/// collection could not be dumped and restored.
pub fn fits_in_bucket(series: TimeSeries<'_>, measurement: RawDoc<'_>) -> bool {
    /// More than a bucket's `_id`, time bounds and fixed field names take.
    const BUCKET_OVERHEAD_BYTES: usize = 128;
    /// The three element headers of a column, and the document around its value.
    const COLUMN_OVERHEAD_BYTES: usize = 14;

    // The worst case is a field of two bytes.
    let bytes = measurement.as_bytes().len();
    if bytes < USER_BYTES_MAX / COLUMN_OVERHEAD_BYTES {
        return true;
    }

    let value_copies = if bytes <= EXACT_BOUNDS_BYTES_MAX { 3 } else { 1 };
    let field_bytes = measurement.iter().map(|field| {
        let (name, value) = (field.key_bytes(), field.value_bytes());
        match series.meta_field.is_some_and(|meta| meta.as_bytes() == name) {
            true => value.len(),
            false => COLUMN_OVERHEAD_BYTES + 3 * name.len() + value_copies * value.len(),
        }
    });
    BUCKET_OVERHEAD_BYTES + field_bytes.sum::<usize>() <= USER_BYTES_MAX
}

/// A time-series measurement, presented to clients as a bucket that contains only that measurement.
pub struct SingleBucket<'a> {
    series: TimeSeries<'a>,
    measurement: RawDoc<'a>,
    /// The measurement's time, rounded down to a second. This is a valid bucket start time for
    /// every granularity, which matters because `collMod` can change the granularity.
    start_seconds: i64,
    /// The insertion timestamp, with which every row key of a time series ends.
    inserted_at: [u8; 8],
}

impl<'a> SingleBucket<'a> {
    /// `row_key` may be reduced to its last eight bytes.
    pub fn new(
        series: TimeSeries<'a>,
        row_key: &[u8],
        measurement: RawDoc<'a>,
    ) -> Result<SingleBucket<'a>> {
        match (measurement.get(series.time_field), row_key.last_chunk()) {
            (Some(RawValue::DateTime(millis)), Some(&inserted_at)) => Ok(SingleBucket {
                series,
                measurement,
                start_seconds: millis.div_euclid(1000),
                inserted_at,
            }),
            _ => Err(CommandError::new(
                Code::DataCorruptionDetected,
                format!(
                    "time series measurement {row_key:02x?} has no time field or an invalid key"
                ),
            )),
        }
    }

    /// Returns the bucket's `_id`. It starts with the low 32 bits of the start time, which MongoDB
    /// uses to find and expire buckets.
    pub fn id(&self) -> ObjectId {
        let [.., a, b, c, d] = self.start_seconds.to_be_bytes();
        let mut bytes = [0; 12];
        let (time, number) = bytes.split_at_mut(4);
        time.copy_from_slice(&[a, b, c, d]);
        number.copy_from_slice(&self.inserted_at);
        ObjectId::from_bytes(bytes)
    }

    /// Builds the bucket. Calls `yield_point` for each field, because there can be millions.
    pub fn document(&self, yield_point: fn()) -> DocBuf {
        let TimeSeries { time_field, meta_field } = self.series;
        let fields = || self.measurement.iter().inspect(|_| yield_point());

        // If a field is duplicated, the first occurrence wins. Growing a large set would be a long step.
        let mut seen = HashSet::with_capacity(fields().count());
        let is_column =
            |field: &RawElement<'a>| Some(field.key()) != meta_field && seen.insert(field.key());
        let columns: Vec<RawElement<'a>> = fields().filter(is_column).collect();

        let is_exact = self.measurement.as_bytes().len() <= EXACT_BOUNDS_BYTES_MAX;
        let append_bound =
            |bound: &mut DocBuilder, time: Option<RawValue<'a>>, extreme: RawValue<'a>| {
                for column in &columns {
                    yield_point();
                    let value = match column.key() == time_field {
                        true => time.unwrap_or_else(|| column.value()),
                        false if is_exact => column.value(),
                        false => extreme,
                    };
                    bound.append(column.key(), value);
                }
            };
        let start = RawValue::DateTime(self.start_seconds.saturating_mul(1000));
        let mut b = DocBuilder::new();
        b.append("_id", RawValue::ObjectId(self.id()));
        b.append_with("control", |control| {
            control.append_i32("version", 1);
            control.append_with("min", |min| append_bound(min, Some(start), RawValue::MinKey));
            control.append_with("max", |max| append_bound(max, None, RawValue::MaxKey));
        });
        if let Some(meta) = meta_field.and_then(|meta| self.measurement.get(meta)) {
            b.append("meta", meta);
        }
        b.append_with("data", |data| {
            for column in &columns {
                yield_point();
                data.append_with(column.key(), |values| _ = values.append("0", column.value()));
            }
        });
        b.finish()
    }
}
