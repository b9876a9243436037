//! Opens a backup repository, and the temporary stores into which backups are restored.

use crate::data_store;
use quire_backup::{BackupError, BackupKey, BackupResult, Repository, ScratchStore};
use quire_config::BackupLocation;
use quire_config::exit::BAD_OPTIONS;
use quire_engine::RocksEngine;
use quire_process::exit::FatalError;
use quire_process::random;
use std::fs;
use std::path::Path;
use std::sync::Arc;

const SCRATCH_CACHE_BYTES: u64 = 128 << 20;

/// Opens a repository without accessing its destination. With `create`, a missing directory is
/// created on first use.
pub fn open(location: &BackupLocation, create: bool) -> Result<Repository, FatalError> {
    let bucket = quire_object_store::open(&location.url, create).map_err(|error| {
        FatalError::new(BAD_OPTIONS, format!("cannot use the backup at {}: {error}", location.url))
    })?;
    Ok(Repository::new(bucket, location.key_file.as_deref().map(read_key).transpose()?))
}

pub fn read_key(path: &Path) -> Result<BackupKey, FatalError> {
    let key = fs::read(path).map_err(BackupError::local).and_then(|bytes| BackupKey::new(&bytes));
    key.map_err(|error| {
        FatalError::new(BAD_OPTIONS, format!("cannot use the key file {}: {error}", path.display()))
    })
}

/// Creates an empty store in a new subdirectory of `parent`, or in memory.
pub fn scratch_store(parent: Option<&Path>) -> BackupResult<ScratchStore> {
    let path = parent.map(|parent| parent.join(format!("quire-restore-{:016x}", random::bits())));
    ScratchStore::create(path.as_deref(), |path| {
        let options = data_store::options(path, Some(SCRATCH_CACHE_BYTES))?;
        Ok(Arc::new(RocksEngine::open(options)?))
    })
}
