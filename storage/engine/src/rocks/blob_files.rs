//! Blob files: large values are stored outside the SST files, so that compactions move only their
//! keys.
//!
//! RocksDB deletes a blob file once all its values are obsolete. Its garbage collection reclaims
//! partly obsolete files, but while enabled it makes every compaction copy the values of the oldest
//! files, even if all are live. It is therefore enabled only while there is much garbage.

use super::Store;
use super::errors::to_engine_error;
use crate::{EngineResult, LARGE_VALUE_BYTES};
use rocksdb::{Cache, ColumnFamily, DBCompressionType, Options};
use std::time::{Duration, Instant};

pub(super) const FILE_BYTES: &str = "rocksdb.live-blob-file-size";
const GARBAGE_BYTES: &str = "rocksdb.live-blob-file-garbage-size";

/// Garbage is collected while it exceeds `1 / GARBAGE_DIVISOR` of the blob files.
const GARBAGE_DIVISOR: u64 = 3;
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Collection starts a compaction of its own if this fraction of the eligible files is garbage.
const FORCE_THRESHOLD: f64 = 0.25;
/// Caches flushed values, as for data blocks.
const PREPOPULATE_BLOB_CACHE: &str = "prepopulate_blob_cache=kFlushOnly";

/// The blob files whose live values compactions copy to new files.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Relocation {
    None,
    OlderHalf,
    All,
}

pub(super) struct BlobCollection {
    /// The current setting, or `None` if changing it failed.
    relocation: Option<Relocation>,
    checked: Instant,
}

impl BlobCollection {
    pub(super) fn new() -> BlobCollection {
        BlobCollection { relocation: Some(Relocation::None), checked: Instant::now() }
    }
}

/// Enables blob files for a key space.
pub(super) fn enable(mut space: Options, cache: &Cache) -> Result<Options, rocksdb::Error> {
    space = space.get_options_from_string(PREPOPULATE_BLOB_CACHE)?;
    space.set_enable_blob_files(true);
    space.set_min_blob_size(LARGE_VALUE_BYTES);
    space.set_blob_compression_type(DBCompressionType::Lz4);
    space.set_blob_gc_force_threshold(FORCE_THRESHOLD);
    space.set_blob_cache(cache);
    Ok(space)
}

impl Store {
    fn blob_families(&self) -> impl Iterator<Item = &ColumnFamily> {
        self.options.large_value_spaces.iter().filter_map(|name| self.db.cf_handle(name))
    }

    pub(super) fn blob_property(&self, property: &str) -> u64 {
        self.blob_families().map(|family| self.int_property(family, property)).sum()
    }

    /// Enables or disables garbage collection, unless that was considered recently or a manual
    /// compaction is running.
    pub(super) fn check_blob_garbage(&self) {
        let Some(mut state) = self.maintenance.try_lock() else { return };
        if state.checked.elapsed() >= CHECK_INTERVAL {
            // After a failure, the next check tries again.
            let _ = self.adjust_blob_collection(&mut state);
        }
    }

    pub(super) fn adjust_blob_collection(&self, state: &mut BlobCollection) -> EngineResult<()> {
        state.checked = Instant::now();
        let (garbage, total) = (self.blob_property(GARBAGE_BYTES), self.blob_property(FILE_BYTES));
        let is_due = garbage > total / GARBAGE_DIVISOR;
        self.relocate_blobs(state, if is_due { Relocation::OlderHalf } else { Relocation::None })
    }

