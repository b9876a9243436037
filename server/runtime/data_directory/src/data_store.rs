//! Opens the RocksDB instance that holds the data, on disk, in a bucket or in memory.

use crate::tiering;
use quire_config::BucketSettings;
use quire_engine::{Engine, EngineError, MemoryFileSystem, RocksEngine, RocksOptions};
use quire_tiering::Tiering;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

type OpenStore = (Arc<dyn Engine>, Option<Arc<Tiering>>);

const DATA_SPACES: &[&str] = &["meta", "rows", "index", "sessions"];

/// Returns the options of the store in `directory`, or of an empty in-memory store.
pub fn options(
    directory: Option<&Path>,
    cache_bytes: Option<u64>,
) -> Result<RocksOptions, EngineError> {
    let path = directory.map_or_else(PathBuf::new, |directory| directory.join("data"));
    let mut options = RocksOptions::data(path, DATA_SPACES);
    // Tune these key spaces for point lookups: every write and many queries read a row or an entry
    // of the `_id` index.
    options.point_lookup_spaces = &["rows", "index"];
    // Every write overwrites the same few keys in these key spaces: the applied log position,
    // document counts and session records.
    options.hot_key_spaces = &["meta", "sessions"];
    options.short_key_spaces = &["rows"];
    options.large_value_spaces = &["rows"];
    options.resident_spaces = quire_documents::RESIDENT_SPACES;
    options.keys_by_id = quire_documents::KEYS_BY_ID;
    options.range_deleted_spaces = quire_documents::RANGE_DELETED_SPACES;
    options.on_long_read = quire_query::abort::on_long_step;
    if directory.is_none() {
        options.memory_files = Some(MemoryFileSystem::new()?);
    }
    if let Some(bytes) = cache_bytes {
        options = options.with_memory(usize::try_from(bytes).unwrap_or(usize::MAX));
    }
    Ok(options)
}

/// Opens a store. It uses a bucket if one is configured, or still holds some of its data.
pub fn open(options: RocksOptions, settings: Option<&BucketSettings>) -> io::Result<OpenStore> {
    if options.memory_files.is_none() {
        quire_tiering::finish_replacement(&options.path)?;
        if let Some(tiering) = tiering::options(&options.path.with_file_name("."), settings)? {
            let (url, uncached) = (
                tiering.url.clone(),
                RocksOptions { cache_bytes: 1, page_bytes: 0, ..options.clone() },
            );
            let options = if tiering.is_stress_test { uncached } else { options };
            let path = options.path.display().to_string();
            let failed = |error| {
                io::Error::other(format!("cannot open {path} with the bucket {url}: {error}"))
            };
            let storage = Tiering::open(tiering, options).map_err(failed)?;
            return Ok((storage.engine, Some(storage.service)));
        }
    }
    Ok((Arc::new(RocksEngine::open(options).map_err(io::Error::other)?), None))
}
