//! The table files of one store, and their eviction from the local disk.

mod table;
#[cfg(test)]
mod tests;

pub(crate) use table::CachedTable;

use crate::liveness::{Holder, HolderReport};
use crate::objects::{CHUNK_BYTES, TableObjects};
use crate::records::{corrupt, if_exists};
use parking_lot::{Mutex, RwLock};
use quire_engine::{TableFiles, TableRead, TableReader};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Once};

/// Limits on one round of transfers.
const UPLOADS_MAX: usize = 64;
const COPIES_MAX: usize = 4;
const THREADS: usize = 4;

pub struct TableCache {
    directory: PathBuf,
    objects: Arc<TableObjects>,
    tables: RwLock<BTreeMap<PathBuf, Arc<CachedTable>>>,
    /// Delays RocksDB's deletions while it is held.
    deletions: Mutex<()>,
    /// The position of the CLOCK hand among the files.
    hand: Mutex<usize>,
    has_remote_data: AtomicBool,
    /// Whether to remove the directory when the store is closed.
    pub(crate) is_discarded: AtomicBool,
}

fn is_table(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "sst" || it == "blob")
}

impl TableCache {
    pub fn load(directory: &Path, objects: Arc<TableObjects>) -> io::Result<TableCache> {
        fs::create_dir_all(directory)?;
        table::punch_hole(&File::create(directory.join("probe.new"))?, 0, CHUNK_BYTES).map_err(
            |error| {
                io::Error::other(format!(
                    "the data directory's file system must support sparse files: {error}"
                ))
            },
        )?;
        let (directory, (tables, deletions, hand, has_remote_data, is_discarded)) =
            (directory.to_owned(), Default::default());
        let cache = TableCache {
            directory,
            objects,
            tables,
            deletions,
            hand,
            has_remote_data,
            is_discarded,
        };
        for entry in fs::read_dir(&cache.directory)? {
            let path = entry?.path();
            if is_table(&path) {
                cache.add(&path)?;
            } else if path
                .extension()
                .is_some_and(|it| it == "new" || it == "stub" && !path.with_extension("").exists())
            {
                fs::remove_file(path)?;
            }
        }
        cache
            .has_remote_data
            .store(cache.tables().iter().any(|it| it.local_bytes() < it.bytes), SeqCst);
        Ok(cache)
    }

    /// Durably creates a store in which all tables of a checkpoint are evicted.
    pub(crate) fn create_from(directory: &Path, checkpoint: &HolderReport) -> io::Result<()> {
        fs::create_dir(directory)?;
        for table in &checkpoint.tables {
            if table.file.contains('/') || !is_table(table.file.as_ref()) {
                return Err(corrupt(format!(
                    "invalid table name {:?} in a checkpoint",
                    table.file
                )));
            }
            CachedTable::create_evicted(&directory.join(&table.file), table)?;
        }
        fs::write(directory.join("MANIFEST-000001"), &checkpoint.manifest)?;
        fs::write(directory.join("CURRENT"), "MANIFEST-000001\n")?;
        Ok(rustix::fs::syncfs(File::open(directory)?)?)
    }

    pub(crate) fn tables(&self) -> Vec<Arc<CachedTable>> {
        self.tables.read().values().cloned().collect()
    }

    /// Uploads new tables, and returns the holder's next report. With `independent_node`, also copies
    /// some of the objects that this member shares with another one.
    ///
    /// The manifest is read while RocksDB runs. Like one that a crash leaves, it may end in a partial record.
    pub fn upload(
        &self,
        holder: &mut Holder,
        independent_node: Option<u64>,
    ) -> io::Result<HolderReport> {
        let deletions = self.deletions.lock();
        let current = fs::read_to_string(self.directory.join("CURRENT"))?;
        let manifest = if_exists(fs::read(self.directory.join(current.trim_end())))?;
        let tables = self.tables();
        let is_shared = |it: &&Arc<CachedTable>| {
            it.object().zip(independent_node).is_some_and(|(it, node)| it.uploader.node != node)
                && !it.is_damaged.load(SeqCst)
        };
        let work = tables
            .iter()
            .filter(|it| it.object().is_none())
            .take(UPLOADS_MAX)
            .chain(tables.iter().filter(is_shared).take(COPIES_MAX));
        // An open file can still be uploaded after RocksDB has deleted it.
        let work = work
            .map(|it| Ok((it, it.open()?, holder.new_object())))
            .collect::<io::Result<Vec<_>>>()?;
        drop(deletions);
        let (threads, work, outcome) =
            (work.len().min(THREADS), Mutex::new(work.into_iter()), Mutex::new(Ok(())));
        let transfer = || {
            let mut own = std::iter::from_fn(|| work.lock().next());
            if let Err(error) =
                own.try_for_each(|(table, file, object)| table.store_as(&file, object))
            {
                *outcome.lock() = Err(error);
            }
        };
        std::thread::scope(|scope| {
            (0..threads).try_for_each(|_| {
                std::thread::Builder::new().spawn_scoped(scope, transfer).map(drop)
            })
        })?;
        outcome.into_inner()?;
        let reported: Vec<_> = tables.iter().filter_map(|it| it.reported()).collect();
        let manifest = manifest.filter(|_| reported.len() == tables.len()).unwrap_or_default();
        Ok(HolderReport { tables: reported, manifest, ..HolderReport::default() })
    }

