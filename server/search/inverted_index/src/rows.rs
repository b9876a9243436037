//! Maps a segment's documents to rows, and back.
//!
//! | bytes | content |
//! |---|---|
//! | 16 per document | the row's fingerprint, the end of its key, and the document at this rank in key order |
//! | 4 per document | its weight, which is an estimate of its size in the segment |
//! | the rest | the keys; that of an embedded document is empty |

use tantivy::directory::OwnedBytes;

const RECORD_BYTES: usize = 16;
const WEIGHT_BYTES: usize = size_of::<u32>();

#[derive(Default)]
pub(crate) struct RowTableWriter {
    keys: Vec<u8>,
    records: Vec<(u64, std::ops::Range<usize>)>,
    weights: Vec<u32>,
}

impl RowTableWriter {
    pub(crate) fn count(&self) -> u32 {
        self.records.len() as u32
    }

    pub(crate) fn push(&mut self, key: &[u8], fingerprint: u64, weight: u32) {
        self.weights.push(weight);
        self.records.push((fingerprint, self.keys.len()..self.keys.len() + key.len()));
        self.keys.extend_from_slice(key);
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        let mut by_key: Vec<u32> = (0..self.count()).collect();
        by_key.sort_by_key(|doc| &self.keys[self.records[*doc as usize].1.clone()]);
        let mut out = Vec::with_capacity(
            self.keys.len() + self.records.len() * (RECORD_BYTES + WEIGHT_BYTES),
        );
        for ((fingerprint, key), ranked) in self.records.iter().zip(by_key) {
            out.extend(fingerprint.to_le_bytes());
            out.extend((key.end as u32).to_le_bytes());
            out.extend(ranked.to_le_bytes());
        }
        out.extend(self.weights.iter().flat_map(|weight| weight.to_le_bytes()));
        out.extend(self.keys);
        out
    }
}

pub(crate) struct RowTable {
    records: OwnedBytes,
    weights: OwnedBytes,
    keys: OwnedBytes,
    total_weight: u64,
}

impl RowTable {
    pub(crate) fn open(bytes: OwnedBytes, count: u32) -> Option<RowTable> {
        let count = count as usize;
        if bytes.len() < count * (RECORD_BYTES + WEIGHT_BYTES) {
            return None;
        }

        let (records, rest) = bytes.split(count * RECORD_BYTES);
        let (weights, keys) = rest.split(count * WEIGHT_BYTES);
        let total_weight =
            weights.as_chunks().0.iter().map(|weight| u64::from(u32::from_le_bytes(*weight))).sum();
        Some(RowTable { records, weights, keys, total_weight })
    }

    pub(crate) fn weight(&self, doc: u32) -> u32 {
        self.weights.as_chunks().0.get(doc as usize).map_or(0, |weight| u32::from_le_bytes(*weight))
    }

    pub(crate) fn total_weight(&self) -> u64 {
        self.total_weight
    }

    fn records(&self) -> &[[u8; RECORD_BYTES]] {
        self.records.as_chunks().0
    }

    fn record(&self, doc: u32) -> u128 {
        self.records().get(doc as usize).map_or(0, |record| u128::from_le_bytes(*record))
    }

    pub(crate) fn fingerprint(&self, doc: u32) -> u64 {
        self.record(doc) as u64
    }

    pub(crate) fn key(&self, doc: u32) -> &[u8] {
        let end = |doc| (self.record(doc) >> 64) as u32 as usize;
        self.keys.get(doc.checked_sub(1).map_or(0, end)..end(doc)).unwrap_or_default()
    }

    pub(crate) fn find(&self, key: &[u8]) -> Option<u32> {
        let ranked = |record: &[u8; RECORD_BYTES]| (u128::from_le_bytes(*record) >> 96) as u32;
        // New rows have the highest keys.
        self.records().last().filter(|last| self.key(ranked(last)) >= key)?;
        let rank = self.records().binary_search_by(|it| self.key(ranked(it)).cmp(key)).ok()?;
        self.records().get(rank).map(ranked)
    }
}
