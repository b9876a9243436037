//! The `$jsonSchema` keywords `encrypt` and `encryptMetadata`, for client-side field level encryption.
//!
//! The client encrypts. The server only checks that a value is a ciphertext, and reads the type of the
//! plaintext from its header. See
//! <https://www.mongodb.com/docs/manual/core/csfle/reference/server-side-schema/>.

use super::parse::{bson_type, must_be};
use super::{Test, nested_schemas};
use crate::filter::element::TypeSet;
use quire_bson::{RawDoc, RawElement, RawValue, fields};
use quire_errors::{CommandError, Result};

const UUID_SUBTYPE: u8 = 4;
const ENCRYPTED_SUBTYPE: u8 = 6;

/// A ciphertext begins with its algorithm (1 or 2), the UUID of its key, and the type of the plaintext.
const PLAINTEXT_TYPE_OFFSET: usize = 17;

const ALGORITHMS: [&str; 2] =
    ["AEAD_AES_256_CBC_HMAC_SHA_512-Deterministic", "AEAD_AES_256_CBC_HMAC_SHA_512-Random"];

/// Returns why `value` does not satisfy `encrypt`, or `None` if it does.
pub(super) fn violation(types: Option<TypeSet>, value: RawValue<'_>) -> Option<&'static str> {
    let RawValue::Binary { subtype: ENCRYPTED_SUBTYPE, bytes } = value else {
        return Some("value was not encrypted");
    };
    let types = types?;
    match (bytes.first(), bytes.get(PLAINTEXT_TYPE_OFFSET)) {
        (Some(1 | 2), Some(tag)) if types.has_tag(*tag) => None,
        _ => Some("encrypted value has wrong type"),
    }
}

/// Returns true if `encrypt` or `encryptMetadata` occurs at any level.
pub(crate) fn is_used(schema: RawDoc<'_>) -> bool {
    schema.iter().any(|keyword| {
        matches!(keyword.key(), "encrypt" | "encryptMetadata")
            || nested_schemas(keyword).any(is_used)
    })
}

pub(super) fn encrypt(keyword: RawElement<'_>, schema: RawDoc<'_>) -> Result<Test> {
    let conflicts = ["type", "bsonType", "encryptMetadata"];
    if let Some(other) = conflicts.into_iter().find(|other| schema.get(other).is_some()) {
        return Err(CommandError::failed_to_parse(format!(
            "$jsonSchema keyword 'encrypt' cannot be used in conjunction with '{other}'"
        )));
    }
    let mut types = None;
    for option in options(keyword)? {
        match (option.key(), option.value()) {
            ("bsonType", RawValue::Array(names)) if names.is_empty() => {
                types = Some(TypeSet::default());
            }
            ("bsonType", _) => types = Some(bson_type(option)?),
            _ => check_key_option(keyword, option)?,
        }
    }
    Ok(Test::Encrypted(types))
}

/// `encryptMetadata` holds defaults for the client. It constrains no value.
pub(super) fn metadata(keyword: RawElement<'_>, _: RawDoc<'_>) -> Result<Test> {
    let options = options(keyword)?;
    if options.is_empty() {
        return Err(CommandError::failed_to_parse(
            "$jsonSchema keyword 'encryptMetadata' cannot be an empty object",
        ));
    }
    options.iter().try_for_each(|option| check_key_option(keyword, option))?;
    Ok(Test::Nothing)
}

fn options(keyword: RawElement<'_>) -> Result<RawDoc<'_>> {
    keyword.value().as_document().ok_or_else(|| must_be(keyword, "an object"))
}

/// Validates `algorithm` and `keyId`, and rejects every other option.
fn check_key_option(keyword: RawElement<'_>, option: RawElement<'_>) -> Result<()> {
    let field = format!("{}.{}", keyword.key(), option.key());
    let invalid = |expected: &str| {
        Err(CommandError::bad_value(format!("$jsonSchema field '{field}' must be {expected}")))
    };
    match (option.key(), option.value()) {
        ("algorithm", RawValue::Null) => Ok(()),
        ("algorithm", RawValue::String(name)) if ALGORITHMS.contains(&name) => Ok(()),
        ("algorithm", _) => invalid(&ALGORITHMS.join(" or ")),
        ("keyId", RawValue::String(pointer)) if is_json_pointer(pointer) => Ok(()),
        ("keyId", RawValue::Array(keys)) if keys.iter().all(|key| is_uuid(key.value())) => Ok(()),
        ("keyId", _) => invalid("a JSON pointer or an array of UUIDs"),
        _ => Err(fields::unknown(&field)),
    }
}

/// RFC 6901: `~` occurs only in the escapes `~0` and `~1`.
fn is_json_pointer(text: &str) -> bool {
    text.starts_with('/') && text.split('~').skip(1).all(|rest| rest.starts_with(['0', '1']))
}

fn is_uuid(value: RawValue<'_>) -> bool {
    matches!(value, RawValue::Binary { subtype: UUID_SUBTYPE, bytes } if bytes.len() == 16)
}
