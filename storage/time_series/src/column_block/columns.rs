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

use super::projection::{ColumnProjection, FieldTest};
use super::scaled_doubles;
use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};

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
    if entries.len() == 1 {
        return;
    }
    // Most columns are constant. Finding them entry by entry lets the compiler vectorise the loop.
    let mut changed_bits = vec![0; first.len()];
    for entry in &entries {
        for (bits, (byte, first)) in changed_bits.iter_mut().zip(entry.iter().zip(first)) {
            *bits |= byte ^ first;
        }
    }
    for (offset, bits) in changed_bits.into_iter().enumerate() {
        match bits {
            0 => out.u8(0),
            _ => write_column(&entries, offset, out),
        }
    }
}

fn write_column(entries: &[Vec<u8>], offset: usize, out: &mut BinaryWriter) {
    let byte = |entry: &Vec<u8>| entry[offset];
    let pairs = entries.iter().zip(entries.iter().skip(1));
    let step = |(before, entry)| byte(entry).wrapping_sub(byte(before)) as i8;
    let steps: Vec<i8> = pairs.map(step).collect();
    let least = steps.iter().copied().min().unwrap_or(0);
    let most = steps.iter().copied().max().unwrap_or(0);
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
    /// Writes the column's byte in each entry after the first, where it is `value`.
    fn fill<'o>(&self, mut value: u8, slots: impl Iterator<Item = &'o mut u8>) {
        let (mut held, mut held_bits, mut steps) = (0_u32, 0, self.steps.iter());
        let mask = (1_u32 << self.bits) - 1;
        for slot in slots {
            if held_bits < self.bits {
                held |= u32::from(steps.next().copied().unwrap_or(0)) << held_bits;
                held_bits += 8;
            }
            value = value.wrapping_add(self.least).wrapping_add((held & mask) as u8);
            held >>= self.bits;
            held_bits -= self.bits;
            *slot = value;
        }
    }
}

/// Decodes `count` entries of `length` bytes, which must not be zero, and appends them to `out`. If
/// `fields` is given, the entries are rows, and other fields are left out where possible. Returns
/// the length of a decoded entry.
pub(super) fn read(
    input: &mut BinaryReader<'_>,
    (key_bytes, length): (usize, usize),
    count: usize,
    fields: Option<&FieldTest<'_>>,
    out: &mut Vec<u8>,
) -> Result<usize, MalformedRecord> {
    let mut scaled = Vec::new();
    for _ in 0..input.count(2)? {
        scaled.push((input.len()?, input.u8()?));
    }
    let first = input.raw(length)?;
    let steps = count.saturating_sub(1);
    let mut columns = Vec::new();
    if steps > 0 {
        for offset in 0..length {
            columns.extend(read_column(input, offset, steps)?);
        }
    }
    let varies = |bytes: std::ops::Range<usize>| {
        let next = columns.partition_point(|column| column.offset < bytes.start);
        columns.get(next).is_some_and(|column| column.offset < bytes.end)
    };
    let projection = fields
        .and_then(|fields| ColumnProjection::of_fields((first, key_bytes), varies, fields))
        .unwrap_or_else(|| ColumnProjection::whole(first));
    let (begin, length) = (out.len(), projection.first.len());
    out.reserve(length * count);
    (0..count).for_each(|_| out.extend_from_slice(&projection.first));
    let entries = &mut out[begin..];
    let mut offset_of = projection.offsets();
    for column in &columns {
        let Some(offset) = offset_of(column.offset) else { continue };
        let mut slots = entries.iter_mut().skip(offset).step_by(length);
        if let Some(&mut value) = slots.next() {
            column.fill(value, slots);
        }
    }
    let mut offset_of = projection.offsets();
    for (begin, digits) in scaled {
        let Some(begin) = offset_of(begin) else { continue };
        for entry in entries.chunks_exact_mut(length) {
            scaled_doubles::restore(entry, begin, digits)?;
        }
    }
    Ok(length)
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
