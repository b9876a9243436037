//! MongoDB's restrictions on writes to time series collections.
//!
//! A measurement needs a date in its `timeField`. An update must be a multi-update that queries and
//! modifies only the `metaField`. Deletes are unrestricted.

use super::UpdateStatement;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawElement, RawValue, call_checkpoint_hook};
use quire_documents::{Collection, TimeSeries};
use quire_errors::{Code, CommandError, Result};
use quire_query::interruption::checkpoint;
use quire_query::update::{UpdateKind, check_id};
use quire_time_series::system_buckets::{self, UnpackChecks};

/// Rejects a measurement whose `timeField` is not a date, or that is too large for a bucket.
pub(super) fn check_measurement(collection: &Collection, doc: RawDoc<'_>) -> Result<()> {
    let Some(series) = collection.time_series() else { return Ok(()) };
    let time_field = series.time_field;
    if !matches!(doc.get(time_field), Some(RawValue::DateTime(_))) {
        return Err(CommandError::bad_value(format!(
            "'{time_field}' must be present and contain a valid BSON UTC datetime value"
        )));
    }

    if !system_buckets::fits_in_bucket(series, doc) {
        return Err(CommandError::new(
            Code::BSONObjectTooLarge,
            format!(
                "The measurement of {} bytes does not fit into a bucket of 16 MB; use fewer fields \
                 or shorter names and values",
                doc.as_bytes().len()
            ),
        ));
    }
    Ok(())
}

/// Returns a copy of a measurement with the subfields of its `metaField` sorted by name, or `None`
/// if they are already sorted. As in MongoDB, measurements whose metadata differs only in field
/// order belong to the same series.
pub fn with_sorted_meta(collection: &Collection, doc: RawDoc<'_>) -> Option<DocBuf> {
    let meta_field = collection.time_series()?.meta_field?;
    if is_sorted(doc.get(meta_field)?) {
        return None;
    }
    let mut sorted = DocBuilder::new();
    for field in doc {
        match field.key() == meta_field {
            true => append_sorted(&mut sorted, field),
            false => _ = sorted.append_element(field),
        }
    }
    Some(sorted.finish())
}

fn is_sorted(value: RawValue<'_>) -> bool {
    match value {
        RawValue::Document(fields) if !fields.iter().is_sorted_by_key(RawElement::key_bytes) => {
            false
        }
        RawValue::Document(inner) | RawValue::Array(inner) => {
            inner.iter().all(|element| is_sorted(element.value()))
        }
        _ => true,
    }
}

fn append_sorted(out: &mut DocBuilder, element: RawElement<'_>) {
    call_checkpoint_hook();

    let (RawValue::Document(inner) | RawValue::Array(inner)) = element.value() else {
        out.append_element(element);
        return;
    };
    let is_array = matches!(element.value(), RawValue::Array(_));
    let mut elements: Vec<RawElement<'_>> = inner.iter_interruptibly().collect();
    if !is_array {
        elements.sort_by_key(|field| {
            call_checkpoint_hook();
            field.key_bytes()
        });
    }
    let mut sorted = DocBuilder::new();
    elements.into_iter().for_each(|element| append_sorted(&mut sorted, element));
    let sorted = sorted.finish();
    let kind = if is_array { RawValue::Array } else { RawValue::Document };
    out.append(element.key(), kind(sorted.as_raw()));
}

/// Unpacks a `system.buckets.*` document into measurements with valid ids. Interruptible.
pub fn unpack_bucket(bucket: RawDoc<'_>, series: TimeSeries<'_>) -> Result<Vec<DocBuf>> {
    system_buckets::unpack(bucket, series, UnpackChecks { checkpoint, check_id })
}

/// Rejects an update that is not allowed on a time series collection.
pub(super) fn check_update(collection: &Collection, statement: &UpdateStatement) -> Result<()> {
    let Some(series) = collection.time_series() else { return Ok(()) };
    let reject = |why: &str| {
        let text = format!("Cannot perform an update on a time-series collection {why}");
        Err(CommandError::invalid_options(text))
    };
    let other = |what: &str| {
        let text = format!("Cannot perform {what} on a time-series collection");
        Err(CommandError::invalid_options(text))
    };
    let Some(meta_field) = series.meta_field else {
        return reject("that does not have a metaField");
    };
    if !statement.multi {
        return other("a non-multi update");
    }
    if statement.upsert {
        return other("an upsert");
    }
    match statement.update.kind() {
        UpdateKind::Pipeline => return reject("using a pipeline update"),
        UpdateKind::Replacement => return reject("using a replacement document"),
        UpdateKind::Operators => {}
    }
    if !statement.selection.filter.reads_only(meta_field) {
        return Err(CommandError::invalid_options(format!(
            "Cannot perform an update or delete on a time-series collection when querying on a \
                 field that is not the metaField '{meta_field}'"
        )));
    }
    if !statement.update.changes_only(meta_field) {
        return reject(&format!("which updates a field that is not the metaField '{meta_field}'"));
    }
    Ok(())
}
