//! The engine that holds the data.
//!
//! Owns the choice between RocksDB, whose files lie on a disk or in memory, and an ordered map, which a build for
//! trying has in its place (`make try`): RocksDB takes longer to compile than all the rest.

use quire_engine::{Engine, EngineError};
use std::path::Path;
use std::sync::Arc;

/// The data store's key spaces, in the order of their numbers.
const DATA_SPACES: &[&str] = &["meta", "rows", "index", "sessions"];

/// Why this build can keep nothing on a disk, if that is so.
#[cfg(feature = "disk")]
pub(crate) fn check_disk() -> Result<(), &'static str> {
    Ok(())
}

#[cfg(not(feature = "disk"))]
pub(crate) fn check_disk() -> Result<(), &'static str> {
    Err("this server was built for trying and keeps nothing on disk. Start it with \
         '--storageEngine inMemory', or build it with 'make build'")
}

/// Opens what is in a data directory, or begins an empty store in memory.
#[cfg(feature = "disk")]
pub(crate) fn open(
    directory: Option<&Path>,
    cache_bytes: Option<u64>,
) -> Result<Arc<dyn Engine>, EngineError> {
    use quire_engine::{MemoryFileSystem, RocksEngine, RocksOptions};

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

#[cfg(not(feature = "disk"))]
pub(crate) fn open(_: Option<&Path>, _: Option<u64>) -> Result<Arc<dyn Engine>, EngineError> {
    Ok(Arc::new(quire_engine::MemoryEngine::new(DATA_SPACES.len())))
}
