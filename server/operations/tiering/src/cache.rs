//! Manages the table files (SST and blob files) of one RocksDB store as a cache of the bucket.
//!
//! RocksDB writes each table file to the local disk. [`TableCache::upload`] later copies it to the
//! bucket, and only then may [`TableCache::evict`] free its disk space. RocksDB reads the files
//! through the [`TableFiles`] interface, which downloads evicted data on demand.

mod table;
#[cfg(test)]
mod tests;

pub(crate) use table::CachedTable;

use crate::liveness::{Holder, HolderReport, TableObject};
use crate::objects::{CHUNK_BYTES, TableObjects};
use crate::records::{TEMPORARY_EXTENSION, corrupt, if_exists};
use parking_lot::{Mutex, RwLock};
use quire_engine::{TableFiles, TableRead, TableReader};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Once};
use std::{io, thread};

/// The maximum number of new table files that one call of [`TableCache::upload`] uploads.
const UPLOADS_MAX: usize = 64;
/// The maximum number of other members' objects that one call of [`TableCache::upload`] copies.
const COPIES_MAX: usize = 4;
const TRANSFER_THREADS: usize = 4;

/// The number of rotations of the CLOCK hand that it takes to evict a chunk that was just read.
const ROTATIONS_TO_EVICT: usize = 3;

/// The table files in one RocksDB directory, each of which may be partly evicted to the bucket.
pub struct TableCache {
    directory: PathBuf,
    objects: Arc<TableObjects>,
    tables: RwLock<BTreeMap<PathBuf, Arc<CachedTable>>>,
    /// A lock that keeps RocksDB from deleting table files while it is held.
    deletion_lock: Mutex<()>,
    /// The hand of the CLOCK eviction algorithm: the index of the file that it visited last.
    clock_hand: Mutex<usize>,
    /// Whether any data may have been evicted, so that a read may need the bucket.
    has_remote_data: AtomicBool,
    /// Whether to delete the RocksDB directory when the store is closed.
    delete_on_close: AtomicBool,
}

/// A planned upload or copy of one table file.
struct Transfer<'a> {
    table: &'a CachedTable,
    /// An open handle, which keeps the data readable even if RocksDB deletes the file.
    file: File,
    destination: TableObject,
}

impl TableCache {
    /// Loads the table files in `directory`, creating the directory if necessary. Also deletes the
    /// temporary files and orphaned metadata that a crash has left.
    pub fn load(directory: &Path, objects: Arc<TableObjects>) -> io::Result<TableCache> {
        fs::create_dir_all(directory)?;
        check_sparse_file_support(directory)?;

        let cache = TableCache {
            directory: directory.to_owned(),
            objects,
            tables: RwLock::default(),
            deletion_lock: Mutex::new(()),
            clock_hand: Mutex::new(0),
            has_remote_data: AtomicBool::new(false),
            delete_on_close: AtomicBool::new(false),
        };
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            if is_table(&path) {
                cache.add(&path, false)?;
            } else if is_leftover(&path) {
                fs::remove_file(path)?;
            }
        }

