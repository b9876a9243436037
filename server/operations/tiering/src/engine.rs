//! A storage engine whose RocksDB store can be replaced while the server runs.
//!
//! Seeding a new member replaces its store with the leader's checkpoint. A resynchronisation
//! replaces it with an empty store, which discards damaged files without reading them.
//!
//! A replacement goes through three states:
//!
//! 1. **Prepared:** it is built and opened in the directory `data.replacement-<n>`.
//! 2. **Committed:** that directory has a durable marker file, and the engine uses the new store.
//! 3. **Finished:** the next server start has renamed the directory to `data`. This has to wait,
//!    because a directory cannot be renamed while RocksDB has it open.
//!
//! Invariant: the current store is the committed replacement with the highest number, or `data` if
//! there is none. Writing the marker switches stores atomically, and the old store is deleted only
//! afterwards, so a crash at any point leaves one complete store.

use crate::cache::TableCache;
use crate::liveness::{Holder, HolderReport};
use crate::objects::TableObjects;
use crate::records::{if_exists, sync_parent, write_file};
use parking_lot::{Mutex, RwLock};
use quire_engine::{
    Batch, BucketStats, CacheMiss, CompactionBacklog, Direction, Durability, Engine, EngineError,
    EngineResult, EngineStats, EntryVisitor, KeyRange, Prefetcher, Read, RocksEngine, RocksOptions,
    ScanProgressVisitor, Space,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Instant;
use std::{fs, io};

const COMMIT_MARKER: &str = "COMMITTED";
const REPLACEMENT_PREFIX: &str = "replacement-";

/// Completes a replacement of the store at `path` that the previous server process committed, and
/// deletes all other replacement directories. Must be called before the store is opened.
pub fn finish_replacement(path: &Path) -> io::Result<()> {
    let mut replacements = Vec::new();
    for entry in fs::read_dir(path.with_file_name("."))? {
        replacements.extend(ReplacementDirectory::inspect(entry?.path()));
    }
    replacements.sort();
    let current = replacements.pop_if(|newest| newest.is_committed);

    // Delete the obsolete replacements before renaming the current one. In the other order, a crash
    // could leave an older replacement that the next start would take for the current store.
    for obsolete in &replacements {
        fs::remove_dir_all(&obsolete.path)?;
    }

    let Some(current) = current else { return Ok(()) };
    if_exists(fs::remove_dir_all(path))?;
    sync_parent(path)?;
    fs::rename(current.path, path)?;
    sync_parent(path)
}

/// A `data.replacement-<n>` directory that was found at startup. The field order makes the newest
/// committed directory sort last.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReplacementDirectory {
    is_committed: bool,
    number: u64,
    path: PathBuf,
}

impl ReplacementDirectory {
    fn inspect(path: PathBuf) -> Option<ReplacementDirectory> {
        let number = path.extension()?.to_str()?.strip_prefix(REPLACEMENT_PREFIX)?.parse().ok()?;
        let is_committed = path.join(COMMIT_MARKER).exists();
        Some(ReplacementDirectory { is_committed, number, path })
    }
}

/// A store's table files and its registration in the bucket. Background tasks can hold this without
/// keeping RocksDB open.
pub(crate) struct StoreFiles {
    pub cache: Arc<TableCache>,
    /// The store's registration in the bucket, or `None` if it has yet to register. The lock is
    /// held during uploads and during repairs, so that they exclude each other.
    pub registration: Mutex<Option<StoreRegistration>>,
}

/// A store's registration in the bucket, which protects its objects from garbage collection.
pub(crate) struct StoreRegistration {
    pub holder: Holder,
    pub last_report: Option<PublishedReport>,
}

/// The list of needed objects that the store last published to the bucket, kept to decide when to
/// publish the next one.
pub(crate) struct PublishedReport {
    /// The report without its timestamp and sequence number, so that it can be compared for
    /// changes.
    pub content: HolderReport,
    pub published_at: Instant,
}

/// An open RocksDB instance that reads its table files through a [`TableCache`].
#[derive(Clone)]
pub(crate) struct TieredStore {
    path: PathBuf,
    pub rocks: Arc<RocksEngine>,
    pub files: Arc<StoreFiles>,
}

impl TieredStore {
    fn open(mut options: RocksOptions, objects: &Arc<TableObjects>) -> io::Result<TieredStore> {
        let path = options.path.clone();
        let cache = Arc::new(TableCache::load(&path, objects.clone())?);

        options.table_files = Some(cache.clone());
        let rocks = Arc::new(RocksEngine::open(options).map_err(io::Error::other)?);
        cache.mark_resident(&rocks.resident_files().map_err(io::Error::other)?);

        let files = Arc::new(StoreFiles { cache, registration: Mutex::default() });
        Ok(TieredStore { path, rocks, files })
    }
}

/// An [`Engine`] that forwards all operations to a RocksDB store, which it can swap at run time.
pub(crate) struct TieredEngine {
    options: RocksOptions,
    objects: Arc<TableObjects>,
    /// The configured size of the local cache, for statistics only.
    cache_bytes: Option<u64>,
    store: RwLock<TieredStore>,
    next_replacement_number: AtomicU64,
}

impl TieredEngine {
    pub fn open(
        options: RocksOptions,
        objects: Arc<TableObjects>,
        cache_bytes: Option<u64>,
    ) -> io::Result<TieredEngine> {
        let store = RwLock::new(TieredStore::open(options.clone(), &objects)?);
        Ok(TieredEngine {
            options,
            objects,
            cache_bytes,
            store,
            next_replacement_number: AtomicU64::new(0),
        })
    }

