//! Byte-wise columnar delta encoding of equal-length entries.
//!
//! Most bytes of neighbouring time series measurements are constant or grow steadily. Each byte
//! offset is a column, stored as bit-packed deltas from the previous entry, which usually take zero
//! bits. The storage engine's compression removes the remaining repetition.
//!
//! The encoding consists of:
//!
//! - The number of doubles that are stored as scaled integers (varint), then the offset (varint)
//!   and decimal places (u8) of each.
//! - The first entry, verbatim.
//! - If there are several entries, a u8 per column: 0 if the column is constant, otherwise its
//!   delta width in bits plus one.
//! - For a column that is not constant: the minimum delta (u8), then each delta's excess over that
//!   minimum, packed low bits first.

use super::scaled_doubles;
use crate::codec::{BinaryReader, BinaryWriter, MalformedRecord};

/// Encodes entries of equal length, each starting with a key of `key_bytes` bytes.
pub(super) fn write(key_bytes: usize, mut entries: Vec<Vec<u8>>, out: &mut BinaryWriter) {
    let scaled = scaled_doubles::scale_to_integers(key_bytes, &mut entries);
    out.len(scaled.len());
    for (begin, digits) in scaled {
        out.len(begin);
        out.u8(digits);
    }
    let Some(first) = entries.first() else { return };
    out.raw(first);
    if entries.len() > 1 {
        (0..first.len()).for_each(|offset| write_column(&entries, offset, out));
    }
}

fn write_column(entries: &[Vec<u8>], offset: usize, out: &mut BinaryWriter) {
    let byte = |entry: &Vec<u8>| entry[offset];
    let pairs = entries.iter().zip(entries.iter().skip(1));
    let step = |(before, entry)| byte(entry).wrapping_sub(byte(before)) as i8;
    let steps: Vec<i8> = pairs.map(step).collect();
    let least = steps.iter().copied().min().unwrap_or(0);
    let most = steps.iter().copied().max().unwrap_or(0);
    if (least, most) == (0, 0) {
        out.u8(0);
        return;
    }
    let above = |step: i8| step.wrapping_sub(least) as u8;
    let bits = u8::BITS - above(most).leading_zeros();
    out.u8(bits as u8 + 1);
    out.u8(least as u8);
    let (mut held, mut held_bits) = (0_u32, 0_u32);
    for step in steps {
        held |= u32::from(above(step)) << held_bits;
        held_bits += bits;
        if held_bits >= u8::BITS {
            out.u8(held as u8);
            held >>= u8::BITS;
            held_bits -= u8::BITS;
        }
    }
    if held_bits > 0 {
        out.u8(held as u8);
    }
}

/// A column: the bytes at one offset in all entries. Used only for offsets at which the entries
/// differ.
struct Column<'a> {
    offset: usize,
    least: u8,
    bits: usize,
    steps: &'a [u8],
}

impl Column<'_> {
    fn step(&self, number: usize) -> u8 {
        let begin = number * self.bits;
        let byte = |offset: usize| self.steps.get(offset).copied().unwrap_or(0);
        let held = u16::from_le_bytes([byte(begin / 8), byte(begin / 8 + 1)]) >> (begin % 8);
        let above = held & ((1_u16 << self.bits) - 1);
        self.least.wrapping_add(above as u8)
    }
}

/// Decodes fixed-length entries and appends them to `out`. `length` must not be zero.
pub(super) fn read(
    input: &mut BinaryReader<'_>,
    length: usize,
    count: usize,
    out: &mut Vec<u8>,
) -> Result<(), MalformedRecord> {
    let mut scaled = Vec::new();
    for _ in 0..input.count(2)? {
        scaled.push((input.len()?, input.u8()?));
    }
    let begin = out.len();
    out.reserve(length * count);
    out.extend_from_slice(input.raw(length)?);
    let steps = count.saturating_sub(1);
    let mut columns = Vec::new();
    if steps > 0 {
        for offset in 0..length {
            columns.extend(read_column(input, offset, steps)?);
        }
    }
    for number in 0..steps {
        let before = out.len() - length;
        out.extend_from_within(before..);
        for column in &columns {
            if let Some(byte) = out.get_mut(before + length + column.offset) {
                *byte = byte.wrapping_add(column.step(number));
            }
        }
    }
    for entry in out[begin..].chunks_exact_mut(length) {
        for (begin, digits) in &scaled {
            scaled_doubles::restore(entry, *begin, *digits)?;
        }
    }
    Ok(())
}

fn read_column<'a>(
    input: &mut BinaryReader<'a>,
    offset: usize,
    steps: usize,
) -> Result<Option<Column<'a>>, MalformedRecord> {
    let bits = match input.u8()? {
        0 => return Ok(None),
        more @ 1..=9 => usize::from(more - 1),
        other => return Err(MalformedRecord::Tag(other)),
    };
    let least = input.u8()?;
    let steps = input.raw((steps * bits).div_ceil(8))?;
    Ok(Some(Column { offset, least, bits, steps }))
}
