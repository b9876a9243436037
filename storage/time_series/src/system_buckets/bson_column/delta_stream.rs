//! Delta decoding for the values of a BSON column.
//!
//! Each value is mapped to an integer. Dates, timestamps and ObjectIds use delta-of-delta encoding.
//! Doubles are scaled to integers by a power of ten that can change between blocks.

use super::invalid_column;
use super::simple8b::Simple8bDecoder;
use quire_bson::RawElement;
use quire_errors::Result;

const DOUBLE: u8 = 0x01;
const STRING: u8 = 0x02;
const BINARY: u8 = 0x05;
const OBJECT_ID: u8 = 0x07;
const BOOLEAN: u8 = 0x08;
const DATE: u8 = 0x09;
const CODE: u8 = 0x0D;
const INT32: u8 = 0x10;
const TIMESTAMP: u8 = 0x11;
const INT64: u8 = 0x12;
const DECIMAL: u8 = 0x13;

/// Positions of the ObjectId bytes that are packed into an integer for delta encoding, fastest
/// changing first. The other five bytes are constant.
const OBJECT_ID_BYTES: [usize; 7] = [11, 3, 10, 2, 9, 1, 0];

/// Maximum length of a string or binary value that can be delta-encoded.
const TEXT_MAX: usize = 16;

pub(super) type TrackedValue = (u8, Vec<u8>);

/// Decodes one stream of literal and delta-encoded values.
#[derive(Default)]
pub(super) struct DeltaStream<'a> {
    /// The most recently decoded value, ignoring missing ones.
    last: Option<TrackedValue>,
    /// True if the last decoded value is a literal (not a delta) that has not been returned yet.
    is_next: bool,
    /// Whether the current time series measurement has a value in this column.
    is_present: bool,
    number: i128,
    step: i128,
    /// Scale factor for doubles; `None` if their raw bits are delta-encoded.
    scale: Option<f64>,
    steps: Simple8bDecoder<'a>,
}

impl<'a> DeltaStream<'a> {
    /// Creates a decoder whose deltas are relative to the given previous value.
    pub(super) fn after(last: Option<TrackedValue>) -> DeltaStream<'a> {
        let number = last.as_ref().map_or(0, |(tag, value)| number_of(*tag, value));
        DeltaStream { last, number, ..DeltaStream::default() }
    }

    /// Loads the next block from the column: a literal or Simple-8b deltas.
    pub(super) fn load(&mut self, rest: &mut &'a [u8]) -> Result<()> {
        let (&control, after) = rest.split_first().ok_or_else(invalid_column)?;
        let scale = match control {
            0x00..=0x1F | 0x7F | 0xFF => {
                let (value, after) = RawElement::split_first(rest).ok_or_else(invalid_column)?;
                let value = (value.tag(), value.value_bytes().to_vec());
                *self = DeltaStream { is_next: true, ..DeltaStream::after(Some(value)) };
                *rest = after;
                return Ok(());
            }
            0x80..=0x8F => None,
            0x90..=0x9F => Some(1.0),
            0xA0..=0xAF => Some(10.0),
            0xB0..=0xBF => Some(100.0),
            0xC0..=0xCF => Some(10_000.0),
            0xD0..=0xDF => Some(100_000_000.0),
            _ => return Err(invalid_column()),
        };
        let words = 8 * (usize::from(control & 0x0F) + 1);
        let (words, after) = after.split_at_checked(words).ok_or_else(invalid_column)?;
        match &self.last {
            Some((DOUBLE, value)) => {
                let bits = u64::from_le_bytes(*value.first_chunk().ok_or_else(invalid_column)?);
                self.number = match scale {
                    Some(scale) => (f64::from_bits(bits) * scale).round() as i128,
                    None => i128::from(bits as i64),
                };
            }
            _ if scale.is_some() => return Err(invalid_column()),
            _ => {}
        }
        self.scale = scale;
        self.steps.set_words(words);
        *rest = after;
        Ok(())
    }

    pub(super) fn is_over(&self) -> bool {
        !self.is_next && self.steps.is_exhausted()
    }

    /// Advances to the next measurement. Returns false if another block must be loaded first.
    pub(super) fn advance(&mut self) -> Result<bool> {
        if std::mem::take(&mut self.is_next) {
            self.is_present = true;
            return Ok(true);
        }
        if !self.steps.advance()? {
            return Ok(false);
        }
        self.is_present = false;
        let (Some(step), Some((tag, value))) = (self.steps.last(), &mut self.last) else {
            return Ok(true);
        };
        self.is_present = true;
        // Zigzag decoding: the lowest bit is the sign.
        let step = ((step >> 1) as i128) ^ -((step & 1) as i128);
        if matches!(*tag, OBJECT_ID | DATE | TIMESTAMP) {
            self.step = self.step.wrapping_add(step);
            self.number = self.number.wrapping_add(self.step);
        } else if step == 0 {
            return Ok(true);
        } else {
            self.number = self.number.wrapping_add(step);
        }
        write_number(*tag, value, self.number, self.scale)?;
        Ok(true)
    }

    pub(super) fn value(&self) -> Option<(u8, &[u8])> {
        let (tag, value) = self.last.as_ref().filter(|_| self.is_present)?;
        Some((*tag, value))
    }
}

