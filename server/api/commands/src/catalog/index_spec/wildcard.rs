//! Validation of wildcard index specifications, including compound keys and `wildcardProjection`.

use super::cannot_create;
use super::options::is_true;
use quire_bson::{RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_query::Constants;
use quire_query::interruption::checkpoint;
use quire_query::projection::{Projection, ProjectionMode};
use quire_request::arguments::{integer, number};
use std::sync::Arc;

const ALL_FIELDS: &str = "$**";

/// Limits the memory that a `wildcardProjection` takes when its nested fields are expanded to full
/// dotted paths, which repeat their prefixes.
const REPEATED_BYTES_MAX: usize = 1 << 20;

/// Returns the wildcard field of a key pattern, unless it belongs to another index type such as
/// text.
pub fn wildcard(key: RawDoc<'_>) -> Option<&str> {
    let mut fields = key.iter().filter(|field| field.value().as_str().is_none());
    fields.find(|field| quire_keys::is_wildcard(field.key())).map(|field| field.key())
}

/// Rejects options that are invalid for a wildcard index.
pub fn check(spec: RawDoc<'_>, key: RawDoc<'_>, constants: &Arc<Constants>) -> Result<()> {
    let Some(wildcard) = wildcard(key) else { return Ok(()) };
    let is_wild = |name: &str| quire_keys::is_wildcard(name);
    if key.iter().filter(|field| is_wild(field.key())).count() > 1 {
        return Err(CommandError::location(
            7_246_201,
            "wildcard indexes do not allow more than one wildcard field",
        ));
    }
    if spec.get("v").and_then(integer) == Some(1) {
        return Err(cannot_create("Wildcard indexes require index version v=2"));
    }
    for option in ["unique", "sparse", "prepareUnique"] {
        if spec.get(option).is_some_and(is_true) {
            return Err(unsupported(option));
        }
    }
    if spec.get("expireAfterSeconds").is_some() {
        return Err(unsupported("expireAfterSeconds"));
    }
    let projection = spec.get("wildcardProjection").and_then(RawValue::as_document);
    match projection {
        Some(_) if wildcard != ALL_FIELDS => Err(CommandError::failed_to_parse(
            "The field 'wildcardProjection' is only allowed when 'key' has the field '$**'",
        )),
        Some(projection) if projection.is_empty() => Err(CommandError::failed_to_parse(
            "The 'wildcardProjection' field can't be an empty object",
        )),
        Some(projection) => {
            if key.count() > 1 {
                check_no_overlap(projection, &regular_fields(key))?;
            }
            check_projection(projection, constants)
        }
        None if key.count() > 1 && wildcard == ALL_FIELDS => Err(cannot_create(
            "A compound wildcard index on '$**' needs a 'wildcardProjection' that excludes its \
             regular fields",
        )),
        None => check_root(wildcard, &regular_fields(key)),
    }
}

fn unsupported(option: &str) -> CommandError {
    cannot_create(format!("Index type 'wildcard' does not support the '{option}' option"))
}

fn check_projection(projection: RawDoc<'_>, constants: &Arc<Constants>) -> Result<()> {
    Projection::parse(projection, None, constants, ProjectionMode::Aggregate)
        .map_err(|error| error.context("Failed to parse projection: wildcardProjection"))?;
    if repeated_bytes(projection, 0) > REPEATED_BYTES_MAX {
        return Err(cannot_create(
            "The nested paths of the wildcardProjection exceed 1 MiB when expanded",
        ));
    }
    match has_flags_only(projection) {
        true => Ok(()),
        false => Err(CommandError::location(
            51271,
            "A wildcardProjection can only include or exclude fields; computed fields are not \
             allowed",
        )),
    }
}

fn repeated_bytes(projection: RawDoc<'_>, prefix: usize) -> usize {
    let sizes = projection.iter().map(|field| match field.value() {
        RawValue::Document(below) => repeated_bytes(below, prefix + field.key().len() + 1),
        _ => prefix,
    });
    sizes.fold(0, usize::saturating_add)
}

fn has_flags_only(projection: RawDoc<'_>) -> bool {
    projection.iter().all(|field| match field.value() {
        RawValue::Document(below) => !field.key().starts_with('$') && has_flags_only(below),
        value => value.is_number() || value.as_bool().is_some(),
    })
}

fn regular_fields(key: RawDoc<'_>) -> Vec<&str> {
    key.iter().map(|field| field.key()).filter(|name| !quire_keys::is_wildcard(name)).collect()
}

/// Rejects a regular key field that the wildcard path also covers.
fn check_root(wildcard: &str, regular_fields: &[&str]) -> Result<()> {
    let root = wildcard.strip_suffix(".$**").unwrap_or(wildcard);
    match regular_fields.iter().find(|name| quire_keys::is_within(name, root)) {
        Some(name) => Err(CommandError::location(
            7_246_204,
            format!("The field '{name}' of a compound wildcard index overlaps the wildcard path"),
        )),
        None => Ok(()),
    }
}

/// Rejects a `wildcardProjection` that lets the wildcard cover a field that is also a regular field
/// of the compound index.
fn check_no_overlap(projection: RawDoc<'_>, regular_fields: &[&str]) -> Result<()> {
    let (included, excluded) = split_projection(projection)?;
    if let Some(name) = regular_fields.iter().find(|name| is_in(name, &included)) {
        return Err(CommandError::location(
            7_246_208,
            format!(
                "The regular index field '{name}' must not be included by the wildcardProjection"
            ),
        ));
    }
    let left = regular_fields.iter().filter(|name| included.is_empty() && !is_in(name, &excluded));
    let Some(name) = left.min_by(|a, b| a.split('.').cmp(b.split('.'))) else { return Ok(()) };
    // MongoDB's error code depends on whether any excluded path sorts after this field.
    let has_more = excluded.iter().any(|path| path.split('.').gt(name.split('.')));
    Err(CommandError::location(
        if has_more { 7_246_209 } else { 7_246_210 },
        format!(
            "The wildcardProjection must exclude the regular index field '{name}' (a non-wildcard \
             field of the compound index)"
        ),
    ))
}

/// Returns the included and excluded paths of a projection. At most one list is non-empty.
fn split_projection(projection: RawDoc<'_>) -> Result<(Vec<&str>, Vec<&str>)> {
    let (mut included, mut excluded): (Vec<&str>, Vec<&str>) = (Vec::new(), Vec::new());
    for field in projection {
        checkpoint()?;
        let side = if is_included(field.value()) { &mut included } else { &mut excluded };
        if let Some(other) = side.iter().find(|other| overlap(field.key(), other)) {
            return Err(CommandError::location(
                7_246_200,
                format!(
                    "The wildcardProjection has overlapping paths '{other}' and '{}'",
                    field.key()
                ),
            ));
        }
        side.push(field.key());
    }
    match (&*included, &*excluded) {
        ([], _) | (_, []) => Ok((included, excluded)),
        // The `_id` field does not count when deciding whether a `wildcardProjection` includes or
        // excludes fields.
        (_, ["_id"]) => Ok((included, Vec::new())),
        (["_id"], _) => Ok((Vec::new(), excluded)),
        _ => Err(CommandError::location(
            7_246_211,
            "A wildcardProjection cannot mix inclusion and exclusion, except for _id",
        )),
    }
}

fn is_in(name: &str, paths: &[&str]) -> bool {
    paths.iter().any(|above| quire_keys::is_within(name, above))
}

fn overlap(a: &str, b: &str) -> bool {
    quire_keys::is_within(a, b) || quire_keys::is_within(b, a)
}

fn is_included(value: RawValue<'_>) -> bool {
    value.as_bool().unwrap_or_else(|| number(value).is_none_or(|flag| flag != 0.0))
}
