//! The measurements of a bucket that somebody inserts.

use super::column::expanded;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawElement, RawValue};
use quire_documents::TimeSeries;
use quire_errors::{Code, CommandError, Result};
use quire_query::update::check_id;

/// What the measurements of one bucket take together at the most. Few bytes can stand for very many, and each of them
/// has the names of its fields and what it is of once more.
const BYTES_MAX: usize = 64 << 20;

/// What a measurement takes besides.
const MEASUREMENT_BYTES: usize = 128;

/// The subtype of binary values that are columns.
const COLUMN: u8 = 7;

/// What is left of the memory that a bucket may take.
pub(super) struct Allowance(usize);

impl Default for Allowance {
    fn default() -> Allowance {
        Allowance(BYTES_MAX)
    }
}

impl Allowance {
    pub(super) fn spend(&mut self, bytes: usize) -> Result<()> {
        self.0 = self.0.checked_sub(bytes).ok_or_else(|| {
            let most = BYTES_MAX >> 20;
            let message = format!("the measurements of a bucket take more than {most} MB together");
            CommandError::new(Code::BSONObjectTooLarge, message)
        })?;
        Ok(())
    }

    /// Takes what a field of a measurement takes.
    fn spend_for(&mut self, name: &str, value: RawElement<'_>) -> Result<()> {
        self.spend(name.len().saturating_add(value.value_bytes().len()))
    }
}

/// The measurements of a bucket, with `_id` first, as they are stored. One that has no `_id` gets the bucket's.
pub fn unpacked(bucket: RawDoc<'_>, series: TimeSeries<'_>) -> Result<Vec<DocBuf>> {
    let part = |name: &str| bucket.get(name).and_then(RawValue::as_document);
    let version = part("control").and_then(|control| control.get("version"));
    // The first has plain columns, the second and third compressed ones; the third is in no order.
    if !matches!(version, Some(RawValue::Int32(1..=3))) {
        return Err(CommandError::new(
            Code::CommandNotSupported,
            "buckets of time series are only taken in their versions 1 to 3",
        ));
    }
    let mut allowance = Allowance::default();
    let mut columns = Vec::new();
    for column in part("data").unwrap_or(RawDoc::EMPTY) {
        let values = match column.value() {
            RawValue::Binary { subtype: COLUMN, bytes } => expanded(bytes, &mut allowance)?,
            RawValue::Document(values) => values.into(),
            _ => return Err(CommandError::bad_value("a column of a bucket has no values")),
        };
        columns.push((column.key(), values));
    }
    let meta = series.meta_field.zip(bucket.find("meta"));
    let times = columns.iter().find(|(name, _)| *name == series.time_field);
    let mut measurements: Vec<(usize, RawElement<'_>, Option<RawElement<'_>>, DocBuilder)> =
        Vec::new();
    for time in times.map_or(RawDoc::EMPTY, |(_, times)| times.as_raw()) {
        allowance.spend(MEASUREMENT_BYTES)?;
        allowance.spend_for(series.time_field, time)?;
        measurements.push((position(time)?, time, None, DocBuilder::new()));
    }
    measurements.sort_by_key(|(position, ..)| *position);
    for (name, values) in columns.iter().filter(|(name, _)| *name != series.time_field) {
        for value in values.as_raw() {
            let position = position(value)?;
            let found = measurements.binary_search_by_key(&position, |(position, ..)| *position);
            if let Some((_, _, id, fields)) = found.ok().and_then(|at| measurements.get_mut(at)) {
                allowance.spend_for(name, value)?;
                match *name {
                    "_id" => *id = Some(value),
                    _ => _ = fields.append(name, value.value()),
                }
            }
        }
    }
    let bucket_id =
        bucket.find("_id").ok_or_else(|| CommandError::bad_value("a bucket has no _id"))?;
    let mut complete = Vec::with_capacity(measurements.len());
    for (_, time, id, fields) in measurements {
        let mut measurement = DocBuilder::new();
        let id = id.unwrap_or(bucket_id);
        allowance.spend_for("_id", id)?;
        check_id(id.value())?;
        if !matches!(time.value(), RawValue::DateTime(_)) {
            return Err(CommandError::bad_value("the time of a measurement is not a date"));
        }
        if series.time_field != "_id" {
            measurement.append("_id", id.value());
        }
        measurement.append(series.time_field, time.value());
        if let Some((name, meta)) = meta {
            allowance.spend_for(name, meta)?;
            measurement.append(name, meta.value());
        }
        fields.finish().as_raw().iter().for_each(|field| _ = measurement.append_element(field));
        complete.push(measurement.finish());
    }
    Ok(complete)
}

fn position(value: RawElement<'_>) -> Result<usize> {
    value.key().parse().map_err(|_| {
        CommandError::bad_value(format!("'{}' is no position in a bucket", value.key()))
    })
}
