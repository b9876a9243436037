//! Rejects `$`-prefixed field names in inserts, replacements and updates when emulating a version
//! before 5.0.

use super::{Behaviour, EmulatedVersion};
use quire_bson::{RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};

/// Update operators that store the values supplied by the client unchanged.
const SETTERS: &[&str] = &["$set", "$setOnInsert"];

/// DBRef field names, which are always allowed.
const DBREF_FIELDS: &[&str] = &["$ref", "$id", "$db"];

/// Returns the check for inserted documents, or `None` if the emulated version allows `$`-prefixed
/// names.
pub fn insert_check(version: EmulatedVersion) -> Option<fn(RawDoc<'_>) -> Result<()>> {
    (!version.has(Behaviour::DollarNames)).then_some(check_insert)
}

/// Rejects `$`-prefixed field names in an inserted document. Only top-level names are checked, as
/// in MongoDB before 5.0.
fn check_insert(document: RawDoc<'_>) -> Result<()> {
    match document.iter().find(|element| element.key().starts_with('$')) {
        None => Ok(()),
        Some(element) => Err(CommandError::bad_value(format!(
            "Document can't have $ prefixed field names: {}",
            element.key()
        ))),
    }
}

/// Rejects an update that would store `$`-prefixed field names.
pub fn check_update(version: EmulatedVersion, update: RawValue<'_>) -> Result<()> {
    let RawValue::Document(update) = update else { return Ok(()) };
    if version.has(Behaviour::DollarNames) {
        return Ok(());
    }
    let is_replacement = update.nth(0).is_none_or(|first| !first.key().starts_with('$'));
    if is_replacement {
        return check_document(update, &mut Vec::new());
    }
    let setters = update.iter().filter(|operator| SETTERS.contains(&operator.key()));
    for fields in setters.filter_map(|operator| operator.value().as_document()) {
        for field in fields {
            check_value(field.value(), &mut vec![field.key()])?;
        }
    }
    Ok(())
}

/// Rejects `$`-prefixed field names at any depth. Recursion is bounded because BSON validation
/// limits nesting.
fn check_document<'a>(document: RawDoc<'a>, path: &mut Vec<&'a str>) -> Result<()> {
    for element in document {
        let name = element.key();
        path.push(name);
        if name.starts_with('$') && !DBREF_FIELDS.contains(&name) {
            let path = path.join(".");
            return Err(CommandError::new(
                Code::DollarPrefixedFieldName,
                format!(
                    "The dollar ($) prefixed field '{name}' in '{path}' is not valid for storage."
                ),
            ));
        }
        check_value(element.value(), path)?;
        path.pop();
    }
    Ok(())
}

fn check_value<'a>(value: RawValue<'a>, path: &mut Vec<&'a str>) -> Result<()> {
    match value {
        RawValue::Document(inner) | RawValue::Array(inner) => check_document(inner, path),
        _ => Ok(()),
    }
}
