//! Operations on the whole RocksDB store: sizes, checksum verification and statistics.

use super::blob_files::{self, Relocation};
use super::errors::to_engine_error;
use super::{Store, families, tuning};
use crate::{
    CompactionBacklog, EngineError, EngineResult, EngineStats, KeyRange, Space, ValueBound,
};
use quire_file_hook::with_opening_downloads;
use rocksdb::{
    BottommostLevelCompaction, CStrLike, Cache, ColumnFamily, CompactOptions, DB, Range,
    ReadOptions, properties,
};
use std::ops::{Bound, ControlFlow};

/// Upper bound for APIs that require an end key. All stored keys sort before it.
const END_OF_SPACE: &[u8] = &[0xff; 32];
/// Limits on the entries scanned for a size estimate.
const COUNTED_ENTRIES_MAX: usize = 256;
const COUNTED_BYTES_MAX: u64 = 8 << 20;
/// Verification reads each block once, so a minimal block cache suffices.
const INSPECTION_CACHE_BYTES: usize = 8 << 20;
const INSPECTION_READAHEAD_BYTES: usize = 2 << 20;

/// The memory that a compaction can need for each level 0 file: its readahead buffer and its index blocks.
const BACKLOG_FILE_BYTES: usize = 4 << 20;
/// The range of the limit on level 0 files. RocksDB's own limit is the minimum; the maximum keeps reads usable.
const BACKLOG_LIMIT_MIN: usize = 36;
const BACKLOG_LIMIT_MAX: usize = 128;

impl Store {
    pub(super) fn approximate_bytes(&self, space: Space, range: KeyRange<'_>) -> u64 {
        let Ok(family) = self.family(space) else { return 0 };
        if range.is_empty() {
            return 0;
        }
        let from = match range.lower {
            Bound::Included(key) | Bound::Excluded(key) => key,
            Bound::Unbounded => &[],
        };
        let to = match range.upper {
            Bound::Included(key) | Bound::Excluded(key) => key,
            Bound::Unbounded => END_OF_SPACE,
        };
        let sizes = || self.db.get_approximate_sizes_cf(family, &[Range::new(from, to)]);
        let estimate = || with_opening_downloads(sizes).iter().sum();
        let in_files: u64 = if self.disk.needs_prefetching() {
            self.disk.wait(ValueBound(0), estimate)
        } else {
            estimate()
        };
        if in_files > 0 {
            return in_files;
        }
        self.bytes_not_in_files(space, family, range)
    }

