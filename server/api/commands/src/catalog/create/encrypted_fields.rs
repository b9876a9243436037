//! The `encryptedFields` option of `create` (Queryable Encryption). It is validated as in MongoDB
//! and then rejected as unsupported.

use super::options::{CappedOptions, unsupported};
use quire_bson::{FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};

const UUID: u8 = 4;

/// Validates `encryptedFields` and returns whether the option is present.
pub(super) fn read(arguments: &mut FieldReader<'_>) -> Result<bool> {
    let Some(option) = arguments.optional_doc("encryptedFields")? else { return Ok(false) };
    let mut option = FieldReader::arguments("create.encryptedFields", option)?;
    option.optional_str("escCollection")?;
    option.optional_str("ecocCollection")?;
    for field in option.array("fields")? {
        match field.value() {
            RawValue::Document(field) => check_field(field)?,
            other => return Err(option.wrong_type("fields", other, "object")),
        }
    }
    option.finish()?;
    Ok(true)
}

fn check_field(field: RawDoc<'_>) -> Result<()> {
    let mut field = FieldReader::arguments("create.encryptedFields.fields", field)?;
    match field.take("keyId").ok_or_else(|| field.missing("keyId"))? {
        RawValue::Binary { subtype: UUID, .. } => {}
        other => return Err(field.wrong_type("keyId", other, "UUID")),
    }
    field.str("path")?;
    field.optional_str("bsonType")?;
    field.ignore("queries");
    field.finish()
}

/// Returns the error for creating a collection with encrypted fields.
pub(super) fn rejection(cap: &CappedOptions, is_plain: bool, in_replica_set: bool) -> CommandError {
    let error = |code, text: &str| CommandError::location(code, text);
    if cap.capped {
        return error(6_367_301, "Encrypted fields cannot be used with capped collections");
    }
    if !is_plain {
        return error(
            6_346_401,
            "Encrypted fields cannot be used with views or timeseries collections",
        );
    }
    if !in_replica_set {
        return error(6_346_402, "Encrypted collections are not supported on standalone");
    }
    unsupported("collections with encrypted fields")
}
