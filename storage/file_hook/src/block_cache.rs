//! Eviction from RocksDB's block cache, which its C API does not offer.

use librocksdb_sys::rocksdb_options_t;
use rocksdb::{AsRawPtr, Cache, Options};

unsafe extern "C" {
    fn quire_evict_excess_blocks(options: *const rocksdb_options_t);
}

/// Evicts blocks until the cache fits its capacity. After its capacity is lowered, the clock cache
/// would otherwise keep them until new blocks are read.
pub fn evict_excess_blocks(cache: &Cache) {
    // The binding does not expose the cache's pointer, so it travels inside unused options.
    let mut carrier = Options::default();
    carrier.set_row_cache(cache);

    // SAFETY: the options and their row cache outlive the call, and the cache is thread-safe.
    unsafe { quire_evict_excess_blocks(carrier.as_raw_ptr()) }
}
