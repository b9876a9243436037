// Shrinks RocksDB's block cache. See block_cache.rs.

#include <cstdint>

#include "rocksdb/advanced_cache.h"
#include "rocksdb/options.h"

using namespace rocksdb;

// As defined in RocksDB's db/c.cc.
struct rocksdb_options_t {
  Options rep;
};

extern "C" void quire_evict_excess_blocks(const rocksdb_options_t* options) noexcept {
  constexpr size_t kStepBytes = 256 << 10;
  Cache* cache = options->rep.row_cache.get();

  // Each placeholder displaces blocks of its size from one shard. Pinned blocks cannot be evicted,
  // so the number of steps is limited.
  size_t steps = cache->GetUsage() / kStepBytes;
  for (; steps > 0 && cache->GetUsage() > cache->GetCapacity(); steps--) {
    // RocksDB reserves keys of this form for the ids that the cache issues.
    const uint64_t words[2] = {0, cache->NewId() + 1};
    const Slice key(reinterpret_cast<const char*>(words), sizeof words);
    cache->Insert(key, nullptr, &kNoopCacheItemHelper, kStepBytes).PermitUncheckedError();
    cache->Erase(key);
  }
}
