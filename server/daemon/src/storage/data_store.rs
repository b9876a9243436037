//! Opens the RocksDB instance that holds the data, on disk or in memory.

use quire_engine::{
    DiskScheduler, Engine, EngineError, MemoryFileSystem, RocksEngine, RocksOptions,
};
use std::path::Path;
use std::sync::Arc;

const DATA_SPACES: &[&str] = &["meta", "rows", "index", "sessions"];

/// Opens the store in `directory`. If `directory` is `None`, creates an empty in-memory store.
pub(crate) fn open(
    directory: Option<&Path>,
    cache_bytes: Option<u64>,
    disk_scheduler: Option<Arc<dyn DiskScheduler>>,
) -> Result<Arc<dyn Engine>, EngineError> {
    let root = directory.unwrap_or(Path::new("/quire"));
    let mut options = RocksOptions::data(root.join("data"), DATA_SPACES);
    // Tune these key spaces for point lookups: every write and many queries read a row or an entry
    // of the `_id` index.
    options.point_lookup_spaces = &["rows", "index"];
    // Every write overwrites the same few keys in these key spaces: the applied log position,
    // document counts and session records.
    options.hot_key_spaces = &["meta", "sessions"];
    options.short_key_spaces = &["rows"];
    options.large_value_spaces = &["rows"];
    if directory.is_none() {
        options.memory_files = Some(MemoryFileSystem::new()?);
    } else {
        options.disk_scheduler = disk_scheduler;
    }
    if let Some(bytes) = cache_bytes {
        options = options.with_memory(usize::try_from(bytes).unwrap_or(usize::MAX));
    }
    Ok(Arc::new(RocksEngine::open(options)?))
}
