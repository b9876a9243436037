//! What whoever opens a store decides; everything else is in `tuning`.

use crate::{EngineError, EngineResult};
use rocksdb::Env;
use std::path::PathBuf;

/// How much is gathered in memory before it goes to disk. What is gathered is sorted, packed and
/// compacted together, so more of it means less of all that; but it is also what a restart after a
/// crash replays from the log, about 100 MB a second.
const MEMTABLES_LEAST: usize = 64 << 20;
const MEMTABLES_MOST: usize = 256 << 20;
/// Of the memory setting; the rest serves reads.
const MEMTABLES_PART: usize = 8;
/// Some hundred documents: far more than it costs to find a page, and few enough that a write that removes one
/// does not cost the next scan much.
const PAGE_BYTES: usize = 64 << 10;

/// How to open a store.
#[derive(Clone)]
pub struct RocksOptions {
    /// The store's own directory; made if it is missing, not so its parent.
    pub path: PathBuf,
    /// The key spaces in the order of their [`crate::Space`] numbers. Names may be added to the end
    /// from one version to the next, never taken away.
    pub spaces: &'static [&'static str],
    /// Those of them in which single keys are looked up all the time, most of which are not there or
    /// rest on disk: their memory tables have a filter in front.
    pub looked_up: &'static [&'static str],
    /// Those in which few keys are written again and again: their memory tables remember where each one is.
    pub rewritten: &'static [&'static str],
    /// Memory for blocks read from disk, for what is not on disk yet, and for what comes with them.
    pub cache_bytes: usize,
    /// How much of that memory may hold what is not on disk yet, of all spaces together.
    pub memtable_bytes: usize,
    /// How much of what long scans pass is packed into one piece for the next ones; with zero nothing is.
    pub page_bytes: usize,
    pub open_files_max: i32,
    /// Threads for flushes and compactions.
    pub background_jobs: i32,
    /// Keeps all files in memory instead of on disk.
    pub memory_files: Option<MemoryFileSystem>,
}

impl RocksOptions {
    /// A store for data that some other log makes durable.
    pub fn data(path: impl Into<PathBuf>, spaces: &'static [&'static str]) -> RocksOptions {
        RocksOptions {
            path: path.into(),
            spaces,
            looked_up: &[],
            rewritten: &[],
            cache_bytes: 256 << 20,
            memtable_bytes: MEMTABLES_LEAST,
            page_bytes: PAGE_BYTES,
            open_files_max: 1000,
            background_jobs: background_jobs(),
            memory_files: None,
        }
    }

    /// The same store with this much memory.
    pub fn with_memory(self, bytes: usize) -> RocksOptions {
        let memtable_bytes = (bytes / MEMTABLES_PART).clamp(MEMTABLES_LEAST, MEMTABLES_MOST);
        RocksOptions { cache_bytes: bytes, memtable_bytes, ..self }
    }

    /// How much the cache counts before it lets something go. An eighth is not counted: allocators
    /// round blocks up, and compactions have buffers.
    pub(super) fn cache_capacity(&self) -> usize {
        self.cache_bytes - self.cache_bytes / 8
    }
}

/// Flushes get a quarter of these threads and compactions the rest; two is the least that lets both
/// go on at once, and more than a few would take the cores from those who serve clients.
fn background_jobs() -> i32 {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    cores.div_ceil(2).clamp(2, 6) as i32
}

/// A file system in memory. Stores opened with clones of it find each other's files; the last clone
/// takes them along.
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
