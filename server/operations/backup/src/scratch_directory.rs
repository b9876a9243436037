//! Creates and deletes the directories of the temporary stores that backups are restored into.

use crate::{BackupError, BackupResult, ScratchStore};
use quire_documents::Documents;
use quire_engine::Engine;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

impl ScratchStore {
    /// Creates an empty store in the new directory `path`, or in memory if there is no path.
    /// Dropping the store deletes the directory.
    pub fn create(
        path: Option<&Path>,
        open_engine: impl FnOnce(Option<&Path>) -> BackupResult<Arc<dyn Engine>>,
    ) -> BackupResult<ScratchStore> {
        let directory = path.map(ScratchDirectory::create).transpose()?;
        let documents = Documents::open(open_engine(path)?).map_err(BackupError::local)?;
        Ok(ScratchStore { documents, guard: Box::new(directory) })
    }
}

/// A directory that only its owner can access, and that is deleted on drop.
struct ScratchDirectory(PathBuf);

impl ScratchDirectory {
    fn create(path: &Path) -> BackupResult<ScratchDirectory> {
        DirBuilder::new().mode(0o700).create(path).map_err(|error| {
            BackupError::Local(format!("cannot create {}: {error}", path.display()))
        })?;
        Ok(ScratchDirectory(path.to_owned()))
    }
}

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
