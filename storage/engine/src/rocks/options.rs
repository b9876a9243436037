//! Caller-configurable RocksDB options. Fixed settings are in `tuning`.

use crate::{DiskScheduler, EngineError, EngineResult, KeysById, Space, TableFiles};
use rocksdb::Env;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The total size of the memtables. Larger memtables reduce flush and compaction work, but
/// lengthen log replay after a crash (about 100 MB/s).
const DEFAULT_MEMTABLE_BYTES: usize = 64 << 20;
const MAX_MEMTABLE_BYTES: usize = 256 << 20;
/// Memtables get one eighth of the memory setting; the rest is read cache.
const MEMTABLE_DIVISOR: usize = 8;
/// The size of a scan cache page: large enough to amortise the lookup, small enough to rebuild
/// cheaply after a write.
const PAGE_BYTES: usize = 64 << 10;

#[derive(Clone)]
pub struct RocksOptions {
    /// The store's directory. It is created if missing, but its parent must exist.
    pub path: PathBuf,
    /// Key space names, in [`Space`] order. New versions may append names but never remove
    /// them.
    pub spaces: &'static [&'static str],
    /// Key spaces with frequent point lookups, mostly of keys that are absent or only on disk.
    /// Their memtables have a Bloom filter.
    pub point_lookup_spaces: &'static [&'static str],
    /// Key spaces whose keys are short. Their index blocks have no prefix compression, which makes
    /// lookups faster.
    pub short_key_spaces: &'static [&'static str],
    /// Key spaces in which a few keys are overwritten repeatedly. Their memtables use insert hints.
    pub hot_key_spaces: &'static [&'static str],
    /// Key spaces whose values of at least [`crate::LARGE_VALUE_BYTES`] are stored in blob files.
    pub large_value_spaces: &'static [&'static str],
    /// Key spaces whose files must stay on the local disk, even with [`RocksOptions::table_files`].
    /// They must not have blob files.
    pub resident_spaces: &'static [Space],
    /// The keys that are range-deleted one id at a time. The engine reserves the keys that end with
    /// the id, so no entry may be removed for an existing store.
    pub keys_by_id: &'static [KeysById],
    /// Key spaces in which arbitrary ranges are deleted. Scanning them takes a point lookup for each key.
    pub range_deleted_spaces: &'static [Space],
    /// Total memory budget for caches, memtables and their overhead.
    pub cache_bytes: usize,
    /// The part of `cache_bytes` available to the memtables of all key spaces.
    pub memtable_bytes: usize,
    /// The memory that open iterators may pin beyond the cache.
    pub reader_bytes: usize,
    /// Size of a scan cache page. Zero disables the scan cache.
    pub page_bytes: usize,
    pub open_files_max: i32,
    /// The number of threads for flushes and compactions.
    pub background_jobs: i32,
    /// If set, all files are kept in memory, and `path` is ignored.
    pub memory_files: Option<MemoryFileSystem>,
    /// Runs the reads that wait for a slow disk. If `None`, every read simply blocks its thread.
    pub disk_scheduler: Option<Arc<dyn DiskScheduler>>,
    /// Called regularly while a scan skips tombstones and invisible versions, and during a long prefetch. It may
    /// block or unwind.
    pub on_long_read: fn(),
    /// Serves the reads of table files. A read is then cold only if it needs the network.
    pub table_files: Option<Arc<dyn TableFiles>>,
}

impl RocksOptions {
    /// Returns options for a store without a WAL, whose durability comes from the replicated log.
    pub fn data(path: impl Into<PathBuf>, spaces: &'static [&'static str]) -> RocksOptions {
        RocksOptions {
            path: path.into(),
            spaces,
            point_lookup_spaces: &[],
            short_key_spaces: &[],
            hot_key_spaces: &[],
            large_value_spaces: &[],
            resident_spaces: &[],
            keys_by_id: &[],
            range_deleted_spaces: &[],
            cache_bytes: 256 << 20,
            memtable_bytes: DEFAULT_MEMTABLE_BYTES,
            reader_bytes: 64 << 20,
            page_bytes: PAGE_BYTES,
            open_files_max: 1000,
            background_jobs: background_jobs(),
            memory_files: None,
            disk_scheduler: None,
            on_long_read: || (),
            table_files: None,
        }
    }

    /// Sets the memory budget and derives the memtable size from it.
    pub fn with_memory(self, bytes: usize) -> RocksOptions {
        // Memtables that wait for a flush can exceed their budget severalfold, which a small server must fit.
        let bytes_min = (bytes / 4).clamp(DEFAULT_MEMTABLE_BYTES / 2, DEFAULT_MEMTABLE_BYTES);
        let memtable_bytes = (bytes / MEMTABLE_DIVISOR).clamp(bytes_min, MAX_MEMTABLE_BYTES);
        RocksOptions { cache_bytes: bytes, memtable_bytes, ..self }
    }

    /// Returns the directory to pass to RocksDB.
    pub(super) fn database_directory(&self) -> &Path {
        match self.memory_files {
            // The rocksdb crate creates the directory on disk even for an in-memory store, so use
            // one that always exists. The in-memory file system cannot list a plain `/`.
            Some(_) => Path::new("/."),
            None => &self.path,
        }
    }

    /// Returns the cache capacity, leaving one eighth of the budget for allocator overhead and
    /// compaction buffers.
    pub(super) fn cache_capacity(&self) -> usize {
        self.cache_bytes - self.cache_bytes / 8
    }

    /// Returns whether the named key space is one of [`RocksOptions::resident_spaces`].
    pub(super) fn is_resident(&self, name: &str) -> bool {
        let name_of = |space: &Space| self.spaces.get(usize::from(space.0));
        self.resident_spaces.iter().any(|space| name_of(space) == Some(&name))
    }
}

/// Returns the number of RocksDB background threads. The minimum of two lets flushes and
/// compactions run concurrently, and the maximum leaves cores for client requests.
fn background_jobs() -> i32 {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    cores.div_ceil(2).clamp(2, 6) as i32
}

/// An in-memory file system that holds one store. Clones share the same files, which are freed when
/// the last clone is dropped.
#[derive(Clone)]
pub struct MemoryFileSystem {
    pub(super) env: Env,
}

impl MemoryFileSystem {
    pub fn new() -> EngineResult<MemoryFileSystem> {
        let env = Env::mem_env().map_err(|error| EngineError::Io(error.into_string()))?;
        Ok(MemoryFileSystem { env })
    }
}
