//! Rejects duplicate keywords, types and `enum` values in a `$jsonSchema`.
//!
//! Schemas already stored in the catalog skip these checks, since rejecting them would make their
//! collections unwritable.

use super::{duplicate, nested_schemas};
use quire_bson::{RawDoc, RawValue};
use quire_errors::{CommandError, Result};

/// Checks an already parsed schema and its subschemas for duplicates.
pub(super) fn check(schema: RawDoc<'_>) -> Result<()> {
    // This quadratic search for duplicate keywords stays small, because there are few valid
    // keywords and the first duplicate ends it.
    for (n, element) in schema.iter().enumerate() {
        let keyword = element.key();
        if schema.iter().take(n).any(|before| before.key() == keyword) {
            return Err(CommandError::failed_to_parse(format!(
                "Duplicate $jsonSchema keyword: {keyword}"
            )));
        }
        match (keyword, element.value()) {
            ("bsonType" | "type", RawValue::Array(names)) => check_types(keyword, names)?,
            ("enum", RawValue::Array(values)) if duplicate(values)?.is_some() => {
                return Err(CommandError::failed_to_parse(
                    "$jsonSchema keyword 'enum' array cannot contain duplicate values.",
                ));
            }
            _ => nested_schemas(element).try_for_each(check)?,
        }
    }
    Ok(())
}

fn check_types(keyword: &str, names: RawDoc<'_>) -> Result<()> {
    let names = || names.iter().filter_map(|name| name.value().as_str());
    for (n, name) in names().enumerate() {
        if names().take(n).any(|before| before == name) {
            return Err(CommandError::failed_to_parse(format!(
                "$jsonSchema keyword '{keyword}' has duplicate value: {name}"
            )));
        }
    }
    Ok(())
}
