//! Validation of index key patterns.

use super::cannot_create;
use quire_bson::{RawDoc, RawElement, RawValue, shell_text};
use quire_documents::FIELDS_MAX;
use quire_errors::{CommandError, Result};
use quire_query::plan::KEY_PATTERN_BYTES_MAX;
use quire_request::arguments::number;

/// Rejects key patterns that MongoDB rejects, and those that no query could use.
pub fn check(key: RawDoc<'_>) -> Result<()> {
    if key.is_empty() {
        return Err(cannot_create("Index keys cannot be an empty object."));
    }
    if key.as_bytes().len() > KEY_PATTERN_BYTES_MAX {
        return Err(cannot_create("Index key pattern too large."));
    }
    if key.count() > FIELDS_MAX {
        return Err(CommandError::location(13103, "too many compound keys"));
    }
    let mut hashed = 0;
    let mut plugin = None;
    for (n, field) in key.iter().enumerate() {
        if key.iter().take(n).any(|before| before.key() == field.key()) {
            return Err(CommandError::bad_value(format!(
                "Index key pattern {} has the field '{}' twice",
                shell_text(key),
                field.key()
            )));
        }
        check_path(field)?;
        check_value(field.value())?;
        let is_wildcard = quire_keys::is_wildcard(field.key());
        hashed += usize::from(field.value().as_str() == Some("hashed"));
        if let Some(kind) = field.value().as_str().or(is_wildcard.then_some("wildcard"))
            && *plugin.get_or_insert(kind) != kind
        {
            return Err(cannot_create("Can't use more than one index plugin for a single index."));
        }
    }
    if hashed > 1 {
        return Err(CommandError::location(
            31303,
            format!(
                "A maximum of one index field is allowed to be hashed but found {hashed} for \
                 'key' {}",
                shell_text(key)
            ),
        ));
    }
    if is_id_pattern(key) && !is_on_id(key) {
        return Err(CommandError::bad_value(format!(
            "The field 'key' for an _id index must be {{_id: 1}}, but got {}",
            shell_text(key)
        )));
    }
    Ok(())
}

fn check_value(value: RawValue<'_>) -> Result<()> {
    match value {
        RawValue::String("hashed" | "text" | "2d" | "2dsphere") => Ok(()),
        RawValue::String("") => {
            Err(cannot_create("Values in the index key pattern cannot be empty strings"))
        }
        RawValue::String("wildcard") => Err(CommandError::location(
            7_246_202,
            "A wildcard index is specified by the field '$**', not by the value 'wildcard'",
        )),
        RawValue::String(other) => Err(cannot_create(format!("Unknown index plugin '{other}'"))),
        value => match number(value) {
            Some(x) if x.is_nan() => {
                Err(cannot_create("Values in the index key pattern cannot be NaN."))
            }
            Some(0.0) => Err(cannot_create("Values in the index key pattern cannot be 0.")),
            Some(_) => Ok(()),
            None => Err(cannot_create(format!(
                "Values in v:2 index key pattern cannot be of type {}. Only numbers > 0, numbers \
                 < 0, and strings are allowed.",
                value.type_name()
            ))),
        },
    }
}

/// Rejects invalid field paths in a key pattern. `$**` may end a wildcard path, or stand alone in a
/// text index.
fn check_path(field: RawElement<'_>) -> Result<()> {
    let (path, kind) = (field.key(), field.value().as_str());
    if path == "$**" && kind.is_none_or(|kind| kind == "text") {
        return Ok(());
    }
    if path == "_fts" && kind != Some("text") {
        return Err(cannot_create("Index key contains an illegal field name: '_fts'"));
    }
    if path.matches('.').count() > 255 {
        let message = "Field paths cannot contain more than 255 '.'";
        return Err(CommandError::location(10_396_001, message));
    }
    let path = path.strip_suffix(".$**").filter(|_| kind.is_none()).unwrap_or(path);
    if path.split('.').any(str::is_empty) {
        return Err(cannot_create("Index keys cannot contain an empty field."));
    }
    // Only DBRef fields may start with `$`.
    let is_of_reference = |part: &str| ["$id", "$ref", "$db"].contains(&part);
    let mut with_dollar = path.split('.').enumerate().filter(|(_, part)| part.starts_with('$'));
    if with_dollar.any(|(n, part)| n == 0 || !is_of_reference(part)) {
        return Err(cannot_create(
            "Index key contains an illegal field name: field name starts with '$'.",
        ));
    }
    Ok(())
}

fn is_id_pattern(key: RawDoc<'_>) -> bool {
    let mut fields = key.iter();
    matches!(
        (fields.next(), fields.next()),
        (Some(field), None) if field.key() == "_id"
            && number(field.value()).is_some_and(|x| x.abs() == 1.0)
    )
}

pub fn is_on_id(key: RawDoc<'_>) -> bool {
    is_id_pattern(key) && key.get("_id").and_then(number) == Some(1.0)
}
