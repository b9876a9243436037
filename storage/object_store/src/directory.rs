//! Support for using a local or mounted directory as a bucket: mount checks, writes and locking.

use crate::{BucketError, BucketResult, durable_file};
use object_store::local::LocalFileSystem;
use object_store::path::Path as ObjectPath;
use rustix::fs::{Dir, Mode, OFlags};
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

    /// Returns an `object_store` client for reading, listing and deleting objects.
    pub fn client(&self) -> BucketResult<LocalFileSystem> {
        Ok(LocalFileSystem::new_with_prefix(&self.path)?)
    }

    /// Checks that the directory exists and that its volume is still mounted. Writing to the bare
    /// mount point would fill the wrong disk.
    pub fn check_available(&self) -> BucketResult<()> {
        self.open_mounted().map_err(|error| BucketError::file_system(&self.path, &error))?;
        Ok(())
    }

    /// Writes an object durably. Fails if the directory is unavailable before or after the write.
    pub fn put(&self, name: &ObjectPath, content: &[u8]) -> BucketResult<()> {
        self.open_mounted()
            .and_then(|directory| durable_file::write(&directory, name.as_ref(), content))
            .map_err(|error| BucketError::file_system(&self.path.join(name.as_ref()), &error))?;
        self.check_available()
    }

    /// Opens the directory, unless it has become a bare mount point.
    fn open_mounted(&self) -> io::Result<File> {
        let is_first_use = self.device.get().is_none();
        if self.create && is_first_use {
            fs::create_dir_all(&self.path)?;
        }

        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let directory = File::from(rustix::fs::open(&self.path, flags, Mode::empty())?);

        // A remounted volume can get a new device id, so a changed id indicates a bare mount point
        // only if the directory is also empty.
        let is_empty = is_empty(&directory)?;
        let device = directory.metadata()?.dev();
        let first_device = *self.device.get_or_init(|| device);
        if device != first_device && is_empty {
            return Err(io::Error::other("the volume is no longer mounted"));
        }
        Ok(directory)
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

fn is_empty(directory: &File) -> io::Result<bool> {
    for entry in Dir::read_from(directory)? {
        if !matches!(entry?.file_name().to_bytes(), b"." | b"..") {
            return Ok(false);
        }
    }
    Ok(true)
}