    /// Estimates the size of a range held only in memtables, which RocksDB ignores. Scans small
    /// ranges; otherwise returns the total memtable size.
    fn bytes_not_in_files(&self, space: Space, family: &ColumnFamily, range: KeyRange<'_>) -> u64 {
        let (mut entries, mut bytes) = (0_usize, 0_u64);
        let counted = self.scan(
            &self.db.snapshot(),
            space,
            range,
            crate::Direction::Forward,
            &mut |key, value| {
                entries += 1;
                bytes += (key.len() + value.len()) as u64;
                if entries < COUNTED_ENTRIES_MAX && bytes < COUNTED_BYTES_MAX {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            },
        );
        if counted.is_ok() && entries < COUNTED_ENTRIES_MAX && bytes < COUNTED_BYTES_MAX {
            return bytes;
        }
        bytes.max(self.int_property(family, properties::CUR_SIZE_ALL_MEM_TABLES))
    }

    /// Compacts the range, including the bottommost level, where tombstones are dropped.
    pub(super) fn compact(&self, space: Space, range: KeyRange<'_>) -> EngineResult<()> {
        let mut blobs = self.maintenance.lock();
        if range.is_empty() {
            return Ok(());
        }
        if self.options.table_files.is_some() && self.has_high_backlog() {
            return Err(EngineError::CompactionBacklog);
        }

        // Flush first, because compaction ignores memtables. All key spaces (column families) must
        // be flushed together.
        self.flush()?;
        let end = |bound: Bound<&[u8]>| match bound {
            Bound::Included(key) | Bound::Excluded(key) => Some(key.to_vec()),
            Bound::Unbounded => None,
        };
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        let (lower, upper) = (end(range.lower), end(range.upper));
        let family = self.family(space)?;
        if self.int_property(family, blob_files::FILE_BYTES) > 0 {
            self.relocate_blobs(&mut blobs, Relocation::All)?;
        }

        // RocksDB's C API returns no status.
        let errors_before = self.stats().background_errors;
        self.db.compact_range_cf_opt(family, lower, upper, &options);
        let has_failed = self.stats().background_errors > errors_before;

        self.adjust_blob_collection(&mut blobs)?;
        if has_failed && self.options.table_files.is_some() {
            let message = "a compaction has failed, probably because the bucket is slow or unreachable; try again";
            return Err(EngineError::Unavailable(message.to_owned()));
        }
        Ok(())
    }

    /// Scans every key space through a second, read-only instance with an empty cache, so that
    /// cached blocks cannot mask corruption on disk.
    pub(super) fn verify_checksums(&self) -> EngineResult<()> {
        let _guard = self.maintenance.lock();
        let _deletion_guard = FileDeletionGuard::begin(&self.db)?;
        let cache = Cache::new_hyper_clock_cache(INSPECTION_CACHE_BYTES, 0);
        let inspected = DB::open_cf_descriptors_read_only(
            &tuning::inspection(&self.options),
            self.options.database_directory(),
            families(&self.options, &cache)?,
            false,
        )
        .map_err(to_engine_error)?;
        for family in self.options.spaces.iter().filter_map(|name| inspected.cf_handle(name)) {
            let mut reads = ReadOptions::default();
            reads.set_verify_checksums(true);
            reads.fill_cache(false);
            reads.set_readahead_size(INSPECTION_READAHEAD_BYTES);
            let mut entries = inspected.raw_iterator_cf_opt(family, reads);
            entries.seek_to_first();
            while entries.valid() {
                entries.next();
            }
            entries.status().map_err(to_engine_error)?;
        }
        Ok(())
    }

    pub(super) fn compaction_backlog(&self) -> Option<CompactionBacklog> {
        let files =
            self.all_families().into_iter().map(|family| self.level_0_files(family)).max()?;
        let affordable = self.options.cache_bytes / BACKLOG_FILE_BYTES;
        let files_max = match self.options.table_files {
            // More room lets writes continue during an outage.
            Some(_) => affordable.clamp(BACKLOG_LIMIT_MIN, BACKLOG_LIMIT_MAX),
            None => BACKLOG_LIMIT_MIN,
        };
        Some(CompactionBacklog { files, files_max: files_max as u64 })
    }

    pub(super) fn level_0_files(&self, family: &ColumnFamily) -> u64 {
        self.int_property(family, "rocksdb.num-files-at-level0")
    }

    fn has_high_backlog(&self) -> bool {
        self.compaction_backlog().is_some_and(CompactionBacklog::is_high)
    }

    pub(super) fn stats(&self) -> EngineStats {
        let families = self.all_families();
        let sum = |property: &properties::PropName| {
            families.iter().map(|family| self.int_property(family, property)).sum()
        };
        let whole = |property| self.db.property_int_value(property).ok().flatten().unwrap_or(0);
        let blob_bytes = self.blob_property(blob_files::FILE_BYTES);
        let table_bytes: u64 = sum(properties::LIVE_SST_FILES_SIZE);
        EngineStats {
            name: if self.options.memory_files.is_some() { "rocksdb in memory" } else { "rocksdb" },
            disk_bytes: table_bytes + blob_bytes,
            blob_bytes,
            memtable_bytes: sum(properties::CUR_SIZE_ALL_MEM_TABLES),
            cache_bytes: (self.cache.get_usage() + self.pages.bytes()) as u64,
            cache_capacity_bytes: self.options.cache_capacity() as u64,
            pending_compaction_bytes: sum(properties::ESTIMATE_PENDING_COMPACTION_BYTES),
            write_stalled: whole(properties::IS_WRITE_STOPPED) > 0
                || whole(properties::ACTUAL_DELAYED_WRITE_RATE) > 0
                || self.has_high_backlog(),
            background_errors: whole(properties::BACKGROUND_ERRORS),
            bucket: None,
        }
    }

    pub(super) fn int_property(&self, family: &ColumnFamily, property: impl CStrLike) -> u64 {
        self.db.property_int_value_cf(family, property).ok().flatten().unwrap_or(0)
    }
}

/// Guard that disables RocksDB's file deletions until dropped.
struct FileDeletionGuard<'a> {
    db: &'a DB,
}

impl<'a> FileDeletionGuard<'a> {
    fn begin(db: &'a DB) -> EngineResult<FileDeletionGuard<'a>> {
        db.disable_file_deletions().map_err(to_engine_error)?;
        Ok(FileDeletionGuard { db })
    }
}

impl Drop for FileDeletionGuard<'_> {
    fn drop(&mut self) {
        // On failure, obsolete files remain until the next startup removes them.
        let _ = self.db.enable_file_deletions();
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        Batch, Durability, Engine, KeyRange, MemoryFileSystem, RocksEngine, RocksOptions, Space,
    };

    #[test]
    fn local_store_reports_its_backlog_and_can_be_compacted() {
        let memory_files = Some(MemoryFileSystem::new().unwrap());
        let options = RocksOptions { memory_files, ..RocksOptions::data("/data", &["rows"]) };
        let engine = RocksEngine::open(options).unwrap();
        let family = engine.store.family(Space(0)).unwrap();
        engine.store.db.set_options_cf(family, &[("disable_auto_compactions", "true")]).unwrap();

        let mut batch = Batch::new();
        batch.put(Space(0), b"key", b"");
        for _ in 0..41 {
            engine.write(&batch, Durability::Synced).unwrap();
        }
        assert!(engine.compaction_backlog().unwrap().is_overrun());

        engine.compact(Space(0), KeyRange::ALL).unwrap();
        assert!(!engine.compaction_backlog().unwrap().is_high());
    }
}