    pub(super) fn relocate_blobs(
        &self,
        state: &mut BlobCollection,
        relocation: Relocation,
    ) -> EngineResult<()> {
        if state.relocation == Some(relocation) {
            return Ok(());
        }
        let (is_enabled, age_cutoff) = match relocation {
            Relocation::None => ("false", "0"),
            Relocation::OlderHalf => ("true", "0.5"),
            Relocation::All => ("true", "1"),
        };
        let settings = [
            ("enable_blob_garbage_collection", is_enabled),
            ("blob_garbage_collection_age_cutoff", age_cutoff),
        ];
        state.relocation = None;
        for family in self.blob_families() {
            self.db.set_options_cf(family, &settings).map_err(to_engine_error)?;
        }
        state.relocation = Some(relocation);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::{Batch, Durability, Engine, EngineError, KeyRange, Read, Space};
    use crate::{MemoryFileSystem, RocksEngine, RocksOptions};
    use std::collections::BTreeSet;
    use std::path::{Path, PathBuf};
    use std::time::{Duration, Instant};

    const ROWS: Space = Space(0);
    const VALUE_BYTES: u64 = crate::LARGE_VALUE_BYTES;

    fn options(directory: &Path) -> RocksOptions {
        let options = RocksOptions::data(directory.join("data"), &["rows"]);
        RocksOptions { large_value_spaces: &["rows"], ..options }
    }

    /// Returns an incompressible value.
    fn value(key: u8) -> Vec<u8> {
        let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005) ^ state >> 29);
        let words = std::iter::successors(Some(u64::from(key) + 1), next);
        words.flat_map(u64::to_le_bytes).take(VALUE_BYTES as usize).collect()
    }

    fn put(engine: &RocksEngine, keys: impl Iterator<Item = u8>) {
        let mut batch = Batch::new();
        keys.for_each(|key| batch.put(ROWS, &[key], &value(key)));
        engine.write(&batch, Durability::Synced).unwrap();
    }

    fn blobs(directory: &Path) -> BTreeSet<PathBuf> {
        let files = std::fs::read_dir(directory.join("data")).unwrap();
        let paths = files.map(|file| file.unwrap().path());
        paths.filter(|path| path.extension().is_some_and(|kind| kind == "blob")).collect()
    }

    fn stored_values(engine: &RocksEngine) -> u64 {
        engine.stats().disk_bytes / VALUE_BYTES
    }

    fn wait_until(condition: impl Fn() -> bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        while !condition() {
            assert!(Instant::now() < deadline, "the compaction did not finish");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Writes four files with interleaved keys, and waits until a compaction has merged them.
    fn load(engine: &RocksEngine) {
        (0..4).for_each(|first| put(engine, (first..64).step_by(4)));
        wait_until(|| engine.store.db.live_files().unwrap().len() == 1);
    }

    #[test]
    fn compaction_does_not_rewrite_large_values() {
        let directory = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(options(directory.path())).unwrap();
        put(&engine, [0, 200].into_iter());
        let first = blobs(directory.path());
        (1..4).for_each(|key| put(&engine, [key, 100 + key].into_iter()));
        wait_until(|| engine.store.db.live_files().unwrap().len() == 1);
        let all = blobs(directory.path());
        assert!(all.len() == 4 && all.is_superset(&first), "{all:?}");
        assert_eq!(stored_values(&engine), 8);
    }

    #[test]
    fn garbage_is_collected_once_it_is_abundant() {
        let directory = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(options(directory.path())).unwrap();
        load(&engine);
        // Overwrite three quarters of each blob file.
        (0..4).for_each(|first| put(&engine, (first..48).step_by(4)));
        wait_until(|| engine.store.db.live_files().unwrap().len() == 1);
        assert_eq!(stored_values(&engine), 64 + 48);
        engine.store.adjust_blob_collection(&mut engine.store.maintenance.lock()).unwrap();
        wait_until(|| stored_values(&engine) == 64);
        assert_eq!(engine.get(ROWS, &[63]).unwrap(), Some(value(63)));
    }

    #[test]
    fn manual_compaction_reclaims_all_garbage_in_memory_too() {
        let memory_files = Some(MemoryFileSystem::new().unwrap());
        let options = RocksOptions { memory_files, ..options(Path::new("/quire")) };
        let engine = RocksEngine::open(options).unwrap();
        load(&engine);
        put(&engine, 0..8);
        engine.compact(ROWS, KeyRange::ALL).unwrap();
        assert_eq!(stored_values(&engine), 64);
        engine.verify_checksums().unwrap();
    }

    #[test]
    fn damaged_blob_file_is_corruption() {
        let directory = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(options(directory.path())).unwrap();
        put(&engine, 0..1);
        engine.verify_checksums().unwrap();
        let blob = blobs(directory.path()).pop_first().unwrap();
        let mut bytes = std::fs::read(&blob).unwrap();
        bytes[10_000] ^= 1;
        std::fs::write(&blob, bytes).unwrap();
        let is_corruption = |error| match error {
            EngineError::Corruption(_) => {}
            other => panic!("{other}"),
        };
        is_corruption(engine.verify_checksums().unwrap_err());
        drop(engine);
        let read = || RocksEngine::open(options(directory.path()))?.get(ROWS, &[0]);
        is_corruption(read().unwrap_err());
        std::fs::remove_file(&blob).unwrap();
        is_corruption(read().unwrap_err());
    }
}
