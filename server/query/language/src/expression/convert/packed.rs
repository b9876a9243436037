//! Conversions between numbers and their binary representation in BinData.

use super::options::ByteOrder;
use super::{failure, unsupported};
use quire_bson::{Binary, BinarySubtype, Bson};
use quire_errors::{CommandError, Result};

pub(super) fn from_number(value: &Bson, subtype: BinarySubtype, order: ByteOrder) -> Result<Bson> {
    let mut bytes = match value {
        Bson::Int32(n) => n.to_le_bytes().to_vec(),
        Bson::Int64(n) => n.to_le_bytes().to_vec(),
        Bson::Double(x) => x.to_le_bytes().to_vec(),
        other => return Err(unsupported(other, "binData")),
    };
    if order == ByteOrder::Big {
        bytes.reverse();
    }
    Ok(Bson::Binary(Binary { subtype, bytes }))
}

fn to_little_endian(data: &Binary, order: ByteOrder) -> Vec<u8> {
    let mut bytes = data.bytes.clone();
    if order == ByteOrder::Big {
        bytes.reverse();
    }
    bytes
}

fn wrong_length(data: &Binary) -> CommandError {
    failure(format!(
        "Failed to convert binary data to number in $convert because of invalid length: {}",
        data.bytes.len()
    ))
}

/// Decodes an integer of 1, 2, 4 or 8 bytes, up to `max_bytes`.
pub(super) fn to_integer(data: &Binary, order: ByteOrder, max_bytes: usize) -> Result<i64> {
    let bytes = to_little_endian(data, order);
    let whole = match *bytes.as_slice() {
        [a] => i64::from(i8::from_le_bytes([a])),
        [a, b] => i64::from(i16::from_le_bytes([a, b])),
        [a, b, c, d] => i64::from(i32::from_le_bytes([a, b, c, d])),
        [a, b, c, d, e, f, g, h] if max_bytes == 8 => i64::from_le_bytes([a, b, c, d, e, f, g, h]),
        _ => return Err(wrong_length(data)),
    };
    Ok(whole)
}

/// Decodes a floating-point number of 4 or 8 bytes.
pub(super) fn to_double(data: &Binary, order: ByteOrder) -> Result<f64> {
    let bytes = to_little_endian(data, order);
    match *bytes.as_slice() {
        [a, b, c, d] => Ok(f64::from(f32::from_le_bytes([a, b, c, d]))),
        [a, b, c, d, e, f, g, h] => Ok(f64::from_le_bytes([a, b, c, d, e, f, g, h])),
        _ => Err(wrong_length(data)),
    }
}
