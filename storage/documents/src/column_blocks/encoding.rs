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
//! | per group | key length, value length, and the entries encoded by [`columns`] |

use super::projection::FieldTest;
use super::{BLOCK_MARKER, KeyValue, columns, corrupt_block};
use parking_lot::Mutex;
use quire_bson::RawDoc;
use quire_engine::EngineResult;
use quire_keys::BlockSummary;
use quire_records::Row;
use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Limits checked before allocating for a decoded block. Real blocks are far smaller.
const ENTRIES_MAX: usize = 1 << 16;
const BYTES_MAX: usize = 4 << 20;

/// The size of the cache of decoded blocks. A scan of an index on the time field alternates between
/// the blocks of all series.
const CACHE_BYTES_MAX: usize = 32 << 20;

pub(crate) struct ColumnBlock {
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
        for ((key_bytes, value_bytes), alike) in shapes {
            out.len(key_bytes);
            out.len(value_bytes);
            columns::write(key_bytes, alike, &mut out);
        }
        out.finish()
    }

    pub(super) fn decode(stored: &[u8]) -> Result<ColumnBlock, MalformedRecord> {
        ColumnBlock::decode_fields(stored, None)
    }

    /// Decodes a block. If `fields` is given, documents may lack the fields that it rejects.
    pub(crate) fn decode_fields(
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

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = KeyValue<'_>> {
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
    BlockHeader::read(stored).map(|header| header.first_key)
}

/// The parts of a block that are readable without decoding its entries.
pub(crate) struct BlockHeader<'a> {
    pub(crate) first_key: &'a [u8],
    summary: &'a [u8],
    pub(super) entries: usize,
}

impl<'a> BlockHeader<'a> {
    pub(crate) fn read(stored: &'a [u8]) -> Result<BlockHeader<'a>, MalformedRecord> {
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

    pub(crate) fn summary(&self) -> Result<Option<BlockSummary<'a>>, MalformedRecord> {
        if self.summary.is_empty() {
            return Ok(None);
        }
        let mut input = BinaryReader::new(self.summary);
        let mut doc = || input.doc_bytes().map(RawDoc::from_validated);
        Ok(Some(BlockSummary { constants: doc()?, min: doc()?, max: doc()? }))
    }
}

/// A first-in, first-out cache of decoded blocks, since point lookups often hit the same block.
#[derive(Default)]
pub(crate) struct DecodedBlockCache(Mutex<CachedBlocks>);

#[derive(Default)]
struct CachedBlocks {
    /// The latest version of each block that was read, by storage key, with its encoded bytes.
    blocks: BTreeMap<Vec<u8>, Arc<CachedBlock>>,
    /// The key and size of each block added, oldest first, including those replaced since.
    added: VecDeque<(Vec<u8>, usize)>,
    bytes: usize,
}

type CachedBlock = (Vec<u8>, Arc<ColumnBlock>);

impl DecodedBlockCache {
    /// Returns the decoded block. A cached block is used only if its encoded bytes are equal, so a
    /// cache hit is correct for any snapshot.
    pub(super) fn get_or_decode(
        &self,
        key: &[u8],
        stored: &[u8],
    ) -> EngineResult<Arc<ColumnBlock>> {
        let cached = self.0.lock().blocks.get(key).cloned();
        if let Some(cached) = cached.filter(|cached| cached.0 == stored) {
            return Ok(Arc::clone(&cached.1));
        }
        let block = Arc::new(ColumnBlock::decode(stored).map_err(|why| corrupt_block(key, why))?);
        let decoded = block.bytes.capacity() + size_of_val(block.spans.as_slice());
        let bytes = 2 * key.len() + stored.len() + decoded;
        let cached = Arc::new((stored.to_vec(), Arc::clone(&block)));
        let mut cache = self.0.lock();
        cache.bytes += bytes;
        while cache.bytes > CACHE_BYTES_MAX
            && let Some((oldest, bytes)) = cache.added.pop_front()
        {
            cache.blocks.remove(&oldest);
            cache.bytes -= bytes;
        }
        cache.blocks.insert(key.to_vec(), cached);
        cache.added.push_back((key.to_vec(), bytes));
        Ok(block)
    }
}
