//! Support for using a local or mounted directory as a bucket: mount checks and locking.

use crate::{BucketError, BucketResult};
use object_store::local::LocalFileSystem;
use std::fs::{self, File, TryLockError};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use std::{io, thread};

const LOCK_TIMEOUT: Duration = Duration::from_secs(5);
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(5);

/// A directory that stores each object as a file.
pub(crate) struct BucketDirectory {
    path: PathBuf,
    /// Whether the first request creates the directory if it is missing.
    create: bool,
    /// The device id of the file system that held the directory at the first request.
    device: OnceLock<u64>,
}

impl BucketDirectory {
    pub fn new(path: &Path, create: bool) -> BucketResult<BucketDirectory> {
        let path =
            std::path::absolute(path).map_err(|error| BucketError::file_system(path, &error))?;
        Ok(BucketDirectory { path, create, device: OnceLock::new() })
    }

    /// Returns an `object_store` client for the directory that syncs every write to disk.
    pub fn client(&self) -> BucketResult<LocalFileSystem> {
        Ok(LocalFileSystem::new_with_prefix(&self.path)?.with_fsync(true))
    }

    /// Checks that the directory exists and that its volume is still mounted. Writing to the bare
    /// mount point would fill the wrong disk.
    pub fn check_available(&self) -> BucketResult<()> {
        self.check_mount().map_err(|error| BucketError::file_system(&self.path, &error))
    }

    fn check_mount(&self) -> io::Result<()> {
        let is_first_use = self.device.get().is_none();
        if self.create && is_first_use {
            fs::create_dir_all(&self.path)?;
        }

        // A remounted volume can get a new device id, so a changed id indicates a bare mount point
        // only if the directory is also empty.
        let is_empty = self.path.read_dir()?.next().is_none();
        let device = self.path.metadata()?.dev();
        let first_device = *self.device.get_or_init(|| device);
        if device != first_device && is_empty {
            return Err(io::Error::other("the volume is no longer mounted"));
        }
        Ok(())
    }

    /// Takes an exclusive file lock on the directory. Dropping the returned file releases the lock.
    pub fn lock(&self) -> BucketResult<File> {
        let directory =
            File::open(&self.path).map_err(|error| BucketError::file_system(&self.path, &error))?;

        let started = Instant::now();
        loop {
            match directory.try_lock() {
                Ok(()) => return Ok(directory),
                Err(TryLockError::WouldBlock) if started.elapsed() < LOCK_TIMEOUT => {
                    thread::sleep(LOCK_RETRY_DELAY);
                }
                Err(error) => {
                    let path = self.path.display();
                    return Err(BucketError::Other(format!("cannot lock {path}: {error}")));
                }
            }
        }
    }
}
