//! Restrictions on indexes of time series collections. MongoDB indexes buckets, which expose only
//! the minimum and maximum of each measurement.

use crate::TimeSeries;
use quire_bson::{RawDoc, RawElement, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_keys::IndexSpec;

pub fn check(series: TimeSeries<'_>, spec: &IndexSpec) -> Result<()> {
    if spec.unique || spec.prepare_unique {
        return reject("Unique indexes are not supported on time-series collections");
    }
    if spec.text_rules().is_some() {
        return reject("Text indexes are not supported on time-series collections");
    }
    if let Some(unsupported) = spec.key().iter().find(|field| !is_indexable(series, *field)) {
        return Err(CommandError::new(
            Code::CannotCreateIndex,
            format!(
                "Invalid time-series index key '{}': measurement fields support only ascending, \
             descending and 2dsphere indexes",
                unsupported.key()
            ),
        ));
    }
    let is_measured = |path: &str| path != series.time_field && !is_meta(series, path);
    if spec.sparse && spec.key().iter().any(|field| is_measured(field.key())) {
        return reject("Sparse indexes are not supported on time-series measurements");
    }
    if spec.expire_after_seconds.is_none() {
        return Ok(());
    }
    // A TTL index needs a partial filter on the meta field. To expire all measurements, use the
    // collection's `expireAfterSeconds`.
    let filter = spec.partial_filter.as_ref().map(|filter| filter.as_raw());
    if !filter.is_some_and(|filter| uses_only_meta_field(series, filter)) {
        return reject(
            "TTL indexes on time-series collections require a partialFilterExpression on the metaField",
        );
    }
    match spec.key().nth(0).is_some_and(|field| field.key() == series.time_field) {
        true => Ok(()),
        false => {
            reject("TTL indexes on non-time fields are not supported on time-series collections")
        }
    }
}

fn reject(why: &str) -> Result<()> {
    Err(CommandError::invalid_options(why))
}

/// Returns whether a field of an index key pattern is allowed on a time series collection.
fn is_indexable(series: TimeSeries<'_>, field: RawElement<'_>) -> bool {
    let path = field.key();
    is_meta(series, path)
        || match field.value() {
            RawValue::String(kind) => kind == "2dsphere" && path != series.time_field,
            _ => !path.ends_with("$**"),
        }
}

fn is_meta(series: TimeSeries<'_>, path: &str) -> bool {
    let rest = series.meta_field.and_then(|meta| path.strip_prefix(meta));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

fn uses_only_meta_field(series: TimeSeries<'_>, filter: RawDoc<'_>) -> bool {
    filter.iter().all(|condition| match condition.value() {
        RawValue::Array(parts) if condition.key().starts_with('$') => parts.iter().all(|part| {
            part.value().as_document().is_some_and(|part| uses_only_meta_field(series, part))
        }),
        _ => is_meta(series, condition.key()),
    })
}
