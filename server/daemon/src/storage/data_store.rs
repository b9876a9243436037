//! Opens the RocksDB instance that holds the data, on disk or in memory.

use quire_engine::{Engine, EngineError, MemoryFileSystem, RocksEngine, RocksOptions};
use std::path::Path;
use std::sync::Arc;

/// The data store's key spaces, in the order of their numbers.
const DATA_SPACES: &[&str] = &["meta", "rows", "index", "sessions"];

/// Opens what is in a data directory, or begins an empty store in memory.
pub(crate) fn open(
    directory: Option<&Path>,
    cache_bytes: Option<u64>,
) -> Result<Arc<dyn Engine>, EngineError> {
    let root = directory.unwrap_or(Path::new("/quire"));
    let mut options = RocksOptions::data(root.join("data"), DATA_SPACES);
    // A row is looked up by its key before every write of it, and by finds.
    options.looked_up = &["rows"];
    // The position in the log, counts and the records of sessions change with every write.
    options.rewritten = &["meta", "sessions"];
    if directory.is_none() {
        options.memory_files = Some(MemoryFileSystem::new()?);
    }
    if let Some(bytes) = cache_bytes {
        options = options.with_memory(usize::try_from(bytes).unwrap_or(usize::MAX));
    }
    Ok(Arc::new(RocksEngine::open(options)?))
}
