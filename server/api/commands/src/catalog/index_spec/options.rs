//! Validation of index options: names, types and allowed combinations.

use super::super::engine_settings;
use super::{cannot_create, partial, text, wildcard, wrong_type};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, as_exact_i64, shell_text};
use quire_errors::{Code, CommandError, Result};
use quire_query::{Constants, ValueOrder};
use quire_request::arguments::{integer, number};
use std::sync::Arc;

#[derive(Clone, Copy)]
enum Kind {
    Flag,
    StrictFlag,
    Number,
    Text,
    Object,
}

/// Each option's name, type, and whether it is stored. Options of unsupported index types are
/// included, so that the error names the index type rather than the option.
const OPTIONS: &[(&str, Kind, bool)] = &[
    ("2dsphereIndexVersion", Kind::Number, true),
    ("background", Kind::Flag, true),
    ("bits", Kind::Number, true),
    ("bucketSize", Kind::Number, true),
    ("coarsestIndexedLevel", Kind::Number, true),
    ("collation", Kind::Object, false),
    ("default_language", Kind::Text, true),
    ("dropDups", Kind::Flag, false),
    ("expireAfterSeconds", Kind::Number, true),
    ("finestIndexedLevel", Kind::Number, true),
    ("hidden", Kind::StrictFlag, true),
    ("key", Kind::Object, false),
    ("language_override", Kind::Text, true),
    ("max", Kind::Number, true),
    ("min", Kind::Number, true),
    ("name", Kind::Text, false),
    ("ns", Kind::Text, false),
    ("partialFilterExpression", Kind::Object, true),
    ("prepareUnique", Kind::Flag, true),
    ("sparse", Kind::Flag, true),
    ("storageEngine", Kind::Object, true),
    ("textIndexVersion", Kind::Number, true),
    ("unique", Kind::Flag, true),
    ("v", Kind::Number, false),
    ("weights", Kind::Object, true),
    ("wildcardProjection", Kind::Object, true),
];

const ID_INDEX_OPTIONS: [&str; 5] = ["key", "name", "ns", "v", "collation"];

fn find(name: &str) -> Option<&'static (&'static str, Kind, bool)> {
    OPTIONS.iter().find(|(option, _, _)| *option == name)
}

/// Rejects options that are unknown, have the wrong type, or conflict with each other.
pub fn check(
    spec: RawDoc<'_>,
    key: RawDoc<'_>,
    on_id: bool,
    constants: &Arc<Constants>,
) -> Result<()> {
    for element in spec {
        let (name, value) = (element.key(), element.value());
        let Some((_, kind, _)) = find(name) else {
            return Err(not_valid(spec, name, "an"));
        };
        if on_id && !ID_INDEX_OPTIONS.contains(&name) {
            return Err(not_valid(spec, name, "an _id"));
        }
        if name != "expireAfterSeconds" {
            check_kind(name, value, *kind)?;
        }
    }
    check_type_specific_options(spec, key)?;
    if let Some(settings) = spec.get("storageEngine").and_then(RawValue::as_document) {
        if settings.is_empty() {
            return Err(cannot_create("Empty \"storageEngine\" options are invalid."));
        }
        engine_settings::check(settings)?;
    }
    wildcard::check(spec, key, constants)?;
    let flag = |name: &str| spec.get(name).is_some_and(is_true);
    let hashed = key.iter().any(|field| field.value().as_str() == Some("hashed"));
    if hashed && flag("unique") {
        return Err(CommandError::location(
            16764,
            "Currently hashed indexes cannot guarantee uniqueness. Use a regular index.",
        ));
    }
    if flag("unique") && flag("prepareUnique") {
        return Err(cannot_create("index cannot be both unique and prepared to be unique"));
    }
    if let Some(filter) = spec.get("partialFilterExpression").and_then(RawValue::as_document) {
        if flag("sparse") {
            return Err(cannot_create(
                "cannot mix \"partialFilterExpression\" and \"sparse\" options",
            ));
        }
        partial::check(filter, constants)?;
    }
    check_expiry(spec, key)
}

/// Rejects options that belong to a different index type.
fn check_type_specific_options(spec: RawDoc<'_>, key: RawDoc<'_>) -> Result<()> {
    if spec.get("weights").is_some() && !text::is_text(key) {
        return Err(cannot_create("The field 'weights' is only allowed in a text index"));
    }
    if spec.get("wildcardProjection").is_some() && wildcard::wildcard(key).is_none() {
        return Err(CommandError::bad_value(
            "The field 'wildcardProjection' is only allowed in a wildcard index",
        ));
    }
    Ok(())
}

/// Returns the specification with unknown options removed.
pub fn strip_unknown_options(spec: RawDoc<'_>) -> DocBuf {
    let mut b = DocBuilder::new();
    for element in spec.iter().filter(|element| find(element.key()).is_some()) {
        b.append_element(element);
    }
    b.finish()
}

