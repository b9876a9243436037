//! The encoding of a column block (a compressed run of key-value entries), using the primitives of
//! [`crate::codec`].
//!
//! Entries with the same key length and value length form a group. `len` is a varint, and `bytes`
//! is a length-prefixed byte string.
//!
//! | encoding | content |
//! |---|---|
//! | u8 | the marker 0x40 |
//! | `bytes` | the first key, readable without decoding the block |
//! | `len`, `len` | the number of entries and the number of groups |
//! | `len` per entry | the entry's group, if there are several |
//! | per group | key length, value length, and the entries encoded by [`columns`] |

use super::{BLOCK_MARKER, KeyValue, columns, corrupt_block};
use crate::codec::{BinaryReader, BinaryWriter, MalformedRecord};
use parking_lot::Mutex;
use quire_engine::EngineResult;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Limits checked before allocating for a decoded block. Real blocks are far smaller.
const ENTRIES_MAX: usize = 1 << 16;
const BYTES_MAX: usize = 4 << 20;

const RECENT_MAX: usize = 16;

pub(super) struct ColumnBlock {
    stored: Vec<u8>,
    /// Each entry's key followed by its value. Entries with the same key length and value length
    /// are stored together.
    bytes: Vec<u8>,
    /// The offset, key length and value length of each entry, in key order.
    spans: Vec<(usize, usize, usize)>,
}

impl ColumnBlock {
    /// Encodes entries, which must be sorted by key.
    pub(super) fn encode(entries: &[KeyValue<'_>]) -> Vec<u8> {
        let mut shapes: BTreeMap<(usize, usize), Vec<Vec<u8>>> = BTreeMap::new();
        for (key, value) in entries {
            let alike = shapes.entry((key.len(), value.len())).or_default();
            alike.push([*key, *value].concat());
        }
        let numbers: BTreeMap<(usize, usize), usize> = shapes.keys().copied().zip(0..).collect();
        let mut out = BinaryWriter::default();
        out.u8(BLOCK_MARKER);
        out.bytes(entries.first().map(|(key, _)| *key).unwrap_or_default());
        out.len(entries.len());
        out.len(shapes.len());
        if shapes.len() > 1 {
            for (key, value) in entries {
                out.len(numbers[&(key.len(), value.len())]);
            }
        }
        for ((key_bytes, value_bytes), alike) in shapes {
            out.len(key_bytes);
            out.len(value_bytes);
            columns::write(key_bytes, alike, &mut out);
        }
        out.finish()
    }

    pub(super) fn decode(stored: &[u8]) -> Result<ColumnBlock, MalformedRecord> {
        let mut input = BinaryReader::new(stored);
        read_first_key(&mut input)?;
        let (entries, shapes) = (input.len()?, input.count(2)?);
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
            next.push((bytes.len(), key_bytes, value_bytes));
            columns::read(&mut input, each, count, &mut bytes)?;
        }
        input.end()?;
        let mut spans = Vec::with_capacity(entries);
        for number in numbers {
            let span = next.get_mut(number).ok_or(MalformedRecord::Number)?;
            spans.push(*span);
            span.0 += span.1 + span.2;
        }
        Ok(ColumnBlock { stored: stored.to_vec(), bytes, spans })
    }

    pub(super) fn len(&self) -> usize {
        self.spans.len()
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = KeyValue<'_>> {
        self.spans.iter().map(|span| self.at(span))
    }

    pub(super) fn find(&self, key: &[u8]) -> Option<&[u8]> {
        let found = self.spans.binary_search_by(|span| self.at(span).0.cmp(key)).ok()?;
        self.spans.get(found).map(|span| self.at(span).1)
    }

    fn at(&self, &(begin, key_bytes, value_bytes): &(usize, usize, usize)) -> KeyValue<'_> {
        let end = begin + key_bytes + value_bytes;
        // `decode` has checked every span against the length of `bytes`.
        self.bytes[begin..end].split_at(key_bytes)
    }
}

/// Returns the first key of an encoded block.
pub(super) fn first_key(stored: &[u8]) -> Result<&[u8], MalformedRecord> {
    read_first_key(&mut BinaryReader::new(stored))
}

fn read_first_key<'a>(input: &mut BinaryReader<'a>) -> Result<&'a [u8], MalformedRecord> {
    match input.u8()? {
        BLOCK_MARKER => input.bytes(),
        other => Err(MalformedRecord::Format(other)),
    }
}

/// A cache of recently decoded blocks, since point lookups often hit the same block.
#[derive(Default)]
pub(crate) struct DecodedBlockCache(Mutex<VecDeque<Arc<ColumnBlock>>>);

impl DecodedBlockCache {
    /// Returns the decoded block. Cached blocks are looked up by their full encoded bytes, so a
    /// cache hit is correct for any snapshot.
    pub(super) fn get_or_decode(
        &self,
        key: &[u8],
        stored: &[u8],
    ) -> EngineResult<Arc<ColumnBlock>> {
        let cached = self.0.lock().iter().find(|block| block.stored == stored).cloned();
        if let Some(cached) = cached {
            return Ok(cached);
        }
        let block = Arc::new(ColumnBlock::decode(stored).map_err(|why| corrupt_block(key, why))?);
        let mut recent = self.0.lock();
        if recent.len() >= RECENT_MAX {
            recent.pop_front();
        }
        recent.push_back(Arc::clone(&block));
        Ok(block)
    }
}
