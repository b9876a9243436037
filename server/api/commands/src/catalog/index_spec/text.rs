//! Normalisation of text index specifications.
//!
//! | requested | stored |
//! |---|---|
//! | `key: {a: 1, b: "text", c: "text"}` | `key: {a: 1, _fts: "text", _ftsx: 1}` |
//! | `weights: {c: 5}` | `weights: {b: 1, c: 5}`: all indexed text fields, sorted by name |
//! | omitted | defaults for `default_language`, `language_override` and `textIndexVersion` |
//!
//! The stored form is also valid input, which restore tools rely on.

use super::cannot_create;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_query::TextLanguage;
use quire_query::interruption::checkpoint;
use quire_request::arguments::{integer, number};
use std::collections::BTreeMap;

/// In a stored text index key pattern, `_fts` stands for the search terms and `_ftsx` for their
/// scores.
const TERMS_FIELD: &str = "_fts";
const SCORE_FIELD: &str = "_ftsx";
const TEXT: &str = "text";
const ALL_FIELDS: &str = "$**";
/// The text index version that Quire implements, whichever version the client requests.
const VERSION: i32 = 3;
/// Exclusive upper bound of a field's weight.
const WEIGHT_END: f64 = 100_000.0;

pub fn is_text(key: RawDoc<'_>) -> bool {
    key.iter().any(|field| field.value().as_str() == Some(TEXT))
}

/// Returns the stored form of a text index's key pattern.
pub fn key(spec: RawDoc<'_>) -> Result<DocBuf> {
    let mut key = DocBuilder::new();
    let mut has_text = false;
    let mut in_text_fields = false;
    for field in spec {
        let is_text_field = field.value().as_str() == Some(TEXT) || field.key() == SCORE_FIELD;
        if is_text_field && !in_text_fields {
            if has_text {
                return Err(cannot_create("'text' fields in index must all be adjacent"));
            }
            key.append_str(TERMS_FIELD, TEXT).append_i32(SCORE_FIELD, 1);
            has_text = true;
        }
        if !is_text_field {
            if number(field.value()).is_none_or(|order| order.abs() != 1.0) {
                return Err(cannot_create(
                    "expected value 1 or -1 for non-text key in compound index",
                ));
            }
            key.append_element(field);
        }
        in_text_fields = is_text_field;
    }
    Ok(key.finish())
}

/// Validates and appends the text index options, filling in defaults.
pub fn append(spec: RawDoc<'_>, b: &mut DocBuilder) -> Result<()> {
    let weights = weights(spec)?;
    b.append_with("weights", |kept| {
        for (path, weight) in &weights {
            kept.append_i32(path, *weight);
        }
    });
    let text = |name: &str| spec.get(name).and_then(RawValue::as_str);
    let language = text("default_language").unwrap_or("english");
    if TextLanguage::find(language).is_none() {
        return Err(cannot_create("default_language is not valid"));
    }
    let field = text("language_override").unwrap_or("language");
    if field.is_empty() || field.starts_with('$') || field.contains('.') {
        return Err(cannot_create("language_override is not valid"));
    }
    let version = spec.get("textIndexVersion").map_or(Some(i64::from(VERSION)), integer);
    let Some(Ok(version @ 1..=VERSION)) = version.map(i32::try_from) else {
        return Err(cannot_create(format!("bad textIndexVersion: {}", version.unwrap_or(0))));
    };
    b.append_str("default_language", language);
    b.append_str("language_override", field);
    b.append_i32("textIndexVersion", version);
    Ok(())
}

pub const OWN_OPTIONS: &[&str] =
    &["weights", "default_language", "language_override", "textIndexVersion"];

fn weights(spec: RawDoc<'_>) -> Result<BTreeMap<String, i32>> {
    let key = spec.get("key").and_then(RawValue::as_document).unwrap_or(RawDoc::EMPTY);
    let fields = key.iter().filter(|field| field.value().as_str() == Some(TEXT));
    let fields = fields.filter(|field| field.key() != TERMS_FIELD);
    let mut weights: BTreeMap<String, i32> =
        fields.map(|field| (field.key().to_owned(), 1)).collect();
    match spec.get("weights") {
        None => {}
        Some(RawValue::String(ALL_FIELDS)) => _ = weights.insert(ALL_FIELDS.to_owned(), 1),
        Some(RawValue::Document(own)) => {
            for field in own {
                checkpoint()?;
                check_path(field.key())?;
                weights.insert(field.key().to_owned(), weight(field.value())?);
            }
        }
        Some(_) => return Err(cannot_create("text index option 'weights' must be an object")),
    }
    match weights.is_empty() {
        true => Err(cannot_create("text index requires at least one field with a weight")),
        false => Ok(weights),
    }
}

fn weight(value: RawValue<'_>) -> Result<i32> {
    let Some(weight) = number(value) else {
        return Err(cannot_create("weight for text index needs numeric type"));
    };
    // Weights are truncated to integers, and a weight of zero would exclude the field.
    if (1.0..WEIGHT_END).contains(&weight) {
        return Ok(weight as i32);
    }
    Err(cannot_create(format!(
        "text index weight must be in the exclusive interval (0,{WEIGHT_END}) but found: {weight}"
    )))
}

fn check_path(path: &str) -> Result<()> {
    let is_bad = |part: &str| part.is_empty() || part.starts_with('$');
    match path != ALL_FIELDS && path.split('.').any(is_bad) {
        true => Err(cannot_create(format!("Invalid field path '{path}' in text index weights"))),
        false => Ok(()),
    }
}

/// Rejects a collation on a text index.
pub fn check_collation(has_collation: bool) -> Result<(), CommandError> {
    match has_collation {
        true => Err(cannot_create(
            "Index type 'text' does not support collation; specify {locale: \"simple\"}",
        )),
        false => Ok(()),
    }
}
