//! `--queryableBackupMode`: opens a backup in place of the data store.
//!
//! The data directory holds only temporary files, which each start recreates.

use crate::directory::{DataDirectory, QUERYABLE_BACKUP, SEARCH_INDEXES, contents};
use crate::{backup_repository, data_store};
use quire_backup::{BackupError, BackupResult, QueryableBackup, Repository, RestoreTarget};
use quire_config::exit::{BAD_OPTIONS, UNCAUGHT};
use quire_config::{QueryableBackupSettings, Storage};
use quire_documents::Documents;
use quire_engine::{Engine, RocksEngine, RocksOptions};
use quire_log::LogStore;
use quire_memory::MemoryBudget;
use quire_process::exit::FatalError;
use quire_threads::disk_waits::DiskWaits;
use std::fs;
use std::path::Path;
use std::sync::Arc;

/// Shared equally by the downloaded chunks and the store of replayed changes.
const DEFAULT_CACHE_BYTES: u64 = 512 << 20;

/// Returns the data without its replica set configuration, and positions the empty `log` after it.
pub(crate) fn open(
    storage: &Storage,
    settings: &QueryableBackupSettings,
    memory: &Arc<MemoryBudget>,
    log: &dyn LogStore,
) -> Result<(DataDirectory, Arc<dyn Engine>), FatalError> {
    let target = settings.time.as_deref().map_or(Ok(RestoreTarget::Latest), str::parse);
    let target = target.map_err(|why| {
        FatalError::new(BAD_OPTIONS, format!("Bad value for --backupTime: {why}"))
    })?;
    let repository = backup_repository::open(&settings.location, false)?;
    let directory = acquire_directory(&storage.db_path)?;
    let opened =
        tokio::task::block_in_place(|| open_engine(storage, repository, target, memory, log));
    let url = &settings.location.url;
    let failed = |why| FatalError::new(UNCAUGHT, format!("cannot open the backup at {url}: {why}"));
    Ok((directory, opened.map_err(failed)?))
}

/// Locks a directory that is empty, or was used in this mode before.
fn acquire_directory(path: &Path) -> Result<DataDirectory, FatalError> {
    let (store, shown) = (path.join(QUERYABLE_BACKUP), path.display());
    let failed = |error| FatalError::new(UNCAUGHT, format!("cannot use {shown}: {error}"));
    let is_reused = store.exists() && !path.join("data").exists();
    if !is_reused && !contents(path).map_err(failed)?.is_empty() {
        let message =
            format!("--queryableBackupMode requires an empty --dbpath, but {shown} is not empty");
        return Err(FatalError::new(UNCAUGHT, message));
    }
    fs::create_dir_all(&store).map_err(failed)?;
    let directory = DataDirectory::acquire(path)?;
    let mut stale = contents(&store).map_err(failed)?;
    stale.push(path.join(SEARCH_INDEXES));
    stale.iter().filter(|it| it.is_dir()).try_for_each(fs::remove_dir_all).map_err(failed)?;
    Ok(directory)
}

fn open_engine(
    storage: &Storage,
    repository: Repository,
    target: RestoreTarget,
    memory: &Arc<MemoryBudget>,
    log: &dyn LogStore,
) -> BackupResult<Arc<dyn Engine>> {
    let cache_bytes = storage.cache_bytes.unwrap_or(DEFAULT_CACHE_BYTES) / 2;
    let path = storage.db_path.join(QUERYABLE_BACKUP);
    let options = data_store::options(Some(&path), Some(cache_bytes))?;
    let reader_bytes = memory.process.reader_bytes_max();
    let changes = Arc::new(RocksEngine::open(RocksOptions { reader_bytes, ..options })?);
    let scheduler = Arc::new(DiskWaits::new(None).with_memory(memory.clone()).with_bucket(true));
    let cache_bytes = usize::try_from(cache_bytes).unwrap_or(usize::MAX);
    let backup = QueryableBackup::open(repository, target, changes, scheduler, cache_bytes)?;
    let documents = Documents::open(backup.engine.clone()).map_err(BackupError::local)?;
    let applied = documents.detach_from_replica_set()?;
    log.restart_after(applied.index, applied.term)?;
    tracing::warn!(
        target: "STORAGE",
        id = 7_300_040,
        ctx = "initandlisten",
        tag = "startupWarnings",
        time = %backup.point,
        omitsWritesAfterGap = backup.is_outdated,
        "Serving a backup in read-only mode"
    );
    Ok(backup.engine)
}
