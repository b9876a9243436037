// A RocksDB file system that forwards reads of table files to Rust. lib.rs has the safety argument.

#include <cstdint>

#include "rocksdb/env.h"
#include "rocksdb/file_system.h"

using namespace rocksdb;

// The following declarations mirror those in lib.rs.
struct Outcome {
  bool failed = false;
  bool would_block = false;
  char message[512] = {};
};

struct Callbacks {
  void* (*open)(void* files, const char* path, Outcome*);
  size_t (*read)(void* reader, uint64_t offset, char* buffer, size_t length, bool is_local_only, bool is_compaction, Outcome*);
  void (*close)(void* reader);
  void (*add)(void* files, const char* path, bool is_resident, Outcome*);
  void (*remove)(void* files, const char* path, Outcome*);
  void (*release)(void* files);
};

// As defined in RocksDB's db/c.cc.
struct rocksdb_env_t {
  Env* rep;
  bool is_default;
};

namespace {

bool IsTable(const std::string& path) { return path.ends_with(".sst") || path.ends_with(".blob"); }

IOStatus ToStatus(const Outcome& outcome) {
  if (outcome.would_block) return IOStatus::TimedOut();
  if (!outcome.failed) return IOStatus::OK();
  // RocksDB repeats a compaction after a retryable error. Any other error would stop all writes.
  IOStatus status = IOStatus::IOError(outcome.message);
  status.SetRetryable(true);
  return status;
}

struct Hook {
  Callbacks call;
  std::shared_ptr<void> files;

  IOStatus Add(const std::string& path, Temperature temperature) const {
    Outcome outcome;
    call.add(files.get(), path.c_str(), temperature == Temperature::kHot, &outcome);
    return ToStatus(outcome);
  }

  IOStatus Remove(const std::string& path) const {
    Outcome outcome;
    if (IsTable(path)) call.remove(files.get(), path.c_str(), &outcome);
    return ToStatus(outcome);
  }
};

class Reader : public FSRandomAccessFile {
 public:
  Reader(Callbacks call, void* reader) : call_(call), reader_(reader, call.close) {}

  IOStatus Read(uint64_t offset, size_t length, const IOOptions& options, Slice* result, char* buffer,
                IODebugContext*) const override {
    Outcome outcome;
    const bool is_local_only = options.timeout.count() > 0;
    const bool is_compaction = options.io_activity == Env::IOActivity::kCompaction;
    if (length > 0) length = call_.read(reader_.get(), offset, buffer, length, is_local_only, is_compaction, &outcome);
    *result = Slice(buffer, length);
    return ToStatus(outcome);
  }

 private:
  Callbacks call_;
  std::unique_ptr<void, void (*)(void*)> reader_;
};

class Writer : public FSWritableFileOwnerWrapper {
 public:
  Writer(std::unique_ptr<FSWritableFile> file, Hook hook, std::string path, Temperature temperature)
      : FSWritableFileOwnerWrapper(std::move(file)),
        hook_(std::move(hook)),
        path_(std::move(path)),
        temperature_(temperature) {}

  IOStatus Close(const IOOptions& options, IODebugContext* debug) override {
    IOStatus status = FSWritableFileOwnerWrapper::Close(options, debug);
    return status.ok() ? hook_.Add(path_, temperature_) : status;
  }

 private:
  Hook hook_;
  std::string path_;
  Temperature temperature_;
};

class HookedFileSystem : public FileSystemWrapper {
 public:
  explicit HookedFileSystem(Hook hook) : FileSystemWrapper(FileSystem::Default()), hook_(std::move(hook)) {}

  const char* Name() const override { return "Quire"; }

  // Reader has no prefetching, asynchronous reads or buffers of its own.
  void SupportedOps(int64_t& operations) override { operations = 0; }

  IOStatus NewRandomAccessFile(const std::string& path, const FileOptions& options,
                               std::unique_ptr<FSRandomAccessFile>* file, IODebugContext* debug) override {
    if (!IsTable(path)) return target()->NewRandomAccessFile(path, options, file, debug);
    Outcome outcome;
    if (void* reader = hook_.call.open(hook_.files.get(), path.c_str(), &outcome)) {
      *file = std::make_unique<Reader>(hook_.call, reader);
    }
    return ToStatus(outcome);
  }

  IOStatus NewWritableFile(const std::string& path, const FileOptions& options, std::unique_ptr<FSWritableFile>* file,
                           IODebugContext* debug) override {
    IOStatus status = hook_.Remove(path);
    if (status.ok()) status = target()->NewWritableFile(path, options, file, debug);
    if (status.ok() && IsTable(path)) *file = std::make_unique<Writer>(std::move(*file), hook_, path, options.temperature);
    return status;
  }

  IOStatus DeleteFile(const std::string& path, const IOOptions& options, IODebugContext* debug) override {
    IOStatus status = hook_.Remove(path);
    return status.ok() ? target()->DeleteFile(path, options, debug) : status;
  }

 private:
  Hook hook_;
};

}  // namespace

extern "C" rocksdb_env_t* quire_hooked_env(void* files, Callbacks call) noexcept {
  auto file_system = std::make_shared<HookedFileSystem>(Hook{call, {files, call.release}});
  return new rocksdb_env_t{NewCompositeEnv(file_system).release(), false};
}
