//! The cache of decoded column blocks.

use super::corrupt_block;
use quire_allocator::unattributed;
use quire_cache::BudgetedCache;
use quire_engine::EngineResult;
use quire_time_series::column_block::ColumnBlock;
use std::sync::Arc;

/// The size of the cache of decoded blocks. A scan of an index on the time field alternates between
/// the blocks of all series.
const CACHE_BYTES_MAX: usize = 32 << 20;

/// Caches decoded blocks by storage key, since point lookups often hit the same block.
pub(crate) struct DecodedBlockCache(BudgetedCache<Vec<u8>, Arc<CachedBlock>>);

/// The version of a block that was read last.
struct CachedBlock {
    encoded: Vec<u8>,
    decoded: Arc<ColumnBlock>,
}

impl Default for DecodedBlockCache {
    fn default() -> DecodedBlockCache {
        DecodedBlockCache(BudgetedCache::new(CACHE_BYTES_MAX))
    }
}

impl DecodedBlockCache {
    pub(crate) fn bytes(&self) -> usize {
        self.0.bytes()
    }

    pub(crate) fn clear(&self) {
        self.0.clear();
    }

    /// Returns the decoded block. A cached block is used only if its encoded bytes are equal, so a
    /// cache hit is correct for any snapshot.
    pub(super) fn get_or_decode(
        &self,
        key: &[u8],
        stored: &[u8],
    ) -> EngineResult<Arc<ColumnBlock>> {
        if let Some(cached) = self.0.get(key)
            && cached.encoded == stored
        {
            return Ok(Arc::clone(&cached.decoded));
        }

        unattributed(|| self.decode_and_insert(key, stored))
    }

    fn decode_and_insert(&self, key: &[u8], stored: &[u8]) -> EngineResult<Arc<ColumnBlock>> {
        let block = Arc::new(ColumnBlock::decode(stored).map_err(|why| corrupt_block(key, why))?);
        let bytes = key.len() + stored.len() + block.memory_bytes();
        let cached = CachedBlock { encoded: stored.to_vec(), decoded: Arc::clone(&block) };
        self.0.insert(key.to_vec(), Arc::new(cached), bytes);
        Ok(block)
    }
}
