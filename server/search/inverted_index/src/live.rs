//! A segment with the set of its documents that are not deleted.

use crate::IndexSegment;
use std::sync::Arc;

/// Clones share the set until one of them changes it.
#[derive(Clone)]
pub struct LiveSegment {
    pub segment: Arc<IndexSegment>,
    pub(crate) words: Arc<[u64]>,
    count: u32,
    /// The total weight of the live documents.
    weight: u64,
}

impl LiveSegment {
    pub fn none_of(segment: Arc<IndexSegment>) -> LiveSegment {
        LiveSegment {
            words: vec![0; segment.documents().div_ceil(64) as usize].into(),
            segment,
            count: 0,
            weight: 0,
        }
    }

    pub fn all_of(segment: Arc<IndexSegment>) -> LiveSegment {
        let count = segment.documents();
        let word = |first: u32| u64::MAX >> (64 - (count - first).min(64));
        let weight = segment.rows.total_weight();
        LiveSegment { words: (0..count).step_by(64).map(word).collect(), segment, count, weight }
    }

    #[inline]
    pub fn is_live(&self, doc: u32) -> bool {
        self.words.get(doc as usize / 64).is_some_and(|word| word >> (doc % 64) & 1 == 1)
    }

    /// Includes embedded documents.
    pub fn live_count(&self) -> u32 {
        self.count
    }

    /// Estimates the size of the segment without its deleted documents, which may be the large ones.
    pub fn live_bytes(&self) -> usize {
        let scaled = self.segment.bytes() as u128 * u128::from(self.weight);
        scaled.div_ceil(u128::from(self.segment.rows.total_weight().max(1))) as usize
    }

    /// Estimates the work of merging the segment, in bytes of a typical one. It exceeds
    /// [`LiveSegment::live_bytes`] if the terms compress unusually well.
    pub fn merge_cost(&self) -> usize {
        const TYPICAL_COMPRESSION: u64 = 4;
        // The terms of deleted documents are read, but not written.
        const DELETED_DISCOUNT: u64 = 4;

        let deleted_weight = self.segment.rows.total_weight() - self.weight;
        let weight = self.weight + deleted_weight / DELETED_DISCOUNT;
        self.live_bytes().max((weight / TYPICAL_COMPRESSION) as usize)
    }

    pub fn live_documents(&self) -> impl Iterator<Item = u32> {
        (0..self.segment.documents()).filter(|doc| self.is_live(*doc))
    }

    /// Deletes or revives a row's document, together with its embedded documents.
    pub fn set_row(&mut self, doc: u32, is_live: bool) {
        if self.is_live(doc) == is_live {
            return;
        }
        let embedded =
            (0..doc).rev().take_while(|it| self.segment.row_key(*it).is_empty()).count() as u32;
        let words = Arc::make_mut(&mut self.words);
        (doc - embedded..=doc).for_each(|doc| words[doc as usize / 64] ^= 1 << (doc % 64));
        self.count = if is_live { self.count + embedded + 1 } else { self.count - embedded - 1 };

        let weight: u64 =
            (doc - embedded..=doc).map(|doc| u64::from(self.segment.rows.weight(doc))).sum();
        self.weight = if is_live { self.weight + weight } else { self.weight - weight };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{IndexedDocument, SegmentBuilder, merge};

    fn all_of(bytes: Vec<u8>) -> LiveSegment {
        LiveSegment::all_of(Arc::new(IndexSegment::in_memory(bytes).unwrap()))
    }

    #[test]
    fn live_bytes_predict_the_size_after_a_merge() {
        let term = |number: u32| format!("{:x}", u64::from(number).wrapping_pow(9));
        let mut builder = SegmentBuilder::new().unwrap();
        for (key, numbers) in [(b"a", 0..20_000), (b"b", 20_000..22_000), (b"c", 22_000..22_001)] {
            let terms = numbers.map(|number| (term(number), number)).collect();
            builder.add(key, 0, vec![IndexedDocument { terms, vectors: Vec::new() }]).unwrap();
        }
        // The weights must survive a merge.
        let whole = all_of(merge(&[all_of(builder.finish().unwrap())], false).unwrap());

        for deleted in 0..3 {
            let mut part = whole.clone();
            part.set_row(deleted, false);
            let merged = merge(std::slice::from_ref(&part), false).unwrap();
            assert!(part.live_bytes().abs_diff(merged.len()) < merged.len() / 2, "{deleted}");

            part.set_row(deleted, true);
            assert_eq!(part.live_bytes(), whole.segment.bytes());
        }
    }
}
