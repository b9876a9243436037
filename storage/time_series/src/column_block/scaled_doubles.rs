//! Stores doubles with few decimal places as scaled integers, which compress better.
//!
//! As doubles, 21.37 and 21.38 share hardly a byte; 2137 and 2138 share almost all. A column is
//! converted only if every value in it round-trips bit for bit.

use quire_bson::RawDoc;
use quire_records::Row;
use quire_records::codec::MalformedRecord;

/// Scale factors by number of decimal places.
const POWERS: [f64; 5] = [1.0, 10.0, 100.0, 1_000.0, 10_000.0];

/// 2^52, below which doubles represent every integer exactly.
const EXACT_INTEGER_MAX: f64 = 4_503_599_627_370_496.0;

/// Converts columns of doubles to scaled integers. All entries must have the same length. Returns
/// each converted column's offset and decimal places.
pub(super) fn scale_to_integers(key_bytes: usize, entries: &mut [Vec<u8>]) -> Vec<(usize, u8)> {
    let mut doubles = Vec::new();
    if let [first, _, ..] = &*entries
        && let Some(value) = first.get(key_bytes..)
        && let Some(row) = Row::decode(value)
    {
        find_doubles(row.doc, first.len() - row.doc.as_bytes().len(), &mut doubles);
    }
    let mut made = Vec::new();
    for begin in doubles {
        let fits = |power: f64| entries.iter().all(|entry| scaled(entry, begin, power).is_some());
        let Some((digits, power)) = (0_u8..).zip(POWERS).find(|(_, power)| fits(*power)) else {
            continue;
        };
        for entry in entries.iter_mut() {
            if let Some(scaled) = scaled(entry, begin, power)
                && let Some(number) = number_at(entry, begin)
            {
                *number = scaled.to_le_bytes();
            }
        }
        made.push((begin, digits));
    }
    made
}

/// Collects the byte offsets of the doubles in `doc`, which starts at offset `at`.
fn find_doubles(doc: RawDoc<'_>, at: usize, found: &mut Vec<usize>) {
    let mut begin = at + 4;
    for element in doc {
        begin += element.key_bytes().len() + 2;
        match element.tag() {
            0x01 => found.push(begin),
            0x03 | 0x04 => {
                find_doubles(RawDoc::from_validated(element.value_bytes()), begin, found);
            }
            _ => {}
        }
        begin += element.value_bytes().len();
    }
}

fn number_at(entry: &mut [u8], begin: usize) -> Option<&mut [u8; 8]> {
    entry.get_mut(begin..)?.first_chunk_mut()
}

/// Scales the double at offset `begin` to a zigzag-encoded integer, if that is lossless.
fn scaled(entry: &[u8], begin: usize, power: f64) -> Option<u64> {
    let number = f64::from_le_bytes(*entry.get(begin..)?.first_chunk()?);
    let rounded = (number * power).round();
    let scaled = (rounded.abs() < EXACT_INTEGER_MAX).then_some(rounded as i64)?;
    let zigzag = ((scaled << 1) ^ (scaled >> 63)) as u64;
    (unscale(zigzag, power).to_bits() == number.to_bits()).then_some(zigzag)
}

fn unscale(zigzag: u64, power: f64) -> f64 {
    let scaled = ((zigzag >> 1) as i64) ^ -((zigzag & 1) as i64);
    scaled as f64 / power
}

/// Converts a scaled integer back to a double in place.
pub(super) fn restore(entry: &mut [u8], begin: usize, digits: u8) -> Result<(), MalformedRecord> {
    let power = POWERS.get(usize::from(digits)).ok_or(MalformedRecord::Number)?;
    let number = number_at(entry, begin).ok_or(MalformedRecord::Truncated)?;
    *number = unscale(u64::from_le_bytes(*number), *power).to_le_bytes();
    Ok(())
}
