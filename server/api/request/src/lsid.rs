//! Parsing and formatting of logical session ids (`lsid`).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::{Binary, BinarySubtype, Bson, Document, RawDoc, RawValue, doc, fields, uuid_text};
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};

/// The user digest of unauthenticated sessions: the SHA-256 of the empty string.
pub const ANONYMOUS_UID: [u8; 32] = [
    0xe3, 0xb0, 0xc4, 0x42, 0x98, 0xfc, 0x1c, 0x14, 0x9a, 0xfb, 0xf4, 0xc8, 0x99, 0x6f, 0xb9, 0x24,
    0x27, 0xae, 0x41, 0xe4, 0x64, 0x9b, 0x93, 0x4c, 0xa4, 0x95, 0x99, 0x1b, 0x78, 0x52, 0xb8, 0x55,
];

/// Parses an `lsid` document.
pub fn session_key(lsid: RawDoc<'_>) -> Result<SessionKey> {
    let (mut id, mut user) = (None, None);
    for element in lsid {
        match element.key_bytes() {
            // Reject duplicate `lsid` fields: code that reads only the first could attribute the
            // session to another user.
            b"id" if id.is_some() => return Err(duplicate_field("id")),
            b"uid" if user.is_some() => return Err(duplicate_field("uid")),
            b"id" => id = Some(uuid(element.value())?),
            b"uid" => user = Some(digest(element.value())?),
            b"txnNumber" | b"txnUUID" => {
                let name = element.key();
                return Err(CommandError::invalid_options(format!(
                    "internal sessions ('{name}' in lsid) are not supported"
                )));
            }
            _ => {
                let unknown = element.key();
                return Err(fields::unknown(&format!("OperationSessionInfo.lsid.{unknown}")));
            }
        }
    }
    let id = id.ok_or_else(|| fields::missing("OperationSessionInfo.lsid.id"))?;
    Ok(SessionKey { id, user: user.unwrap_or(ANONYMOUS_UID) })
}

fn duplicate_field(name: &str) -> CommandError {
    fields::duplicate(&format!("OperationSessionInfo.lsid.{name}"))
}

fn uuid(value: RawValue<'_>) -> Result<[u8; 16]> {
    match value {
        RawValue::Binary { subtype: 4, bytes } => bytes.try_into().map_err(|_| {
            CommandError::new(
                Code::InvalidUUID,
                "uuid must be a 16-byte binary field with UUID (4) subtype",
            )
        }),
        RawValue::Binary { subtype, .. } => Err(CommandError::type_mismatch(format!(
            "BSON field 'OperationSessionInfo.lsid.id' is the wrong binData type '{}', expected \
             type 'UUID'",
            subtype_name(subtype)
        ))),
        wrong => Err(wrong_type("id", wrong)),
    }
}

/// Parses the `uid` user digest. Access control separately checks whether the client may use it.
fn digest(value: RawValue<'_>) -> Result<[u8; 32]> {
    match value {
        RawValue::Binary { bytes, .. } => bytes.try_into().map_err(|_| {
            CommandError::new(
                Code::UnsupportedFormat,
                format!("Unsupported SHA256Hash hash length: {}", bytes.len()),
            )
        }),
        wrong => Err(wrong_type("uid", wrong)),
    }
}

fn wrong_type(name: &str, value: RawValue<'_>) -> CommandError {
    fields::wrong_type(&format!("OperationSessionInfo.lsid.{name}"), value, "binData")
}

fn subtype_name(subtype: u8) -> &'static str {
    match subtype {
        0 => "general",
        1 => "function",
        2 => "binary",
        3 => "UUID (old)",
        5 => "MD5",
        6 => "encrypt",
        _ => "other",
    }
}

pub fn lsid_of(key: &SessionKey) -> Bson {
    let binary = Binary { subtype: BinarySubtype::Uuid, bytes: key.id.to_vec() };
    Bson::Document(doc! { "id": binary })
}

pub fn full_lsid(key: &SessionKey) -> Document {
    let id = Binary { subtype: BinarySubtype::Uuid, bytes: key.id.to_vec() };
    let user = Binary { subtype: BinarySubtype::Generic, bytes: key.user.to_vec() };
    doc! { "id": id, "uid": user }
}

/// Formats a session id as in MongoDB's error messages, leaving the fields for internal sessions
/// empty.
pub fn format_session(key: &SessionKey) -> String {
    format!("{} - {} -  - ", uuid_text(&key.id), STANDARD.encode(key.user))
}