        let has_remote_data = cache.tables().iter().any(|table| table.evicted_bytes() > 0);
        cache.has_remote_data.store(has_remote_data, SeqCst);
        Ok(cache)
    }

    /// Durably creates a RocksDB directory from another member's checkpoint. Nothing is downloaded:
    /// every table starts as an empty sparse file that refers to the other member's object.
    pub(crate) fn create_from(directory: &Path, checkpoint: &HolderReport) -> io::Result<()> {
        debug_assert!(!checkpoint.manifest.is_empty(), "the report must be a checkpoint");
        fs::create_dir(directory)?;

        for table in &checkpoint.tables {
            // The file name comes from the bucket, so guard against path traversal.
            let name = &table.file;
            if name.contains('/') || !is_table(name.as_ref()) {
                return Err(corrupt(format!("invalid table name {name:?} in a checkpoint")));
            }
            CachedTable::create_evicted(&directory.join(name), table)?;
        }

        fs::write(directory.join("MANIFEST-000001"), &checkpoint.manifest)?;
        fs::write(directory.join("CURRENT"), "MANIFEST-000001\n")?;
        Ok(rustix::fs::syncfs(File::open(directory)?)?)
    }

    /// Returns a snapshot of the list of table files.
    pub(crate) fn tables(&self) -> Vec<Arc<CachedTable>> {
        self.tables.read().values().cloned().collect()
    }

    pub(crate) fn local_bytes(&self) -> usize {
        local_bytes(&self.tables())
    }

    pub(crate) fn set_delete_on_close(&self, delete: bool) {
        self.delete_on_close.store(delete, SeqCst);
    }

    /// Uploads a batch of new table files. Returns a report of all objects that the store needs,
    /// for the caller to publish.
    ///
    /// A member that was seeded from another member shares its objects. To end the sharing, pass
    /// this member's Raft id as `independent_node`: each call then replaces a few of them with
    /// copies.
    pub fn upload(
        &self,
        holder: &mut Holder,
        independent_node: Option<u64>,
    ) -> io::Result<HolderReport> {
        // Block file deletions, so that the list of tables has every file that the MANIFEST names.
        let deletion_guard = self.deletion_lock.lock();
        let manifest = self.read_manifest()?;
        let tables = self.tables();
        let transfers = plan_transfers(&tables, holder, independent_node)?;
        drop(deletion_guard);

        run_transfers(transfers)?;

        // With RocksDB's MANIFEST, the report is a checkpoint from which a new member can start.
        // Include it only if every table file is in the bucket.
        let uploaded = tables.iter().filter_map(|table| table.report_entry()).collect();
        let mut report = HolderReport { tables: uploaded, ..HolderReport::default() };
        if let Some(manifest) = manifest
            && report.tables.len() == tables.len()
        {
            report.manifest = manifest;
        }
        Ok(report)
    }

    /// Reads RocksDB's current MANIFEST file. Returns `None` if RocksDB has just replaced the file.
    ///
    /// RocksDB may be appending to it, so the result can end in a partial record. RocksDB's crash
    /// recovery ignores such a record.
    fn read_manifest(&self) -> io::Result<Option<Vec<u8>>> {
        let name = fs::read_to_string(self.directory.join("CURRENT"))?;
        if_exists(fs::read(self.directory.join(name.trim_end())))
    }

    /// Exempts files that existed before RocksDB was opened from eviction. RocksDB marks later ones as it adds them.
    pub(crate) fn mark_resident(&self, paths: &[PathBuf]) {
        let tables = self.tables.read();
        paths.iter().filter_map(|path| tables.get(path)).for_each(|table| table.mark_resident());
    }

    /// Downloads the resident files of a store that was created from a checkpoint.
    pub(crate) fn download_resident(&self) -> io::Result<()> {
        for table in self.tables() {
            if table.is_resident() && table.evicted_bytes() > 0 {
                table.download_all()?;
            }
        }
        Ok(())
    }

    /// Evicts chunks with the CLOCK algorithm until the table files use at most `capacity` bytes.
    ///
    /// The resident files, and those that are not uploaded yet, are never evicted. They count for
    /// at most half of the capacity, so an upload backlog exceeds the limit instead of emptying the
    /// cache.
    pub fn evict(&self, capacity: usize) -> io::Result<()> {
        let mut evictable = Vec::new();
        let mut kept_bytes = 0;
        for table in self.tables.read().values() {
            if table.is_uploaded() && !table.is_resident() {
                evictable.push(table.clone());
            } else {
                kept_bytes += table.local_bytes();
            }
        }
        let budget = capacity - kept_bytes.min(capacity / 2);
        let mut excess = local_bytes(&evictable).saturating_sub(budget);

        // First evict only data blocks. If that is not enough, evict indexes and filters too.
        let mut hand = self.clock_hand.lock();
        for includes_metadata in [false, true] {
            for _ in 0..ROTATIONS_TO_EVICT * evictable.len() {
                if excess == 0 {
                    return Ok(());
                }

                self.has_remote_data.store(true, SeqCst);
                *hand = (*hand + 1) % evictable.len();
                let freed = evictable[*hand].sweep(includes_metadata)?;
                excess = excess.saturating_sub(freed);
            }
        }
        Ok(())
    }
}

fn is_table(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "sst" || extension == "blob")
}

/// Returns whether `path` is a temporary file, or the `.stub` file of a table that no longer
/// exists.
fn is_leftover(path: &Path) -> bool {
    let Some(extension) = path.extension() else { return false };
    let is_orphaned_stub = extension == table::STUB_EXTENSION && !path.with_extension("").exists();
    extension == TEMPORARY_EXTENSION || is_orphaned_stub
}

/// Fails if the file system cannot punch holes into files, which eviction depends on.
fn check_sparse_file_support(directory: &Path) -> io::Result<()> {
    let probe = File::create(directory.join("probe").with_extension(TEMPORARY_EXTENSION))?;
    table::punch_hole(&probe, 0, CHUNK_BYTES).map_err(|error| {
        io::Error::other(format!(
            "the data directory's file system must support sparse files: {error}"
        ))
    })
}

