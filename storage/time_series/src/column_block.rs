//! The encoding of a column block (a compressed run of key-value entries), using the primitives of
//! [`quire_records::codec`].
//!
//! Entries with the same key length and value length form a group. `len` is a varint, and `bytes`
//! is a length-prefixed byte string.
//!
//! | encoding | content |
//! |---|---|
//! | u8 | the marker 0x40 |
//! | `bytes` | the first key, readable without decoding the block |
//! | `bytes` | the three documents of a [`BlockSummary`], or nothing |
//! | `len`, `len` | the number of entries and the number of groups |
//! | `len` per entry | the entry's group, if there are several |
//! | per group | key length, value length, and the entries encoded by `columns` |

mod columns;
mod projection;
mod scaled_doubles;
mod summary;

pub use projection::FieldTest;
pub use summary::{BlockSummary, PathSummary};

use quire_bson::RawDoc;
use quire_records::Row;
use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};
use std::collections::BTreeMap;

/// The first byte of a column block. No row, index entry or tombstone starts with it; index entries
/// start with a value type ([`quire_keys::value_type`]).
const BLOCK_MARKER: u8 = 0x40;

pub type KeyValue<'a> = (&'a [u8], &'a [u8]);

/// Returns whether a stored value is a column block.
#[inline]
pub fn is_block(value: &[u8]) -> bool {
    value.first() == Some(&BLOCK_MARKER)
}

/// Limits checked before allocating for a decoded block. Real blocks are far smaller.
const ENTRIES_MAX: usize = 1 << 16;
const BYTES_MAX: usize = 4 << 20;

/// A decoded column block.
pub struct ColumnBlock {
    /// Each entry's key followed by its value. Entries with the same key length and value length
    /// are stored together.
    bytes: Vec<u8>,
    /// The offset, key length and value length of each entry, in key order.
    spans: Vec<(usize, usize, usize)>,
}

impl ColumnBlock {
    /// Encodes entries, which must be sorted by key.
    pub fn encode(entries: &[KeyValue<'_>]) -> Vec<u8> {
        let mut shapes: BTreeMap<(usize, usize), Vec<Vec<u8>>> = BTreeMap::new();
        for (key, value) in entries {
            let group = shapes.entry((key.len(), value.len())).or_default();
            group.push([*key, *value].concat());
        }
        let numbers: BTreeMap<(usize, usize), usize> = shapes.keys().copied().zip(0..).collect();
        let mut out = BinaryWriter::default();
        out.u8(BLOCK_MARKER);
        out.bytes(entries.first().map(|(key, _)| *key).unwrap_or_default());
        let rows = entries.iter().map(|(_, value)| Some(Row::decode(value)?.doc));
        let summary = rows.collect::<Option<Vec<_>>>().and_then(|rows| BlockSummary::build(&rows));
        let summary: Vec<&[u8]> = summary.iter().flatten().map(|doc| doc.as_bytes()).collect();
        out.bytes(&summary.concat());
        out.len(entries.len());
        out.len(shapes.len());
        if shapes.len() > 1 {
            for (key, value) in entries {
                out.len(numbers[&(key.len(), value.len())]);
            }
        }
        for ((key_bytes, value_bytes), group) in shapes {
            out.len(key_bytes);
            out.len(value_bytes);
            columns::write(key_bytes, group, &mut out);
        }
        out.finish()
    }

    pub fn decode(stored: &[u8]) -> Result<ColumnBlock, MalformedRecord> {
        ColumnBlock::decode_fields(stored, None)
    }

    /// Decodes a block. If `fields` is given, documents may lack the fields that it rejects.
    pub fn decode_fields(
        stored: &[u8],
        fields: Option<&FieldTest<'_>>,
    ) -> Result<ColumnBlock, MalformedRecord> {
        let mut input = BinaryReader::new(stored);
        let (entries, shapes) = (BlockHeader::read_from(&mut input)?.entries, input.count(2)?);
        if !(1..=ENTRIES_MAX).contains(&entries) || !(1..=entries).contains(&shapes) {
            return Err(MalformedRecord::Number);
        }
        let mut numbers = vec![0; entries];
        if shapes > 1 {
            for number in &mut numbers {
                *number = input.len()?;
            }
        }
        let mut counts = vec![0_usize; shapes];
        for number in &numbers {
            *counts.get_mut(*number).ok_or(MalformedRecord::Number)? += 1;
        }
        let (mut bytes, mut next) = (Vec::new(), Vec::with_capacity(shapes));
        for count in counts {
            let (key_bytes, value_bytes) = (input.len()?, input.len()?);
            let each = key_bytes.saturating_add(value_bytes);
            let all = each.saturating_mul(count).saturating_add(bytes.len());
            if count == 0 || each == 0 || all > BYTES_MAX {
                return Err(MalformedRecord::Number);
            }
            let begin = bytes.len();
            let each = columns::read(&mut input, (key_bytes, each), count, fields, &mut bytes)?;
            next.push((begin, key_bytes, each - key_bytes));
        }
        input.end()?;
        let mut spans = Vec::with_capacity(entries);
        for number in numbers {
            let span = next.get_mut(number).ok_or(MalformedRecord::Number)?;
            spans.push(*span);
            span.0 += span.1 + span.2;
        }
        Ok(ColumnBlock { bytes, spans })
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = KeyValue<'_>> {
        self.spans.iter().map(|span| self.at(span))
    }

    pub fn find(&self, key: &[u8]) -> Option<&[u8]> {
        let found = self.spans.binary_search_by(|span| self.at(span).0.cmp(key)).ok()?;
        self.spans.get(found).map(|span| self.at(span).1)
    }

    /// Returns the heap memory that the decoded block uses.
    pub fn memory_bytes(&self) -> usize {
        self.bytes.capacity() + size_of_val(self.spans.as_slice())
    }

    #[inline]
    fn at(&self, &(begin, key_bytes, value_bytes): &(usize, usize, usize)) -> KeyValue<'_> {
        let end = begin + key_bytes + value_bytes;
        // `decode` has checked every span against the length of `bytes`.
        self.bytes[begin..end].split_at(key_bytes)
    }
}

/// Returns the first key of an encoded block.
pub fn first_key(stored: &[u8]) -> Result<&[u8], MalformedRecord> {
    BlockHeader::read(stored).map(|header| header.first_key)
}

/// The parts of a block that are readable without decoding its entries.
pub struct BlockHeader<'a> {
    pub first_key: &'a [u8],
    summary: &'a [u8],
    pub entries: usize,
}

impl<'a> BlockHeader<'a> {
    pub fn read(stored: &'a [u8]) -> Result<BlockHeader<'a>, MalformedRecord> {
        BlockHeader::read_from(&mut BinaryReader::new(stored))
    }

    fn read_from(input: &mut BinaryReader<'a>) -> Result<BlockHeader<'a>, MalformedRecord> {
        match input.u8()? {
            BLOCK_MARKER => Ok(BlockHeader {
                first_key: input.bytes()?,
                summary: input.bytes()?,
                entries: input.len()?,
            }),
            other => Err(MalformedRecord::Format(other)),
        }
    }

    pub fn summary(&self) -> Result<Option<BlockSummary<'a>>, MalformedRecord> {
        if self.summary.is_empty() {
            return Ok(None);
        }
        let mut input = BinaryReader::new(self.summary);
        let mut doc = || input.doc_bytes().map(RawDoc::from_validated);
        Ok(Some(BlockSummary { constants: doc()?, min: doc()?, max: doc()? }))
    }
}
