//! Validation and normalisation of the `timeseries` collection option.
//!
//! Quire fills column blocks by size, so the bucket span does not affect storage. It is stored
//! anyway, because clients read it back and `collMod` restricts changes to it.

use crate::TimeSeries;
use quire_bson::{DocBuf, DocBuilder, FieldReader, Number, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_keys::IndexSpec;

/// Each `granularity` value with its bucket rounding and bucket span, in seconds.
const GRANULARITIES: [(&str, i64, i64); 3] =
    [("seconds", 60, 3600), ("minutes", 3600, 24 * 3600), ("hours", 24 * 3600, 30 * 24 * 3600)];

/// Maximum bucket span in seconds (one year).
const SPAN_MAX: i64 = 365 * 24 * 3600;

/// The field names are decoded from the collection's options for each measurement.
const FIELD_BYTES_MAX: usize = 1024;

const SPAN: &str = "bucketMaxSpanSeconds";
const ROUNDING: &str = "bucketRoundingSeconds";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BucketSpan {
    Granularity(&'static str),
    Seconds(i64),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestedBucketSpan {
    granularity: Option<&'static str>,
    span: Option<i64>,
    rounding: Option<i64>,
}

impl RequestedBucketSpan {
    /// Parses the bucketing options shared by `create` and `collMod`. `path` prefixes field names
    /// in errors.
    pub fn read(path: &str, given: &mut FieldReader<'_>) -> Result<RequestedBucketSpan> {
        let granularity = given.optional_str("granularity")?;
        let granularity =
            granularity.map(|requested| parse_granularity(path, requested)).transpose()?;
        let mut seconds = |name: &str| {
            let seconds = given.optional_i64(name)?;
            match seconds.filter(|seconds| !(1..=SPAN_MAX).contains(seconds)) {
                None => Ok(seconds),
                Some(seconds) => Err(CommandError::bad_value(format!(
                    "BSON field '{path}.{name}' value must be >= 1 and <= {SPAN_MAX}, actual value \
                     '{seconds}'"
                ))),
            }
        };
        let (span, rounding) = (seconds(SPAN)?, seconds(ROUNDING)?);
        Ok(RequestedBucketSpan { granularity, span, rounding })
    }

    /// Returns the bucket span that these options specify, or `None` if none of them is set.
    fn resolve(self) -> Result<Option<BucketSpan>> {
        let RequestedBucketSpan { granularity, span, rounding } = self;
        if let Some(granularity) = granularity {
            let (_, own) = seconds_of(granularity);
            if span.is_some_and(|span| span != own) {
                return Err(CommandError::invalid_options(format!(
                    "Timeseries '{SPAN}' is not configurable to a value other than the default of \
                     {own} for the provided granularity"
                )));
            }
            if rounding.is_some() {
                return Err(CommandError::invalid_options(format!(
                    "Timeseries '{ROUNDING}' is not configurable alongside the granularity \
                     parameter"
                )));
            }
            return Ok(Some(BucketSpan::Granularity(granularity)));
        }
        match (span, rounding) {
            (None, None) => Ok(None),
            (Some(span), Some(rounding)) if span == rounding => Ok(Some(BucketSpan::Seconds(span))),
            (Some(_), Some(_)) => Err(CommandError::invalid_options(format!(
                "Timeseries '{ROUNDING}' needs to be equal to '{SPAN}'"
            ))),
            _ => Err(CommandError::invalid_options(format!(
                "Timeseries '{SPAN}' and '{ROUNDING}' need to be set alongside each other"
            ))),
        }
    }
}

fn parse_granularity(path: &str, requested: &str) -> Result<&'static str> {
    let parse_granularity = GRANULARITIES.into_iter().find(|(name, ..)| *name == requested);
    parse_granularity.map(|(name, ..)| name).ok_or_else(|| {
        CommandError::bad_value(format!(
            "Enumeration value '{requested}' for field '{path}.granularity' is not a valid value."
        ))
    })
}

fn seconds_of(granularity: &str) -> (i64, i64) {
    let own = GRANULARITIES.into_iter().find(|(name, ..)| *name == granularity);
    own.map_or((0, 0), |(_, rounding, span)| (rounding, span))
}

impl BucketSpan {
    /// Reads the bucket time span from a collection's stored `timeseries` option.
    fn from_option(option: RawDoc<'_>) -> BucketSpan {
        let granularity = option.get("granularity").and_then(RawValue::as_str);
        match GRANULARITIES.into_iter().find(|(name, ..)| Some(*name) == granularity) {
            Some((name, ..)) => BucketSpan::Granularity(name),
            None => BucketSpan::Seconds(
                option
                    .get(SPAN)
                    .and_then(Number::from_raw)
                    .map(Number::to_i64_clamped)
                    .unwrap_or(0),
            ),
        }
    }

    fn seconds(self) -> (i64, i64) {
        match self {
            BucketSpan::Seconds(seconds) => (seconds, seconds),
            BucketSpan::Granularity(name) => seconds_of(name),
        }
    }

    /// Rejects a change that would reduce the bucket span or rounding.
    fn check_change(self, wanted: BucketSpan) -> Result<()> {
        let ((rounding, span), (new_rounding, new_span)) = (self.seconds(), wanted.seconds());
        let is_named = |span| matches!(span, BucketSpan::Granularity(_));
        if new_span < span && is_named(self) && is_named(wanted) {
            return Err(CommandError::invalid_options(
                "Invalid transition for timeseries.granularity. Can only transition from 'seconds' to \
                 'minutes' or 'minutes' to 'hours'.",
            ));
        }
        for (name, old, new) in [(SPAN, span, new_span), (ROUNDING, rounding, new_rounding)] {
            if new < old {
                return Err(CommandError::invalid_options(format!(
                    "Timeseries '{name}' needs to be equal or greater to transition"
                )));
            }
        }
        Ok(())
    }

    fn append(self, b: &mut DocBuilder) {
        match self {
            BucketSpan::Granularity(name) => {
                b.append_str("granularity", name);
            }
            BucketSpan::Seconds(seconds) => append_seconds(b, ROUNDING, seconds),
        }
        let (_, span) = self.seconds();
        append_seconds(b, SPAN, span);
    }
}

fn append_seconds(b: &mut DocBuilder, name: &str, seconds: i64) {
    b.append_i32(name, i32::try_from(seconds).unwrap_or(i32::MAX));
}

/// Validates the `timeseries` option and returns its normalised form. `path` prefixes field names
/// in errors.
pub fn describe(path: &'static str, given: RawDoc<'_>) -> Result<DocBuf> {
    let mut given = FieldReader::arguments(path, given)?;
    let time_field = given.str("timeField")?;
    let meta_field = given.optional_str("metaField")?;
    let span = RequestedBucketSpan::read(path, &mut given)?;
    given.finish()?;
    check_fields(time_field, meta_field)?;
    let span = span.resolve()?.unwrap_or(BucketSpan::Granularity("seconds"));
    let mut b = DocBuilder::new();
    b.append_str("timeField", time_field);
    if let Some(meta_field) = meta_field {
        b.append_str("metaField", meta_field);
    }
    span.append(&mut b);
    Ok(b.finish())
}

/// Rejects options that are incompatible with `timeseries`. Each pair is (is set, option name).
pub fn check_incompatible_options(options: &[(bool, &str)]) -> Result<()> {
    match options.iter().find(|(given, _)| *given) {
        None => Ok(()),
        Some((_, option)) => Err(CommandError::invalid_options(format!(
            "Cannot create a time-series collection with the '{option}' option"
        ))),
    }
}

fn check_fields(time_field: &str, meta_field: Option<&str>) -> Result<()> {
    for (option, field) in [("timeField", Some(time_field)), ("metaField", meta_field)] {
        let Some(field) = field else { continue };
        if field.contains('\0') {
            return Err(CommandError::bad_value(
                "The 'timeField' or the 'metaField' cannot contain embedded null bytes",
            ));
        }
        if field.len() > FIELD_BYTES_MAX {
            return Err(CommandError::invalid_options(format!(
                "'{option}' must not exceed {FIELD_BYTES_MAX} bytes"
            )));
        }
        if field.contains('.') {
            return Err(CommandError::invalid_options(format!(
                "'{option}' must be a top-level field when creating a time-series collection"
            )));
        }
    }
    if meta_field == Some("_id") {
        return Err(CommandError::invalid_options("'metaField' cannot be \"_id\""));
    }
    if meta_field == Some(time_field) {
        return Err(CommandError::invalid_options("'metaField' cannot be the same as 'timeField'"));
    }
    let series = TimeSeries { time_field, meta_field };
    let indexes = [Some(series.time_index(None)), series.meta_index()];
    let is_valid = |index: DocBuf| IndexSpec::parse(index).is_ok();
    if indexes.into_iter().flatten().all(is_valid) {
        return Ok(());
    }
    Err(CommandError::invalid_options("'timeField' and 'metaField' must be valid index key fields"))
}

pub fn apply_change(before: RawDoc<'_>, requested: RequestedBucketSpan) -> Result<DocBuf> {
    let Some(wanted) = requested.resolve()? else { return Ok(before.into()) };
    BucketSpan::from_option(before).check_change(wanted)?;
    let mut b = DocBuilder::new();
    for name in ["timeField", "metaField"] {
        if let Some(field) = before.get(name).and_then(RawValue::as_str) {
            b.append_str(name, field);
        }
    }
    wanted.append(&mut b);
    Ok(b.finish())
}