fn local_bytes(tables: &[Arc<CachedTable>]) -> usize {
    tables.iter().map(|table| table.local_bytes()).sum()
}

/// Selects the next tables to upload or copy, opens their files, and allocates their object ids.
fn plan_transfers<'a>(
    tables: &'a [Arc<CachedTable>],
    holder: &mut Holder,
    independent_node: Option<u64>,
) -> io::Result<Vec<Transfer<'a>>> {
    let needs_own_copy = |table: &CachedTable| match (table.object(), independent_node) {
        (Some(object), Some(node)) => object.uploader.node != node && !table.is_damaged(),
        _ => false,
    };
    let uploads = tables.iter().filter(|table| !table.is_uploaded()).take(UPLOADS_MAX);
    let copies = tables.iter().filter(|table| needs_own_copy(table)).take(COPIES_MAX);

    let mut transfers = Vec::new();
    for table in uploads.chain(copies) {
        let file = table.open()?;
        let destination = holder.new_object();
        transfers.push(Transfer { table, file, destination });
    }
    Ok(transfers)
}

/// Runs the transfers on several threads. Each thread stops at its first failure, and the last such
/// failure is returned when all threads have ended.
fn run_transfers(transfers: Vec<Transfer<'_>>) -> io::Result<()> {
    let threads = transfers.len().min(TRANSFER_THREADS);
    let queue = Mutex::new(transfers.into_iter());
    let outcome = Mutex::new(Ok(()));

    let worker = || loop {
        let next = queue.lock().next();
        let Some(Transfer { table, file, destination }) = next else { return };
        if let Err(error) = table.store_as(&file, destination) {
            *outcome.lock() = Err(error);
            return;
        }
    };
    thread::scope(|scope| -> io::Result<()> {
        for _ in 0..threads {
            thread::Builder::new().spawn_scoped(scope, worker)?;
        }
        Ok(())
    })?;

    outcome.into_inner()
}

impl TableFiles for TableCache {
    fn open(&self, path: &Path) -> io::Result<Box<dyn TableReader>> {
        let Some(table) = self.tables.read().get(path).cloned() else {
            return Err(corrupt(format!("{} is missing", path.display())));
        };
        let file = table.open()?;

        // Disable kernel readahead, which would fill the page cache with zeros from evicted ranges.
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::Random)?;
        Ok(Box::new(OpenTable { table, file, first_read: Once::new() }))
    }

    fn add(&self, path: &Path, is_resident: bool) -> io::Result<()> {
        // The file may be gone already: RocksDB can delete a failed compaction's output while the
        // file is still open.
        if let Some(table) = if_exists(CachedTable::load(path, self.objects.clone()))? {
            if is_resident {
                table.mark_resident();
            }
            self.tables.write().entry(path.to_owned()).or_insert(Arc::new(table));
        }
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let _deletion_guard = self.deletion_lock.lock();
        let removed = self.tables.write().remove(path);
        if let Some(table) = removed {
            table.mark_deleted();
        }

        if_exists(fs::remove_file(table::stub_path(path)))?;
        Ok(())
    }

    fn has_remote_data(&self) -> bool {
        self.has_remote_data.load(SeqCst)
    }
}

impl Drop for TableCache {
    fn drop(&mut self) {
        if *self.delete_on_close.get_mut() {
            // If deleting the directory fails, the server deletes it at its next start.
            let _ = fs::remove_dir_all(&self.directory);
        }
    }
}

/// A table file that RocksDB has opened for reading.
struct OpenTable {
    table: Arc<CachedTable>,
    file: File,
    first_read: Once,
}

impl TableReader for OpenTable {
    fn read(&self, offset: u64, buffer: &mut [u8], kind: TableRead) -> io::Result<usize> {
        let offset = offset as usize;
        let length = buffer.len().min(self.table.bytes.saturating_sub(offset));
        let first_chunk = offset / CHUNK_BYTES;

        // RocksDB opens an SST file with one read of the index, filter and footer at its end. The
        // offset of that read shows where these metadata blocks start.
        self.first_read.call_once(|| {
            if offset + length == self.table.bytes {
                self.table.extend_metadata_to(first_chunk);
            }
        });

        // Compactions bypass the cache, except for indexes and filters, which queries need too.
        let kind = match kind {
            TableRead::Compaction if first_chunk >= self.table.metadata_start() => {
                TableRead::Normal
            }
            other => other,
        };

        self.table.read(&self.file, offset, &mut buffer[..length], kind)?;
        Ok(length)
    }
}
