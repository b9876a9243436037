//! The cache of decoded column blocks.

use super::corrupt_block;
use parking_lot::Mutex;
use quire_engine::EngineResult;
use quire_time_series::column_block::ColumnBlock;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The size of the cache of decoded blocks. A scan of an index on the time field alternates between
/// the blocks of all series.
const CACHE_BYTES_MAX: usize = 32 << 20;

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
        let decoded = block.memory_bytes();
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
