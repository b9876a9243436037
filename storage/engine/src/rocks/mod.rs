//! The RocksDB storage engine. No other module uses RocksDB directly.
//!
//! A store is one RocksDB instance with a column family for each key space. RocksDB's write-ahead
//! log is disabled, because the replicated log makes writes durable. An `Unsynced` write goes to
//! the memtables only, a `Synced` write is followed by a flush, and a power cut leaves the state of
//! the last flush.
//!
//! Key spaces are consistent with each other after a crash only because a flush covers all of them
//! (`atomic_flush`). Never flush a single key space.

mod batched_scan;
mod blob_files;
mod deleted_ranges;
mod disk;
mod empty_ranges;
mod errors;
mod instance;
mod maintenance;
mod multi_range_scan;
mod options;
mod read;
mod scan_cache;
#[cfg(test)]
mod tests;
mod tombstone_scan;
mod tuning;

pub use options::{MemoryFileSystem, RocksOptions};

use crate::{
    Batch, BatchOperation, CompactionBacklog, Durability, Engine, EngineError, EngineResult,
    EngineStats, KeyRange, Read, Space,
};
use batched_scan::IteratorSlots;
use blob_files::BlobCollection;
use empty_ranges::EmptyRanges;
use errors::to_engine_error;
use instance::RocksInstance;
use parking_lot::Mutex;
use rocksdb::{
    Cache, ColumnFamily, ColumnFamilyDescriptor, DB, ErrorKind, FlushOptions, ReadOptions,
    ReadTier, WriteBatch, WriteOptions,
};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// Upper bound on RocksDB's overhead per write batch record: a tag, the column family id and two
/// lengths.
const RECORD_OVERHEAD_BYTES: usize = 16;

/// The length of the collection or index id in a key.
const ID_BYTES: usize = size_of::<u32>();

/// The RocksDB engine. The store is flushed and closed when the engine and all its snapshots have
/// been dropped.
pub struct RocksEngine {
    store: Arc<Store>,
}

/// An open RocksDB instance.
struct Store {
    db: RocksInstance,
    options: RocksOptions,
    cache: Cache,
    pages: scan_cache::ScanCache,
    empty: EmptyRanges,
    deleted_ids: deleted_ranges::DeletedIds,
    range_deletions: AtomicU64,
    disk: disk::DiskMonitor,
    live_reads: read::LookupOptions,
    durable_reads: ReadOptions,
    unsynced_writes: WriteOptions,
    iterator_slots: IteratorSlots,
    /// Serialises manual compactions, verifications and changes to blob garbage collection.
    maintenance: Mutex<BlobCollection>,
}

impl RocksEngine {
    /// Opens the store, creating it and any missing key spaces.
    pub fn open(options: RocksOptions) -> EngineResult<RocksEngine> {
        let cache = Cache::new_hyper_clock_cache(options.cache_capacity(), 0);
        let families = families(&options, &cache)?;
        let database = tuning::database(&options, &cache);
        let db = DB::open_cf_descriptors(&database, options.database_directory(), families)
            .map_err(to_engine_error)?;

        let pages = scan_cache::ScanCache::new(
            options.page_bytes,
            options.spaces.len(),
            cache.clone(),
            options.cache_capacity(),
        );
        let mut durable_reads = ReadOptions::default();
        durable_reads.set_read_tier(ReadTier::Persisted);
        let mut unsynced_writes = WriteOptions::default();
        unsynced_writes.disable_wal(true);
        let disk = disk::DiskMonitor::new(&options);
        let store = Store {
            db: RocksInstance::over(db, options.spaces),
            iterator_slots: IteratorSlots::new(options.reader_bytes),
            options,
            cache,
            pages,
            empty: EmptyRanges::default(),
            deleted_ids: deleted_ranges::DeletedIds::default(),
            range_deletions: AtomicU64::new(0),
            live_reads: read::LookupOptions::new(&disk, ReadOptions::default),
            disk,
            durable_reads,
            unsynced_writes,
            maintenance: Mutex::new(BlobCollection::new()),
        };
        store.note_existing_files();
        Ok(RocksEngine { store: Arc::new(store) })
    }

    /// Returns the paths of the current table files of [`RocksOptions::resident_spaces`].
    pub fn resident_files(&self) -> EngineResult<Vec<PathBuf>> {
        let options = &self.store.options;
        let files = self.store.db.live_files().map_err(to_engine_error)?;
        let resident = files.iter().filter(|file| options.is_resident(&file.column_family_name));
        Ok(resident.map(|file| options.path.join(file.name.trim_start_matches('/'))).collect())
    }
}