    pub fn store(&self) -> TieredStore {
        self.store.read().clone()
    }

    fn rocks(&self) -> Arc<RocksEngine> {
        self.store.read().rocks.clone()
    }

    pub fn files(&self) -> Arc<StoreFiles> {
        self.store.read().files.clone()
    }

    /// Creates a store that can replace the current one, either empty or from a checkpoint. The new
    /// store deletes its directory if it is dropped without being committed.
    pub fn prepare_replacement(
        &self,
        checkpoint: Option<&HolderReport>,
    ) -> io::Result<TieredStore> {
        let number = self.next_replacement_number.fetch_add(1, SeqCst);
        let path = self.options.path.with_extension(format!("{REPLACEMENT_PREFIX}{number}"));

        match self.create_store(&path, checkpoint) {
            Ok(store) => {
                store.files.cache.set_delete_on_close(true);
                Ok(store)
            }
            Err(error) => {
                // If deleting the directory fails, the server deletes it at its next start.
                let _ = fs::remove_dir_all(path);
                Err(error)
            }
        }
    }

    fn create_store(
        &self,
        path: &Path,
        checkpoint: Option<&HolderReport>,
    ) -> io::Result<TieredStore> {
        if let Some(checkpoint) = checkpoint {
            TableCache::create_from(path, checkpoint)?;
        }
        let options = RocksOptions { path: path.to_owned(), ..self.options.clone() };
        TieredStore::open(options, &self.objects)
    }

    /// Durably makes `new` the current store. The old store is deleted when its last user drops it.
    pub fn commit_replacement(&self, new: TieredStore) -> EngineResult<()> {
        debug_assert_ne!(new.path, self.options.path);
        sync_parent(&new.path).map_err(replacement_error)?;
        write_file(&new.path.join(COMMIT_MARKER), &[]).map_err(replacement_error)?;

        new.files.cache.set_delete_on_close(false);
        let old = std::mem::replace(&mut *self.store.write(), new);
        old.files.cache.set_delete_on_close(true);

        // Close the old store in the background, because closing waits for its compactions. If no
        // thread can be started, the store is closed here instead.
        let _ = std::thread::Builder::new().spawn(move || drop(old));
        Ok(())
    }

    fn bucket_stats(&self) -> BucketStats {
        let traffic = self.objects.bucket.traffic();
        let mut stats = BucketStats {
            capacity_bytes: self.cache_bytes,
            hits: self.objects.hits.load(SeqCst),
            misses: self.objects.misses.load(SeqCst),
            requests: traffic.requests,
            failed_requests: traffic.failures,
            downloaded_bytes: traffic.downloaded_bytes,
            uploaded_bytes: traffic.uploaded_bytes,
            is_available: self.objects.is_available(),
            ..BucketStats::default()
        };

        for table in self.files().cache.tables() {
            stats.local_bytes += table.local_bytes() as u64;
            stats.damaged_tables += u64::from(table.is_damaged());
            if table.is_uploaded() {
                stats.remote_bytes += table.bytes as u64;
            } else {
                stats.pending_bytes += table.bytes as u64;
            }
        }
        stats
    }
}

fn replacement_error(error: io::Error) -> EngineError {
    EngineError::Io(format!("cannot replace the store: {error}"))
}

/// Implements trait methods by forwarding them to the current RocksDB store.
macro_rules! forward {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        $(fn $name(&self, $($argument: $type),*) -> $result {
            self.rocks().$name($($argument),*)
        })*
    };
}

impl Read for TieredEngine {
    forward! {
        fn get_with(space: Space, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> EngineResult<bool>;
        fn get_many(space: Space, keys: &[&[u8]], visit: &mut dyn FnMut(usize, Option<&[u8]>))
            -> EngineResult<()>;
        fn scan(space: Space, range: KeyRange<'_>, direction: Direction,
            visit: &mut EntryVisitor<'_>) -> EngineResult<()>;
        fn scan_ranges(space: Space, ranges: &[KeyRange<'_>], direction: Direction,
            visit: &mut EntryVisitor<'_>, on_progress: &mut ScanProgressVisitor<'_>)
            -> EngineResult<()>;
    }

    fn prefetcher(&self) -> Option<&dyn Prefetcher> {
        let can_prefetch = self.store.read().rocks.prefetcher().is_some();
        can_prefetch.then_some(self)
    }
}

impl Prefetcher for TieredEngine {
    fn load(&self, misses: &[CacheMiss]) -> Option<EngineError> {
        self.rocks().prefetcher()?.load(misses)
    }
}

impl Engine for TieredEngine {
    forward! {
        fn snapshot() -> Arc<dyn Read>;
        fn write(batch: &Batch, durability: Durability) -> EngineResult<()>;
        fn flush() -> EngineResult<()>;
        fn get_durable(space: Space, key: &[u8]) -> EngineResult<Option<Vec<u8>>>;
        fn approximate_bytes(space: Space, range: KeyRange<'_>) -> u64;
        fn compact(space: Space, range: KeyRange<'_>) -> EngineResult<()>;
        fn compaction_backlog() -> Option<CompactionBacklog>;
        fn verify_checksums() -> EngineResult<()>;
    }

    fn reset(&self, content: &Batch) -> EngineResult<bool> {
        let new = self.prepare_replacement(None).map_err(replacement_error)?;
        new.rocks.write(content, Durability::Synced)?;
        self.commit_replacement(new)?;
        Ok(true)
    }

    fn limit_caches(&self, bytes: usize) {
        self.rocks().limit_caches(bytes);
    }

    fn stats(&self) -> EngineStats {
        EngineStats { bucket: Some(self.bucket_stats()), ..self.rocks().stats() }
    }
}