/// Maps a BSON value to the integer that deltas are applied to. Returns 0 for types that cannot be
/// delta-encoded, and for doubles, whose scale factor is not known yet.
fn number_of(tag: u8, value: &[u8]) -> i128 {
    let lowest_first = |bytes: &[u8]| bytes.iter().rev().fold(0, push_byte);
    match tag {
        STRING | CODE => {
            let text = value.get(4..value.len().saturating_sub(1)).unwrap_or_default();
            let is_number = text.len() <= TEXT_MAX && text.first() != Some(&0);
            if is_number { text.iter().fold(0, push_byte) } else { 0 }
        }
        BINARY => {
            let bytes = value.get(5..).filter(|bytes| bytes.len() <= TEXT_MAX);
            lowest_first(bytes.unwrap_or_default())
        }
        OBJECT_ID => {
            let bytes = OBJECT_ID_BYTES.map(|offset| value.get(offset).copied().unwrap_or(0));
            lowest_first(&bytes)
        }
        BOOLEAN | DATE | INT32 | TIMESTAMP | INT64 | DECIMAL => lowest_first(value),
        _ => 0,
    }
}

fn push_byte(number: i128, byte: &u8) -> i128 {
    number << 8 | i128::from(*byte)
}

/// Converts an integer to the bytes of a BSON value of type `tag`, ignoring excess bits.
fn write_number(tag: u8, value: &mut Vec<u8>, number: i128, scale: Option<f64>) -> Result<()> {
    let bytes = number.to_le_bytes();
    match tag {
        DOUBLE => {
            let whole = number as i64;
            let double = scale.map_or(f64::from_bits(whole as u64), |scale| whole as f64 / scale);
            *value = double.to_le_bytes().to_vec();
        }
        STRING | CODE => {
            let length = TEXT_MAX - number.leading_zeros() as usize / 8;
            let text = bytes.get(..length).unwrap_or_default();
            *value = (length as i32 + 1).to_le_bytes().to_vec();
            value.extend(text.iter().rev());
            value.push(0);
        }
        OBJECT_ID => {
            for (byte, offset) in bytes.into_iter().zip(OBJECT_ID_BYTES) {
                if let Some(own) = value.get_mut(offset) {
                    *own = byte;
                }
            }
        }
        BOOLEAN => *value = vec![u8::from(number != 0)],
        BINARY | DATE | INT32 | TIMESTAMP | INT64 | DECIMAL => {
            let begin = if tag == BINARY { 5 } else { 0 };
            let own = value.get_mut(begin..).unwrap_or_default();
            let bytes = bytes.get(..own.len()).ok_or_else(invalid_column)?;
            own.copy_from_slice(bytes);
        }
        _ => return Err(invalid_column()),
    }
    Ok(())
}
