//! A segment with the set of its documents that are not deleted.

use crate::IndexSegment;
use std::sync::Arc;

/// Clones share the set until one of them changes it.
#[derive(Clone)]
pub struct LiveSegment {
    pub segment: Arc<IndexSegment>,
    pub(crate) words: Arc<[u64]>,
    count: u32,
}

impl LiveSegment {
    pub fn none_of(segment: Arc<IndexSegment>) -> LiveSegment {
        LiveSegment {
            words: vec![0; segment.documents().div_ceil(64) as usize].into(),
            segment,
            count: 0,
        }
    }

    pub fn all_of(segment: Arc<IndexSegment>) -> LiveSegment {
        let count = segment.documents();
        let word = |first: u32| u64::MAX >> (64 - (count - first).min(64));
        LiveSegment { words: (0..count).step_by(64).map(word).collect(), segment, count }
    }

    #[inline]
    pub fn is_live(&self, doc: u32) -> bool {
        self.words.get(doc as usize / 64).is_some_and(|word| word >> (doc % 64) & 1 == 1)
    }

    /// Includes embedded documents.
    pub fn live_count(&self) -> u32 {
        self.count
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
    }
}
