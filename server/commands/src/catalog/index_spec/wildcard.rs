//! Wildcard indexes: what may stand beside the wildcard, and which fields it may leave out.

use super::cannot_create;
use super::options::is_true;
use quire_bson::{RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_query::Constants;
use quire_query::interruption::checkpoint;
use quire_query::projection::{Projection, ProjectionMode};
use quire_request::arguments::{integer, number};
use std::sync::Arc;

const EVERYTHING: &str = "$**";

/// Every member keeps the full path of each field of a projection in memory. This bounds the bytes that nested
/// fields repeat from the names above them.
const REPEATED_BYTES_MAX: usize = 1 << 20;

/// The field of a key pattern that means many, unless it is of another kind of index.
pub fn wildcard(key: RawDoc<'_>) -> Option<&str> {
    let mut fields = key.iter().filter(|field| field.value().as_str().is_none());
    fields.find(|field| quire_keys::is_wildcard(field.key())).map(|field| field.key())
}

/// Refuses options that a wildcard index cannot have.
pub fn check(given: RawDoc<'_>, key: RawDoc<'_>, constants: &Arc<Constants>) -> Result<()> {
    let Some(wildcard) = wildcard(key) else { return Ok(()) };
    let is_wild = |name: &str| quire_keys::is_wildcard(name);
    if key.iter().filter(|field| is_wild(field.key())).count() > 1 {
        return Err(CommandError::location(
            7_246_201,
            "wildcard indexes do not allow more than one wildcard field",
        ));
    }
    if given.get("v").and_then(integer) == Some(1) {
        return Err(cannot_create("wildcard indexes are there since v=2"));
    }
    for option in ["unique", "sparse", "prepareUnique"] {
        if given.get(option).is_some_and(is_true) {
            return Err(unsupported(option));
        }
    }
    if given.get("expireAfterSeconds").is_some() {
        return Err(unsupported("expireAfterSeconds"));
    }
    let projection = given.get("wildcardProjection").and_then(RawValue::as_document);
    match projection {
        Some(_) if wildcard != EVERYTHING => Err(CommandError::failed_to_parse(
            "The field 'wildcardProjection' is only allowed when 'key' has the field '$**'",
        )),
        Some(projection) if projection.is_empty() => Err(CommandError::failed_to_parse(
            "The 'wildcardProjection' field can't be an empty object",
        )),
        Some(projection) => {
            if key.count() > 1 {
                check_apart(projection, &others(key))?;
            }
            check_projection(projection, constants)
        }
        None if key.count() > 1 && wildcard == EVERYTHING => Err(cannot_create(
            "A compound wildcard index on '$**' needs a 'wildcardProjection' that leaves its other \
             fields out",
        )),
        None => check_root(wildcard, &others(key)),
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
            "the nested paths of the wildcardProjection take more than 1 MiB when written in full",
        ));
    }
    match has_flags_only(projection) {
        true => Ok(()),
        false => Err(CommandError::location(
            51271,
            "a wildcardProjection tells which fields are in the index, and computes none",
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

/// The fields that stand beside the wildcard.
fn others(key: RawDoc<'_>) -> Vec<&str> {
    key.iter().map(|field| field.key()).filter(|name| !quire_keys::is_wildcard(name)).collect()
}

/// Refuses a field that is in the index by its name and by the wildcard too.
fn check_root(wildcard: &str, others: &[&str]) -> Result<()> {
    let root = wildcard.strip_suffix(".$**").unwrap_or(wildcard);
    match others.iter().find(|name| quire_keys::is_within(name, root)) {
        Some(name) => Err(CommandError::location(
            7_246_204,
            format!("the field '{name}' of a compound wildcard index is in the wildcard too"),
        )),
        None => Ok(()),
    }
}

/// Refuses a projection that leaves one of the other fields to the wildcard.
fn check_apart(projection: RawDoc<'_>, others: &[&str]) -> Result<()> {
    let (shown, hidden) = sides(projection)?;
    if let Some(name) = others.iter().find(|name| is_in(name, &shown)) {
        return Err(CommandError::location(
            7_246_208,
            format!("the field '{name}' of the index is in its wildcardProjection too"),
        ));
    }
    let left = others.iter().filter(|name| shown.is_empty() && !is_in(name, &hidden));
    let Some(name) = left.min_by(|a, b| a.split('.').cmp(b.split('.'))) else { return Ok(()) };
    // MongoDB goes through both lists in their order, and tells which of them ended.
    let has_more = hidden.iter().any(|path| path.split('.').gt(name.split('.')));
    Err(CommandError::location(
        if has_more { 7_246_209 } else { 7_246_210 },
        format!("the wildcardProjection does not leave out the field '{name}' of the index"),
    ))
}

/// The fields that a projection shows, or else those that it hides.
fn sides(projection: RawDoc<'_>) -> Result<(Vec<&str>, Vec<&str>)> {
    let (mut shown, mut hidden): (Vec<&str>, Vec<&str>) = (Vec::new(), Vec::new());
    for field in projection {
        checkpoint()?;
        let side = if is_shown(field.value()) { &mut shown } else { &mut hidden };
        if let Some(other) = side.iter().find(|other| overlap(field.key(), other)) {
            return Err(CommandError::location(
                7_246_200,
                format!("the wildcardProjection has '{other}' and '{}'", field.key()),
            ));
        }
        side.push(field.key());
    }
    match (&*shown, &*hidden) {
        ([], _) | (_, []) => Ok((shown, hidden)),
        // What is said of `_id` says nothing of the others.
        (_, ["_id"]) => Ok((shown, Vec::new())),
        (["_id"], _) => Ok((Vec::new(), hidden)),
        _ => Err(CommandError::location(
            7_246_211,
            "a wildcardProjection tells which fields are in the index or which are not; only _id may \
             differ",
        )),
    }
}

fn is_in(name: &str, paths: &[&str]) -> bool {
    paths.iter().any(|above| quire_keys::is_within(name, above))
}

fn overlap(a: &str, b: &str) -> bool {
    quire_keys::is_within(a, b) || quire_keys::is_within(b, a)
}

fn is_shown(value: RawValue<'_>) -> bool {
    value.as_bool().unwrap_or_else(|| number(value).is_none_or(|flag| flag != 0.0))
}
