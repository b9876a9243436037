//! Memory accounting for the scan cache, which borrows from the block cache.

use parking_lot::Mutex;
use rocksdb::Cache;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The scan cache may use a quarter of the cache budget, or a sixteenth when the block cache is
/// full.
const MAX_SHARE_DIVISOR: usize = 4;
const MIN_SHARE_DIVISOR: usize = 16;

/// The RocksDB block cache is resized in steps of 1/64 of the total cache size, rather than for
/// every scan cache page.
const STEP_DIVISOR: usize = 64;

pub(super) struct ScanCacheBudget {
    blocks: Cache,
    capacity: Mutex<Capacity>,
    used: Arc<AtomicUsize>,
}

#[derive(Clone, Copy)]
struct Capacity {
    /// The combined size limit of the RocksDB block cache and the scan cache.
    total: usize,
    /// The part that the scan cache has left to the block cache.
    for_blocks: usize,
}

/// A page's memory reservation, released when the page is dropped.
pub(super) struct PageCharge {
    used: Arc<AtomicUsize>,
    bytes: usize,
}

impl Drop for PageCharge {
    fn drop(&mut self) {
        self.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl ScanCacheBudget {
    pub(super) fn new(blocks: Cache, total: usize) -> ScanCacheBudget {
        let capacity = Mutex::new(Capacity { total, for_blocks: total });
        ScanCacheBudget { blocks, capacity, used: Arc::default() }
    }

    pub(super) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns the scan cache's current size limit.
    pub(super) fn limit(&self) -> usize {
        let Capacity { total, for_blocks } = *self.capacity.lock();
        // The block cache starts to evict slightly below its capacity.
        let blocks_are_full = self.blocks.get_usage() >= for_blocks - for_blocks / 16;
        total / if blocks_are_full { MIN_SHARE_DIVISOR } else { MAX_SHARE_DIVISOR }
    }

    pub(super) fn charge(&self, bytes: usize) -> PageCharge {
        self.used.fetch_add(bytes, Ordering::Relaxed);
        PageCharge { used: Arc::clone(&self.used), bytes }
    }

    /// Resizes the block cache after the scan cache has grown or shrunk.
    pub(super) fn resize_block_cache(&self) {
        let mut capacity = self.capacity.lock();
        let step = (capacity.total / STEP_DIVISOR).max(1);
        let for_blocks = capacity.total.saturating_sub(self.used().next_multiple_of(step));
        if capacity.for_blocks != for_blocks {
            capacity.for_blocks = for_blocks;
            self.blocks.clone().set_capacity(for_blocks);
        }
    }

    pub(super) fn set_total(&self, total: usize) {
        self.capacity.lock().total = total;
        self.resize_block_cache();
    }

    pub(super) fn evict_excess_blocks(&self) {
        quire_file_hook::evict_excess_blocks(&self.blocks);
    }
}
