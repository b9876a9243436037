//! Opens a backup repository, and the temporary stores into which backups are restored.

use crate::process::exit::FatalError;
use crate::process::random;
use crate::storage::data_store;
use quire_backup::{BackupError, BackupKey, BackupResult, Repository, ScratchStore};
use quire_config::BackupLocation;
use quire_config::exit::BAD_OPTIONS;
use quire_documents::Documents;
use quire_engine::RocksEngine;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const SCRATCH_CACHE_BYTES: u64 = 128 << 20;

/// Does not access the destination. With `create`, a missing directory is created on first use.
pub(crate) fn open(location: &BackupLocation, create: bool) -> Result<Repository, FatalError> {
    let bucket = quire_object_store::open(&location.url, create).map_err(|error| {
        FatalError::new(BAD_OPTIONS, format!("cannot use the backup at {}: {error}", location.url))
    })?;
    Ok(Repository::new(bucket, location.key_file.as_deref().map(read_key).transpose()?))
}

pub(crate) fn read_key(path: &Path) -> Result<BackupKey, FatalError> {
    let key = fs::read(path).map_err(BackupError::local).and_then(|it| BackupKey::new(&it));
    key.map_err(|error| {
        FatalError::new(BAD_OPTIONS, format!("cannot use the key file {}: {error}", path.display()))
    })
}

struct ScratchDirectory(PathBuf);

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Creates an empty store in a new subdirectory of `parent`, or in memory.
pub(crate) fn scratch_store(parent: Option<&Path>) -> BackupResult<ScratchStore> {
    let path = parent.map(|parent| parent.join(format!("quire-restore-{:016x}", random::bits())));
    if let Some(path) = &path {
        DirBuilder::new().mode(0o700).create(path).map_err(|error| {
            BackupError::Local(format!("cannot create {}: {error}", path.display()))
        })?;
    }
    let guard = Box::new(path.clone().map(ScratchDirectory));
    let engine =
        RocksEngine::open(data_store::options(path.as_deref(), Some(SCRATCH_CACHE_BYTES), None)?)?;
    Ok(ScratchStore {
        documents: Documents::open(Arc::new(engine)).map_err(BackupError::local)?,
        guard,
    })
}
