//! Conversions between strings and binary data.

use super::options::Format;
use super::{NO_ON_ERROR, failure};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use quire_bson::{Binary, BinarySubtype, Bson};
use quire_errors::{CommandError, Result};

fn missing(from: &str, to: &str) -> CommandError {
    CommandError::location(
        4_341_115,
        format!("Format must be speficied when converting from '{from}' to '{to}'"),
    )
}

pub(super) fn to_text(data: &Binary, format: Option<Format>) -> Result<String> {
    let bytes = &data.bytes;
    let reject = |why: &str| {
        failure(format!("Failed to convert binary data to string {NO_ON_ERROR}: {why}"))
    };
    let uuid = || (data.subtype == BinarySubtype::Uuid).then(|| uuid_text(bytes)).flatten();
    match format.ok_or_else(|| missing("binData", "string"))? {
        Format::Auto => Ok(uuid().unwrap_or_else(|| STANDARD.encode(bytes))),
        Format::Base64 => Ok(STANDARD.encode(bytes)),
        Format::Base64Url => Ok(URL_SAFE_NO_PAD.encode(bytes)),
        Format::Hex => Ok(bytes.iter().map(|byte| format!("{byte:02X}")).collect()),
        Format::Utf8 => String::from_utf8(bytes.clone())
            .map_err(|_| reject("BinData does not represent a valid UTF-8 string")),
        Format::Uuid => uuid().ok_or_else(|| reject("BinData does not represent a valid UUID")),
    }
}

pub(in crate::expression) fn uuid_text(bytes: &[u8]) -> Option<String> {
    (bytes.len() == 16).then(|| quire_bson::uuid_text(bytes))
}

pub(super) fn from_text(
    text: &str,
    subtype: BinarySubtype,
    format: Option<Format>,
) -> Result<Bson> {
    let format = format.ok_or_else(|| missing("string", "binData"))?;
    let reject =
        |why: &str| failure(format!("Failed to parse BinData '{text}' {NO_ON_ERROR}: {why}"));
    if (format == Format::Uuid) != (subtype == BinarySubtype::Uuid) {
        return Err(reject("Only the 'uuid' format is allowed with the UUID subtype"));
    }
    let bytes = match format {
        Format::Auto => return Err(reject("Invalid format 'auto'")),
        Format::Base64 => STANDARD.decode(text).ok(),
        Format::Base64Url => URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok(),
        Format::Hex => from_hex(text),
        Format::Utf8 => Some(text.as_bytes().to_vec()),
        Format::Uuid => uuid_bytes(text),
    };
    let bytes = bytes.ok_or_else(|| reject("the string does not match the specified format"))?;
    Ok(Bson::Binary(Binary { subtype, bytes }))
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits = text.as_bytes();
    if !digits.len().is_multiple_of(2) {
        return None;
    }
    let digit = |b: u8| char::from(b).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
    let byte = |pair: &[u8]| match pair {
        [high, low] => Some(digit(*high)? << 4 | digit(*low)?),
        _ => None,
    };
    digits.chunks(2).map(byte).collect()
}

pub(in crate::expression) fn uuid_bytes(text: &str) -> Option<Vec<u8>> {
    let lengths = text.split('-').map(str::len);
    if lengths.eq([8, 4, 4, 4, 12]) { from_hex(&text.replace('-', "")) } else { None }
}