/// Returns one column family descriptor per key space, plus one for the mandatory `default` family,
/// so that it too gets tuned options.
fn families(options: &RocksOptions, cache: &Cache) -> EngineResult<Vec<ColumnFamilyDescriptor>> {
    std::iter::once(&rocksdb::DEFAULT_COLUMN_FAMILY_NAME)
        .chain(options.spaces)
        .map(|name| {
            let space = tuning::space(name, options, cache).map_err(to_engine_error)?;
            Ok(ColumnFamilyDescriptor::new(*name, space))
        })
        .collect()
}

impl Store {
    fn family(&self, space: Space) -> EngineResult<&ColumnFamily> {
        let family = self.db.family(space.0);
        family.ok_or_else(|| EngineError::Io(format!("key space {} does not exist", space.0)))
    }

    fn all_families(&self) -> Vec<&ColumnFamily> {
        self.options.spaces.iter().filter_map(|name| self.db.cf_handle(name)).collect()
    }

    fn translate(&self, batch: &Batch) -> EngineResult<WriteBatch> {
        let capacity = batch.bytes() + batch.len() * RECORD_OVERHEAD_BYTES;
        let mut translated = WriteBatch::with_capacity_bytes(capacity);
        for (space, operation) in batch.iter() {
            let family = self.family(space)?;
            if let BatchOperation::Put { key, .. } | BatchOperation::Delete { key } = operation {
                debug_assert!(!self.sentinels(space).is_sentinel(key));
                self.disk.note_written_key(key);
            }

            match operation {
                BatchOperation::Put { key, value } => translated.put_cf(family, key, value),
                BatchOperation::Delete { key } => translated.delete_cf(family, key),
                // RocksDB rejects a range with reversed bounds.
                BatchOperation::DeleteRange { from, to } if from < to => {
                    self.note_range_deletion(space, from)?;
                    translated.delete_range_cf(family, from, to);
                    if let Some(sentinel) = self.sentinels(space).after_deletion(from) {
                        translated.put_cf(family, sentinel, b"");
                    }
                }
                BatchOperation::DeleteRange { .. } => {}
            }
        }
        Ok(translated)
    }

    fn write(&self, batch: &Batch, durability: Durability) -> EngineResult<()> {
        let translated = self.translate(batch)?;
        let touched = self.pages.begin_write(batch);
        self.empty.begin_write(batch);
        let written = self.db.write_opt(translated, &self.unsynced_writes);
        self.empty.end_write();
        // Tell the scan cache that the write has ended, even if it failed: RocksDB accepts no
        // writes after a partial batch, so the visible state is final.
        self.pages.end_write(&touched, self.db.latest_sequence_number());
        written.map_err(to_engine_error)?;
        self.check_blob_garbage();
        if durability == Durability::Synced {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&self) -> EngineResult<()> {
        // A stopped store would queue the request and later pause a second for it. It resumes only
        // once that queue is empty, so repeated attempts would keep it stopped.
        self.check_not_stopped()?;

        let mut wait = FlushOptions::default();
        wait.set_wait(true);
        self.db.flush_cfs_opt(&self.all_families(), &wait).map_err(to_engine_error)
    }

    /// Returns the background error, such as a full disk, that has stopped RocksDB. Its C API reports
    /// that error only as the result of a write, so this writes an empty batch.
    fn check_not_stopped(&self) -> EngineResult<()> {
        let mut without_waiting = WriteOptions::default();
        without_waiting.disable_wal(true);
        without_waiting.set_no_slowdown(true);

        match self.db.write_opt(WriteBatch::default(), &without_waiting) {
            // A write stall does not prevent a flush.
            Err(error) if error.kind() == ErrorKind::Incomplete => Ok(()),
            written => written.map_err(to_engine_error),
        }
    }

    fn get_durable(&self, space: Space, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        self.db.get_cf_opt(self.family(space)?, key, &self.durable_reads).map_err(to_engine_error)
    }
}

impl Engine for RocksEngine {
    fn snapshot(&self) -> Arc<dyn Read> {
        Arc::new(read::Snapshot::take(Arc::clone(&self.store)))
    }

    fn write(&self, batch: &Batch, durability: Durability) -> EngineResult<()> {
        self.store.write(batch, durability)
    }

    fn flush(&self) -> EngineResult<()> {
        self.store.flush()
    }

    fn get_durable(&self, space: Space, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        self.store.get_durable(space, key)
    }

    fn approximate_bytes(&self, space: Space, range: KeyRange<'_>) -> u64 {
        self.store.approximate_bytes(space, range)
    }

    fn compact(&self, space: Space, range: KeyRange<'_>) -> EngineResult<()> {
        self.store.compact(space, range)
    }

    fn verify_checksums(&self) -> EngineResult<()> {
        self.store.verify_checksums()
    }

    fn limit_caches(&self, bytes: usize) {
        self.store.pages.limit_total(bytes.min(self.store.options.cache_capacity()));
    }

    fn compaction_backlog(&self) -> Option<CompactionBacklog> {
        self.store.compaction_backlog()
    }

    fn stats(&self) -> EngineStats {
        self.store.stats()
    }
}
