//! Unpacks an inserted time series bucket into measurements.

use super::bson_column::decompress;
use crate::TimeSeries;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawElement, RawValue};
use quire_errors::{Code, CommandError, Result};

/// Maximum unpacked size of a bucket. Compression, and repeating the field names and metadata in
/// each measurement, can expand a bucket enormously.
const BYTES_MAX: usize = 64 << 20;

/// Per-measurement overhead counted against the unpacking memory limit.
const MEASUREMENT_BYTES: usize = 128;

const COLUMN: u8 = 7;

/// The checks that unpacking needs from the query layer.
#[derive(Clone, Copy)]
pub struct UnpackChecks {
    /// Fails if the operation has been interrupted. Called for each decompressed value.
    pub checkpoint: fn() -> Result<()>,
    /// Rejects a value that cannot be an `_id`.
    pub check_id: fn(RawValue<'_>) -> Result<()>,
}

/// Limits the memory and time for unpacking one bucket.
pub(super) struct UnpackBudget {
    bytes_left: usize,
    pub(super) checkpoint: fn() -> Result<()>,
}

impl UnpackBudget {
    pub(super) fn new(checkpoint: fn() -> Result<()>) -> UnpackBudget {
        UnpackBudget { bytes_left: BYTES_MAX, checkpoint }
    }

    pub(super) fn spend(&mut self, bytes: usize) -> Result<()> {
        self.bytes_left = self.bytes_left.checked_sub(bytes).ok_or_else(|| {
            let most = BYTES_MAX >> 20;
            let message = format!("time series bucket exceeds {most} MB when unpacked");
            CommandError::new(Code::BSONObjectTooLarge, message)
        })?;
        Ok(())
    }

    fn spend_for(&mut self, name: &str, value: RawElement<'_>) -> Result<()> {
        self.spend(name.len().saturating_add(value.value_bytes().len()))
    }
}

/// Unpacks a bucket into measurements with `_id` first. A measurement without an `_id` gets the
/// bucket's.
pub fn unpack(
    bucket: RawDoc<'_>,
    series: TimeSeries<'_>,
    checks: UnpackChecks,
) -> Result<Vec<DocBuf>> {
    let part = |name: &str| bucket.get(name).and_then(RawValue::as_document);
    let version = part("control").and_then(|control| control.get("version"));
    // Bucket format version 1 is uncompressed; versions 2 and 3 are compressed, and version 3 is
    // unsorted.
    if !matches!(version, Some(RawValue::Int32(1..=3))) {
        return Err(CommandError::new(
            Code::CommandNotSupported,
            "unsupported time series bucket: control.version must be 1, 2 or 3",
        ));
    }
    let mut budget = UnpackBudget::new(checks.checkpoint);
    let mut columns = Vec::new();
    for column in part("data").unwrap_or(RawDoc::EMPTY) {
        let values = match column.value() {
            RawValue::Binary { subtype: COLUMN, bytes } => decompress(bytes, &mut budget)?,
            RawValue::Document(values) => values.into(),
            _ => {
                return Err(CommandError::bad_value(
                    "each data field of a time series bucket must be a document or a compressed column",
                ));
            }
        };
        columns.push((column.key(), values));
    }
    let meta = series.meta_field.zip(bucket.find("meta"));
    let times = columns.iter().find(|(name, _)| *name == series.time_field);
    let mut measurements: Vec<(usize, RawElement<'_>, Option<RawElement<'_>>, DocBuilder)> =
        Vec::new();
    for time in times.map_or(RawDoc::EMPTY, |(_, times)| times.as_raw()) {
        budget.spend(MEASUREMENT_BYTES)?;
        budget.spend_for(series.time_field, time)?;
        measurements.push((position(time)?, time, None, DocBuilder::new()));
    }
    measurements.sort_by_key(|(position, ..)| *position);
    for (name, values) in columns.iter().filter(|(name, _)| *name != series.time_field) {
        for value in values.as_raw() {
            let position = position(value)?;
            let found = measurements.binary_search_by_key(&position, |(position, ..)| *position);
            if let Some((_, _, id, fields)) = found.ok().and_then(|at| measurements.get_mut(at)) {
                budget.spend_for(name, value)?;
                match *name {
                    "_id" => *id = Some(value),
                    _ => _ = fields.append(name, value.value()),
                }
            }
        }
    }
    let bucket_id = bucket
        .find("_id")
        .ok_or_else(|| CommandError::bad_value("time series bucket has no _id"))?;
    let mut complete = Vec::with_capacity(measurements.len());
    for (_, time, id, fields) in measurements {
        let mut measurement = DocBuilder::new();
        let id = id.unwrap_or(bucket_id);
        budget.spend_for("_id", id)?;
        (checks.check_id)(id.value())?;
        if !matches!(time.value(), RawValue::DateTime(_)) {
            return Err(CommandError::bad_value(
                "the time field of a time series measurement must be a date",
            ));
        }
        if series.time_field != "_id" {
            measurement.append("_id", id.value());
        }
        measurement.append(series.time_field, time.value());
        if let Some((name, meta)) = meta {
            budget.spend_for(name, meta)?;
            measurement.append(name, meta.value());
        }
        fields.finish().as_raw().iter().for_each(|field| _ = measurement.append_element(field));
        complete.push(measurement.finish());
    }
    Ok(complete)
}

fn position(value: RawElement<'_>) -> Result<usize> {
    value.key().parse().map_err(|_| {
        CommandError::bad_value(format!(
            "invalid measurement index '{}' in time series bucket: the keys of a data field must \
             be non-negative integers",
            value.key()
        ))
    })
}
