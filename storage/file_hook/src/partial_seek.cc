// Reports how far an iterator's seek got. See partial_seek.rs.

#include <string>

#include "rocksdb/iterator.h"

using namespace rocksdb;

// As defined in RocksDB's db/c.cc.
struct rocksdb_iterator_t {
  Iterator* rep;
};

using KeyReceiver = void (*)(void* target, const char* key, size_t length);

extern "C" bool quire_partial_seek(rocksdb_iterator_t* iterator, bool is_forward, void* target,
                                   KeyReceiver receive) noexcept {
  Iterator* entries = iterator->rep;
  if (is_forward) {
    entries->SeekToFirst();
  } else {
    entries->SeekToLast();
  }

  const Status status = entries->status();
  // Only its message distinguishes this status from a cache miss.
  const bool has_skipped =
      status.IsIncomplete() && status.ToString().find("keys skipped") != std::string::npos;
  if (!entries->Valid() && !has_skipped) return status.ok();

  std::string key;
  if (!entries->GetProperty("rocksdb.iterator.internal-key", &key).ok()) return false;
  receive(target, key.data(), key.size());
  return true;
}
