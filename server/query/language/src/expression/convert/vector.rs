//! Conversions between numeric arrays and BinData vectors.
//!
//! A vector consists of an element type byte, a byte with the number of padding bits, and the
//! elements.

use super::failure;
use super::options::ByteOrder;
use crate::expression::memory::check_elements;
use quire_bson::{Binary, BinarySubtype, Bson};
use quire_errors::{CommandError, Result};

const BITS: u8 = 0x10;
const BYTES: u8 = 0x03;
const FLOATS: u8 = 0x27;

fn reject<T>(number: i32, why: &str) -> Result<T> {
    Err(CommandError::location(number, why))
}

pub(super) fn to_array(data: &Binary, order: ByteOrder) -> Result<Vec<Bson>> {
    if data.subtype != BinarySubtype::Vector {
        return Err(failure(
            "Conversion from binData to array is only supported for bindata with the vector subtype",
        ));
    }
    let [kind, padding, elements @ ..] = data.bytes.as_slice() else {
        return reject(
            10_506_601,
            "BinData vector must be at least 2 bytes long (element type and padding)",
        );
    };
    let bits = if *kind == BITS { 8 } else { 1 };
    check_elements(elements.len().saturating_mul(bits), "$convert")?;
    match *kind {
        BITS => {
            let bits = elements.iter().flat_map(|byte| (0..8).rev().map(move |at| byte >> at & 1));
            let Some(count) = (elements.len() * 8).checked_sub((*padding).into()) else {
                return reject(10_506_605, "Packed bit vector has more padding than bits");
            };
            Ok(bits.take(count).map(|bit| Bson::Boolean(bit == 1)).collect())
        }
        BYTES | FLOATS if *padding != 0 => {
            reject(10_506_606, "Padding is only allowed in packed bit vectors")
        }
        BYTES => Ok(elements.iter().map(|byte| Bson::Int32(byte.cast_signed().into())).collect()),
        FLOATS => {
            let (floats, rest) = elements.as_chunks::<4>();
            if !rest.is_empty() {
                return reject(10_506_602, "Float vector length is not a multiple of 4 bytes");
            }
            let read = |bytes: &[u8; 4]| match order {
                ByteOrder::Little => f32::from_le_bytes(*bytes),
                ByteOrder::Big => f32::from_be_bytes(*bytes),
            };
            Ok(floats.iter().map(|bytes| Bson::Double(read(bytes).into())).collect())
        }
        _ => reject(
            10_506_600,
            "BinData vector has an unknown element type; expected 0x03 (int8), 0x10 (packed bit) \
             or 0x27 (float32)",
        ),
    }
}

/// Encodes an array as a vector, using the smallest element type that fits all values.
pub(super) fn from_array(items: &[Bson], order: ByteOrder) -> Result<Bson> {
    let kinds: Vec<u8> = items.iter().map(kind_of).collect::<Result<_>>()?;
    let bytes = if kinds.contains(&FLOATS) {
        let floats = items.iter().map(|item| number(item) as f32);
        let written = floats.flat_map(|float| match order {
            ByteOrder::Little => float.to_le_bytes(),
            ByteOrder::Big => float.to_be_bytes(),
        });
        [FLOATS, 0].into_iter().chain(written).collect()
    } else if kinds.contains(&BYTES) {
        let written = items.iter().map(|item| (number(item) as i8).cast_unsigned());
        [BYTES, 0].into_iter().chain(written).collect()
    } else {
        let padding = items.len().next_multiple_of(8) - items.len();
        let written = items.chunks(8).map(|bits| {
            let set = bits.iter().enumerate().filter(|(_, bit)| number(bit) != 0.0);
            set.fold(0, |byte, (at, _)| byte | 0x80 >> at)
        });
        [BITS, padding as u8].into_iter().chain(written).collect()
    };
    Ok(Bson::Binary(Binary { subtype: BinarySubtype::Vector, bytes }))
}

fn kind_of(item: &Bson) -> Result<u8> {
    match item {
        Bson::Boolean(_) | Bson::Int32(0 | 1) => Ok(BITS),
        Bson::Int32(-128..=127) => Ok(BYTES),
        Bson::Int32(_) => {
            Err(failure("Converting a BSON array with integers larger than INT8 is not supported."))
        }
        Bson::Double(x) if x.fract() == 0.0 && (-128.0..128.0).contains(x) => Ok(BYTES),
        Bson::Double(_) => Ok(FLOATS),
        _ => Err(failure(
            "Converting array to BinData requires an array with numeric or bool content",
        )),
    }
}

fn number(item: &Bson) -> f64 {
    match item {
        Bson::Boolean(flag) => f64::from(u8::from(*flag)),
        Bson::Int32(n) => f64::from(*n),
        Bson::Double(x) => *x,
        _ => 0.0,
    }
}
