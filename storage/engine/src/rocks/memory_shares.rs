//! How the memory for reads is shared: the cache of blocks has what pages and cached values leave.

use parking_lot::Mutex;
use rocksdb::Cache;

/// The cache of blocks changes its size in steps of this part of all, not with every page or value.
const STEP_PART: usize = 64;

/// Who takes memory from the cache of blocks.
#[derive(Clone, Copy)]
pub(super) enum Borrower {
    Pages,
    Values,
}

pub(super) struct MemoryShares {
    blocks: Cache,
    total: usize,
    lent: Mutex<Lent>,
}

#[derive(Default)]
struct Lent {
    to_pages: usize,
    to_values: usize,
    /// How much smaller the cache of blocks is for both.
    in_steps: usize,
}

impl MemoryShares {
    pub(super) fn new(blocks: Cache, total: usize) -> MemoryShares {
        MemoryShares { blocks, total, lent: Mutex::default() }
    }

    /// What all may take together.
    pub(super) fn total(&self) -> usize {
        self.total
    }

    pub(super) fn for_blocks(&self) -> usize {
        self.total - self.lent.lock().in_steps
    }

    pub(super) fn blocks_are_full(&self) -> bool {
        let for_blocks = self.for_blocks();
        // The cache is full a little before it has all that it may have.
        self.blocks.get_usage() >= for_blocks - for_blocks / 16
    }

    /// A borrower has so many bytes now, more or fewer than before.
    pub(super) fn lend(&self, borrower: Borrower, bytes: usize) {
        let mut lent = self.lent.lock();
        match borrower {
            Borrower::Pages => lent.to_pages = bytes,
            Borrower::Values => lent.to_values = bytes,
        }
        let step = (self.total / STEP_PART).max(1);
        let in_steps = (lent.to_pages + lent.to_values).next_multiple_of(step).min(self.total);
        if lent.in_steps != in_steps {
            lent.in_steps = in_steps;
            self.blocks.clone().set_capacity(self.total - in_steps);
        }
    }
}
