//! How much memory pages take, and that the cache of blocks has so much less.

use crate::rocks::memory_shares::{Borrower, MemoryShares};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Of the memory for reads: what pages may take while blocks do not need it, and what they may always take.
const PART_MOST: usize = 4;
const PART_ALWAYS: usize = 16;

pub(super) struct PageRoom {
    memory: Arc<MemoryShares>,
    taken: Arc<AtomicUsize>,
}

/// What a page takes, for as long as anybody has it.
pub(super) struct PageCharge {
    taken: Arc<AtomicUsize>,
    bytes: usize,
}

impl Drop for PageCharge {
    fn drop(&mut self) {
        self.taken.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl PageRoom {
    pub(super) fn new(memory: Arc<MemoryShares>) -> PageRoom {
        PageRoom { memory, taken: Arc::default() }
    }

    pub(super) fn taken(&self) -> usize {
        self.taken.load(Ordering::Relaxed)
    }

    /// What pages may take now.
    pub(super) fn most(&self) -> usize {
        self.memory.total() / if self.memory.blocks_are_full() { PART_ALWAYS } else { PART_MOST }
    }

    pub(super) fn charge(&self, bytes: usize) -> PageCharge {
        self.taken.fetch_add(bytes, Ordering::Relaxed);
        PageCharge { taken: Arc::clone(&self.taken), bytes }
    }

    /// To be called when there are more pages or fewer: the cache of blocks gets what they leave.
    pub(super) fn share(&self) {
        self.memory.lend(Borrower::Pages, self.taken());
    }
}
