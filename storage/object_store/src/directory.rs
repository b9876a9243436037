//! Support for using a local or mounted directory as a bucket: mount checks, writes and locking.

use crate::{BucketError, BucketResult, Bytes, durable_file};
use object_store::local::LocalFileSystem;
use object_store::path::Path as ObjectPath;
use rustix::fs::{CWD, Dir, Mode, OFlags, openat};
use rustix::io::Errno;
use std::fs::{File, TryLockError};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, Instant};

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

    /// Opens the directory for one request. Fails if it is missing or if its volume is no longer
    /// mounted, because writing to the bare mount point would fill the wrong disk.
    pub fn open(&self) -> BucketResult<OpenDirectory<'_>> {
        let path = &self.path;
        let handle = self.open_mounted().map_err(|error| BucketError::file_system(path, &error))?;
        Ok(OpenDirectory { path, handle })
    }

    fn open_mounted(&self) -> io::Result<File> {
        let is_first_use = self.device.get().is_none();
        if self.create && is_first_use {
            durable_file::create_directories(&self.path)?;
        }
        let directory = durable_file::open_directory(CWD, &self.path)?;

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
}

/// A bucket's directory during one request. The lock, `get` and `put` share one handle, so they
/// apply to the same directory even if another one takes its path.
pub(crate) struct OpenDirectory<'a> {
    path: &'a Path,
    handle: File,
}

impl OpenDirectory<'_> {
    /// Returns an `object_store` client for reading, listing and deleting objects. It accesses them
    /// by path, so call [`Self::check_in_place`] before trusting a reply.
    pub fn client(&self) -> BucketResult<LocalFileSystem> {
        Ok(LocalFileSystem::new_with_prefix(self.path)?)
    }

    /// Checks that the bucket's path still leads to this directory.
    pub fn check_in_place(&self) -> BucketResult<()> {
        let to_bucket_error = |error| BucketError::file_system(self.path, &error);
        let opened = self.handle.metadata().map_err(to_bucket_error)?;
        let current = self.path.metadata().map_err(to_bucket_error)?;

        if opened.dev() != current.dev() || opened.ino() != current.ino() {
            let reason = "the directory was replaced or unmounted during the request";
            return Err(to_bucket_error(io::Error::other(reason)));
        }
        Ok(())
    }

    /// Reads an object. Fails if the directory is no longer in place afterwards.
    pub fn get(&self, name: &ObjectPath) -> BucketResult<Option<Bytes>> {
        let content = read_file(&self.handle, name.as_ref())
            .map_err(|error| BucketError::file_system(&self.path.join(name.as_ref()), &error))?;
        self.check_in_place()?;
        Ok(content)
    }

    /// Writes an object durably. Fails if the directory is no longer in place afterwards.
    pub fn put(&self, name: &ObjectPath, content: &[u8]) -> BucketResult<()> {
        durable_file::write(&self.handle, name.as_ref(), content)
            .map_err(|error| BucketError::file_system(&self.path.join(name.as_ref()), &error))?;
        self.check_in_place()
    }

    /// Takes an exclusive file lock on the directory, which is held until `self` is dropped.
    pub fn lock(&self) -> BucketResult<()> {
        let started = Instant::now();
        let reason = loop {
            match self.handle.try_lock() {
                Ok(()) => return Ok(()),
                Err(TryLockError::WouldBlock) if started.elapsed() < LOCK_TIMEOUT => {
                    thread::sleep(LOCK_RETRY_DELAY);
                }
                Err(TryLockError::WouldBlock) => break "another writer holds the lock".to_owned(),
                Err(TryLockError::Error(error)) => break error.to_string(),
            }
        };
        Err(BucketError::Other(format!("cannot lock {}: {reason}", self.path.display())))
    }
}

fn read_file(directory: &File, path: &str) -> io::Result<Option<Bytes>> {
    let mut file = match openat(directory, path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()) {
        Ok(descriptor) => File::from(descriptor),
        Err(Errno::NOENT) => return Ok(None),
        Err(error) => return Err(error.into()),
    };

    let mut content = Vec::new();
    file.read_to_end(&mut content)?;
    Ok(Some(content.into()))
}

fn is_empty(directory: &File) -> io::Result<bool> {
    for entry in Dir::read_from(directory)? {
        if !matches!(entry?.file_name().to_bytes(), b"." | b"..") {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn another_device_is_accepted_only_if_it_has_files() {
        let root = tempfile::tempdir().unwrap();
        let bucket = BucketDirectory::new(root.path(), true).unwrap();
        bucket.device.set(root.path().metadata().unwrap().dev() + 1).unwrap();
        assert!(bucket.open().is_err());

        fs::write(root.path().join("manifest"), "").unwrap();
        assert!(bucket.open().is_ok());
    }

    #[test]
    fn get_and_put_fail_if_the_directory_was_exchanged() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("backup");
        let bucket = BucketDirectory::new(&path, true).unwrap();
        let opened = bucket.open().unwrap();

        fs::rename(&path, root.path().join("away")).unwrap();
        fs::create_dir(&path).unwrap();

        assert!(opened.get(&"a".into()).is_err());
        assert!(opened.put(&"a".into(), b"").is_err());
        assert!(!path.join("a").exists());
    }
}