    /// Evicts chunks until the files use at most `capacity` bytes. Files that await their upload
    /// cannot be evicted, and displace at most half of the cache.
    pub fn evict(&self, capacity: usize) -> io::Result<()> {
        let (uploaded, pending): (Vec<_>, Vec<_>) =
            self.tables().into_iter().partition(|it| it.object().is_some());
        let size =
            |tables: &[Arc<CachedTable>]| tables.iter().map(|it| it.local_bytes()).sum::<usize>();
        let mut excess =
            size(&uploaded).saturating_sub(capacity - size(&pending).min(capacity / 2));
        let mut hand = self.hand.lock();
        // Three rotations evict all data blocks, and three more the rest.
        for step in 0..6 * uploaded.len() {
            if excess == 0 {
                break;
            }
            self.has_remote_data.store(true, SeqCst);
            *hand = (*hand + 1) % uploaded.len();
            excess = excess.saturating_sub(uploaded[*hand].sweep(step >= 3 * uploaded.len())?);
        }
        Ok(())
    }
}

impl TableFiles for TableCache {
    fn open(&self, path: &Path) -> io::Result<Box<dyn TableReader>> {
        let table = self
            .tables
            .read()
            .get(path)
            .cloned()
            .ok_or_else(|| corrupt(format!("{} is missing", path.display())))?;
        let file = table.open()?;
        // The kernel's readahead would fill the page cache with holes.
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::Random)?;
        Ok(Box::new(OpenTable { table, file, first_read: Once::new() }))
    }

    fn add(&self, path: &Path) -> io::Result<()> {
        // RocksDB may delete the output of a failed compaction before it closes it.
        if let Some(table) = if_exists(CachedTable::load(path, self.objects.clone()))? {
            self.tables.write().entry(path.to_owned()).or_insert(Arc::new(table));
        }
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let _deleting = self.deletions.lock();
        let removed = self.tables.write().remove(path);
        removed.inspect(|it| it.mark_deleted());
        if_exists(fs::remove_file(table::stub_path(path))).map(drop)
    }

    fn has_remote_data(&self) -> bool {
        self.has_remote_data.load(SeqCst)
    }
}

impl Drop for TableCache {
    fn drop(&mut self) {
        if *self.is_discarded.get_mut() {
            // After a failure, the next start removes it.
            let _ = fs::remove_dir_all(&self.directory);
        }
    }
}

struct OpenTable {
    table: Arc<CachedTable>,
    file: File,
    first_read: Once,
}

impl TableReader for OpenTable {
    fn read(&self, offset: u64, buffer: &mut [u8], mut kind: TableRead) -> io::Result<usize> {
        let offset = offset as usize;
        let length = buffer.len().min(self.table.bytes.saturating_sub(offset));
        // RocksDB opens an SST file by reading its index, filter and footer at once.
        self.first_read.call_once(|| {
            if offset + length == self.table.bytes {
                self.table.tail.fetch_min(offset / CHUNK_BYTES, SeqCst);
            }
        });
        if kind == TableRead::Compaction && offset / CHUNK_BYTES >= self.table.tail.load(SeqCst) {
            kind = TableRead::Normal;
        }
        self.table.read(&self.file, offset, &mut buffer[..length], kind).map(|()| length)
    }
}