/// Returns the index's collation, defaulting to the collection's.
pub fn order(spec: RawDoc<'_>, inherited: &ValueOrder) -> Result<ValueOrder> {
    let own = spec.get("collation").and_then(RawValue::as_document);
    if own.is_some_and(RawDoc::is_empty) {
        return Err(CommandError::bad_value("The field 'collation' cannot be an empty object."));
    }
    Ok(crate::crud::read_collation(own)?.unwrap_or_else(|| inherited.clone()))
}

fn not_valid(spec: RawDoc<'_>, name: &str, kind: &str) -> CommandError {
    CommandError::new(
        Code::InvalidIndexSpecificationOption,
        format!(
            "The field '{name}' is not valid for {kind} index specification. Specification: {}",
            shell_text(spec)
        ),
    )
}

fn check_kind(name: &str, value: RawValue<'_>, kind: Kind) -> Result<()> {
    let fits = match kind {
        // Invalid weights are rejected later, with a more specific error.
        Kind::Object if name == "weights" => {
            matches!(value, RawValue::Document(_) | RawValue::Array(_) | RawValue::String(_))
        }
        Kind::Flag => value.is_number() || value.as_bool().is_some(),
        Kind::StrictFlag => value.as_bool().is_some(),
        Kind::Number => value.is_number(),
        Kind::Text => value.as_str().is_some(),
        Kind::Object => value.as_document().is_some(),
    };
    if fits {
        return Ok(());
    }
    Err(match kind {
        Kind::Flag => CommandError::type_mismatch(format!(
            "The field '{name}' has value {name}: {}, which is not convertible to bool",
            quire_bson::shell_value(value)
        )),
        Kind::StrictFlag => wrong_type(name, value, "bool"),
        Kind::Number => wrong_type(name, value, "number"),
        Kind::Text => wrong_type(name, value, "string"),
        Kind::Object => wrong_type(name, value, "object"),
    })
}

pub fn is_true(value: RawValue<'_>) -> bool {
    value.as_bool().unwrap_or_else(|| number(value).is_some_and(|x| x != 0.0))
}

/// Validates a TTL index: it needs a valid `expireAfterSeconds` and a single field.
fn check_expiry(spec: RawDoc<'_>, key: RawDoc<'_>) -> Result<()> {
    let Some(seconds) = spec.get("expireAfterSeconds") else { return Ok(()) };
    let with_spec =
        |text: String| cannot_create(format!("{text}. Index spec: {}", shell_text(spec)));
    if !seconds.is_number() {
        return Err(with_spec(format!(
            "TTL index 'expireAfterSeconds' option must be numeric, but received a type of '{}'",
            seconds.type_name()
        )));
    }
    if let Err(error) = expire_after(seconds) {
        return Err(with_spec(error.message().trim_end_matches('.').to_owned()));
    }
    if key.count() > 1 {
        return Err(with_spec(
            "TTL indexes are single-field indexes, compound indexes do not support TTL".to_owned(),
        ));
    }
    Ok(())
}

/// Parses and range-checks `expireAfterSeconds`.
pub fn expire_after(value: RawValue<'_>) -> Result<i32> {
    // MongoDB accepts NaN and treats it as "never expire".
    if number(value).is_some_and(f64::is_nan) {
        return Ok(i32::MAX);
    }
    let seconds = integer(value).unwrap_or(-1);
    if seconds < 0 {
        return Err(CommandError::invalid_options(
            "TTL index 'expireAfterSeconds' option cannot be less than 0",
        ));
    }
    i32::try_from(seconds).map_err(|_| {
        CommandError::invalid_options(format!(
            "TTL index 'expireAfterSeconds' option must be within an acceptable range, try a \
                 different number than {seconds}"
        ))
    })
}

/// Returns the index version to report. All versions have the same storage format.
pub fn version(spec: RawDoc<'_>) -> Result<i32> {
    if spec.get("v").is_some_and(|v| as_exact_i64(v).is_none()) {
        return Err(CommandError::bad_value(
            "Index version must be representable as a 32-bit integer",
        ));
    }
    match spec.get("v").map(integer) {
        None | Some(Some(2)) => Ok(2),
        Some(Some(1)) => Ok(1),
        Some(other) => Err(cannot_create(format!(
            "Invalid index specification {}; cannot create an index with v={}",
            shell_text(spec),
            other.unwrap_or(0)
        ))),
    }
}

/// Appends the index options to store, in the client's order. `own` lists type-specific options,
/// which are handled elsewhere.
pub fn append(spec: RawDoc<'_>, own: &[&str], b: &mut DocBuilder) {
    for element in spec.iter().filter(|element| !own.contains(&element.key())) {
        match (element.key(), find(element.key())) {
            ("expireAfterSeconds", _) => {
                let seconds = expire_after(element.value()).unwrap_or(i32::MAX);
                b.append_i32("expireAfterSeconds", seconds);
            }
            // MongoDB stores `unique`, `hidden` and `prepareUnique` only if they are true.
            ("unique" | "hidden" | "prepareUnique", _) if !is_true(element.value()) => {}
            (name, Some((_, Kind::Flag, true))) => {
                b.append_bool(name, is_true(element.value()));
            }
            (_, Some((_, _, true))) => {
                b.append_element(element);
            }
            _ => {}
        }
    }
}
