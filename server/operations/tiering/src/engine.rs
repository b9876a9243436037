//! A RocksDB store that can be replaced while the server runs: by a checkpoint when a member is
//! seeded, or by an empty store when damaged files must go without being read.
//!
//! A replacement is built in `data.replacement-<n>`, and committed by a marker file. The next start
//! renames it.

use crate::cache::TableCache;
use crate::liveness::{Holder, HolderReport};
use crate::objects::TableObjects;
use crate::records::{if_exists, sync_parent, write_file};
use parking_lot::{Mutex, RwLock};
use quire_engine::{
    Batch, BucketStats, CacheMiss, Direction, Durability, Engine, EngineError, EngineResult,
    EngineStats, EntryVisitor, KeyRange, Prefetcher, Read, RocksEngine, RocksOptions,
    ScanProgressVisitor, Space,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Instant;
use std::{fs, io};

const COMMIT_MARKER: &str = "COMMITTED";

/// Moves the last committed replacement of the store at `path` into its place, and removes the others.
pub fn finish_replacement(path: &Path) -> io::Result<()> {
    let mut replacements = Vec::new();
    for entry in fs::read_dir(path.with_file_name("."))? {
        let found = entry?.path();
        let number = found
            .extension()
            .and_then(|it| it.to_str()?.strip_prefix("replacement-")?.parse::<u64>().ok());
        replacements
            .extend(number.map(|number| (found.join(COMMIT_MARKER).exists(), number, found)));
    }
    replacements.sort();
    let committed = replacements.pop_if(|it| it.0);
    replacements.iter().try_for_each(|it| fs::remove_dir_all(&it.2))?;
    let Some((.., committed)) = committed else { return Ok(()) };
    if_exists(fs::remove_dir_all(path))?;
    sync_parent(path)?;
    fs::rename(committed, path)?;
    sync_parent(path)
}

/// A store's files, and its registration in the bucket.
pub(crate) struct StoreFiles {
    pub cache: Arc<TableCache>,
    pub registration: Mutex<Option<StoreRegistration>>,
}

pub(crate) struct StoreRegistration {
    pub holder: Holder,
    pub published: Option<(HolderReport, Instant)>,
}

pub(crate) struct TieredStore {
    path: PathBuf,
    pub rocks: Arc<RocksEngine>,
    pub files: Arc<StoreFiles>,
}

impl TieredStore {
    fn open(options: RocksOptions, objects: &Arc<TableObjects>) -> io::Result<TieredStore> {
        let (path, cache) =
            (options.path.clone(), Arc::new(TableCache::load(&options.path, objects.clone())?));
        let rocks = RocksEngine::open(RocksOptions { table_files: Some(cache.clone()), ..options })
            .map_err(io::Error::other)?;
        let files = Arc::new(StoreFiles { cache, registration: Mutex::default() });
        Ok(TieredStore { path, rocks: Arc::new(rocks), files })
    }
}

pub(crate) struct TieredEngine {
    options: RocksOptions,
    objects: Arc<TableObjects>,
    capacity: Option<u64>,
    store: RwLock<TieredStore>,
    replacements: AtomicU64,
}

impl TieredEngine {
    pub fn open(
        options: RocksOptions,
        objects: Arc<TableObjects>,
        capacity: Option<u64>,
    ) -> io::Result<TieredEngine> {
        let store = RwLock::new(TieredStore::open(options.clone(), &objects)?);
        Ok(TieredEngine { options, objects, capacity, store, replacements: AtomicU64::new(0) })
    }

    pub fn rocks(&self) -> Arc<RocksEngine> {
        self.store.read().rocks.clone()
    }

    pub fn files(&self) -> Arc<StoreFiles> {
        self.store.read().files.clone()
    }

    /// Opens a new store, which is empty or has the content of a checkpoint.
    pub fn prepare(&self, checkpoint: Option<&HolderReport>) -> io::Result<TieredStore> {
        let path = self
            .options
            .path
            .with_extension(format!("replacement-{}", self.replacements.fetch_add(1, SeqCst)));
        let created = checkpoint.map_or(Ok(()), |it| TableCache::create_from(&path, it));
        let opened = created.and_then(|()| {
            TieredStore::open(
                RocksOptions { path: path.clone(), ..self.options.clone() },
                &self.objects,
            )
        });
        opened
            .inspect(|it| it.files.cache.is_discarded.store(true, SeqCst))
            .inspect_err(|_| _ = fs::remove_dir_all(path))
    }

    pub fn commit(&self, new: TieredStore) -> EngineResult<()> {
        sync_parent(&new.path)
            .and_then(|()| write_file(&new.path.join(COMMIT_MARKER), &[]))
            .map_err(engine_error)?;
        new.files.cache.is_discarded.store(false, SeqCst);
        let old = std::mem::replace(&mut *self.store.write(), new);
        old.files.cache.is_discarded.store(true, SeqCst);
        // Closing a store waits for its compactions. Without a new thread, this one closes it.
        let _ = std::thread::Builder::new().spawn(move || drop(old));
        Ok(())
    }

    fn bucket_stats(&self) -> BucketStats {
        let (objects, traffic) = (&self.objects, self.objects.bucket.traffic());
        let mut stats = BucketStats {
            capacity_bytes: self.capacity,
            hits: objects.hits.load(SeqCst),
            misses: objects.misses.load(SeqCst),
            requests: traffic.requests,
            failed_requests: traffic.failures,
            downloaded_bytes: traffic.downloaded_bytes,
            uploaded_bytes: traffic.uploaded_bytes,
            is_available: objects.outage.lock().is_none(),
            ..BucketStats::default()
        };
        for table in self.files().cache.tables() {
            stats.local_bytes += table.local_bytes() as u64;
            stats.damaged_tables += u64::from(table.is_damaged.load(SeqCst));
            match table.object() {
                Some(_) => stats.remote_bytes += table.bytes as u64,
                None => stats.pending_bytes += table.bytes as u64,
            }
        }
        stats
    }
}

fn engine_error(error: io::Error) -> EngineError {
    EngineError::Io(format!("cannot replace the store: {error}"))
}

/// Implements methods by calling them on the current store.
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
        self.store.read().rocks.prefetcher().is_some().then_some(self)
    }
}

impl Prefetcher for TieredEngine {
    fn load(&self, misses: &[CacheMiss]) {
        self.rocks().prefetcher().inspect(|it| it.load(misses));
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
        fn verify_checksums() -> EngineResult<()>;
    }

    fn reset(&self, content: &Batch) -> EngineResult<bool> {
        let new = self.prepare(None).map_err(engine_error)?;
        new.rocks.write(content, Durability::Synced)?;
        self.commit(new).map(|()| true)
    }

    fn stats(&self) -> EngineStats {
        EngineStats { bucket: Some(self.bucket_stats()), ..self.rocks().stats() }
    }
}
