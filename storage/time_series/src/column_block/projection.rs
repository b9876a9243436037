//! Column projection: finds the bytes of a group of rows that hold the fields that a query needs.

use quire_records::Row;
use std::ops::Range;

/// Tests whether a query needs the top-level field with this name.
pub type FieldTest<'f> = dyn Fn(&[u8]) -> bool + 'f;

/// The length prefix of a BSON document, string or binary value.
const LENGTH_BYTES: usize = 4;
const REGEX_TAG: u8 = 0x0B;
/// The BSON types whose values start with their length.
const LENGTH_PREFIXED_TAGS: [u8; 8] = [0x02, 0x03, 0x04, 0x05, 0x0C, 0x0D, 0x0E, 0x0F];

/// The parts of an entry (a key followed by a row) that are decoded.
pub(super) struct ColumnProjection {
    /// The first entry of the group, reduced to those parts.
    pub(super) first: Vec<u8>,
    /// The byte ranges of a whole entry that are kept, in order.
    kept: Vec<Range<usize>>,
}

impl ColumnProjection {
    pub(super) fn whole(first: &[u8]) -> ColumnProjection {
        ColumnProjection { first: first.to_vec(), kept: std::iter::once(0..first.len()).collect() }
    }

    /// Keeps the key, the row header and the needed fields. `varies` tests whether the entries
    /// differ in a byte range. Returns `None` unless all entries have the same top-level fields at
    /// the same offsets.
    pub(super) fn of_fields(
        (first, key_bytes): (&[u8], usize),
        varies: impl Fn(Range<usize>) -> bool,
        is_needed: &FieldTest<'_>,
    ) -> Option<ColumnProjection> {
        let doc = Row::decode(first.get(key_bytes..)?)?.doc;
        let start = first.len() - doc.as_bytes().len();
        let mut at = start + LENGTH_BYTES;
        if varies(key_bytes..key_bytes + 1) || varies(start..at) {
            return None;
        }
        let mut kept: Vec<_> = std::iter::once(0..at).collect();
        for element in doc {
            let value = at + element.key_bytes().len() + 2;
            let end = value + element.value_bytes().len();
            let structure_end = match element.tag() {
                REGEX_TAG => end,
                tag if LENGTH_PREFIXED_TAGS.contains(&tag) => value + LENGTH_BYTES,
                _ => value,
            };
            if varies(at..structure_end) {
                return None;
            }
            if is_needed(element.key_bytes()) {
                kept.push(at..end);
            }
            at = end;
        }
        let mut reduced = Vec::with_capacity(first.len());
        for range in &kept {
            reduced.extend_from_slice(first.get(range.clone())?);
        }
        reduced.push(0);
        let length = u32::try_from(reduced.len() - start).ok()?;
        *reduced.get_mut(start..)?.first_chunk_mut()? = length.to_le_bytes();
        Some(ColumnProjection { first: reduced, kept })
    }

    /// Maps ascending offsets in a whole entry to offsets in a reduced entry, or to `None` for
    /// bytes that are not kept.
    pub(super) fn offsets(&self) -> impl FnMut(usize) -> Option<usize> {
        let (mut kept, mut before) = (self.kept.iter().peekable(), 0);
        move |offset| {
            while let Some(passed) = kept.next_if(|range| range.end <= offset) {
                before += passed.len();
            }
            Some(before + offset.checked_sub(kept.peek()?.start)?)
        }
    }
}
