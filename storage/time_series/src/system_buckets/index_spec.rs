//! Translates index specifications on `system.buckets.*`, which `mongorestore` sends when it
//! replays index builds from mongod's oplog.

use crate::TimeSeries;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_keys::FIELDS_MAX;

/// Converts an index specification on the buckets collection to the equivalent one on the time
/// series.
pub fn to_time_series_spec(series: TimeSeries<'_>, spec: RawDoc<'_>) -> Result<DocBuf> {
    let mut b = DocBuilder::new();
    // mongod stores `originalSpec` for every index on measurement fields.
    let original = spec.get("originalSpec").and_then(RawValue::as_document);
    for option in original.unwrap_or(spec) {
        match (option.key(), option.value()) {
            ("key", RawValue::Document(key)) if original.is_none() => {
                b.append_doc("key", to_time_series_key(series, key)?.as_raw());
            }
            _ => _ = b.append_element(option),
        }
    }
    Ok(b.finish())
}

fn to_time_series_key(series: TimeSeries<'_>, key: RawDoc<'_>) -> Result<DocBuf> {
    // Each field can expand to the name of the `metaField`. A field of the result has at most two in `key`.
    if key.count() > 2 * FIELDS_MAX {
        return Err(CommandError::location(13103, "too many compound keys"));
    }

    let mut b = DocBuilder::new();
    for field in key {
        let path = field.key();
        let in_meta =
            path.strip_prefix("meta").filter(|rest| rest.is_empty() || rest.starts_with('.'));
        if let Some((meta_field, rest)) = series.meta_field.zip(in_meta) {
            b.append(&format!("{meta_field}{rest}"), field.value());
        } else if let Some(name) = path.strip_prefix("control.min.") {
            b.append(name, field.value());
        } else if !path.starts_with("control.max.") {
            let message = format!(
                "cannot index '{path}' in a system.buckets collection; create the index on the \
                 time-series collection instead"
            );
            return Err(CommandError::new(Code::CannotCreateIndex, message));
        }
    }
    Ok(b.finish())
}
