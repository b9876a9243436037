//! The file system abstraction under the segmented log, and its on-disk implementation.
//!
//! Tests substitute an in-memory implementation that can simulate torn writes.

use crate::LogError;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

/// A directory of numbered segment files.
pub trait SegmentFiles: Send + Sync {
    /// Returns the numbers of all segment files, in any order.
    fn list(&self) -> io::Result<Vec<u64>>;

    fn open(&self, number: u64) -> io::Result<Arc<dyn SegmentFile>>;

    /// Durably creates a zero-filled file of `bytes` bytes. Leaves no file on failure.
    fn create(&self, number: u64, bytes: u64) -> io::Result<Arc<dyn SegmentFile>>;

    /// Like `create`, but may skip zero-filling, because a single write will fill the whole file.
    fn create_to_fill(&self, number: u64, bytes: u64) -> io::Result<Arc<dyn SegmentFile>> {
        self.create(number, bytes)
    }

    /// Deletes a file. It may reappear after a crash until the directory is synced.
    fn remove(&self, number: u64) -> io::Result<()>;

    /// Syncs the directory, making file creations and deletions durable.
    fn sync_directory(&self) -> io::Result<()>;

    /// Moves all segment files to a quarantine location, where they remain available for
    /// inspection.
    fn quarantine(&self) -> io::Result<()>;

    /// Returns whether the files appear to be a possibly outdated copy of the original log, such as
    /// a restored backup. Best effort.
    fn is_copy(&self) -> io::Result<bool> {
        Ok(false)
    }

    /// Marks these files as the original log, so that `is_copy` returns false.
    fn mark_original(&self) -> io::Result<()> {
        Ok(())
    }

    /// Opens the small file that records the last acknowledged log position. It is stored outside
    /// the segment directory so that it survives that directory's loss, and initially holds zeros.
    fn ack_file(&self) -> io::Result<Arc<dyn SegmentFile>>;
}

pub trait SegmentFile: Send + Sync {
    fn bytes(&self) -> io::Result<u64>;
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()>;
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Syncs written data. After a failure it is unknown which data is durable. Syncing again is
    /// not enough: the data must be rewritten first.
    fn sync(&self) -> io::Result<()>;
}

/// Segment files in an on-disk directory.
pub struct DiskFiles {
    directory: PathBuf,
    /// The directory handle, kept open so that it can be synced even when file descriptors are
    /// exhausted.
    opened: File,
}

/// Zero-filling writes and syncs in chunks of this size, so that it does not stall the fsync of an
/// append.
const FILL_CHUNK_BYTES: usize = 1 << 20;

const SUFFIX: &str = ".segment";

/// Subdirectory of the log directory for quarantined, corrupt segments.
const QUARANTINE_DIRECTORY: &str = "damaged";

/// Extension of the file that records the last acknowledged log position. The file is next to the
/// log directory.
const ACK_FILE_EXTENSION: &str = "acknowledged";

/// Size of the file that records the last acknowledged log position: one sector, which is written
/// atomically.
const ACK_FILE_BYTES: u64 = 512;

/// Offset at which the acknowledgement file stores its own creation time. If the stored time
/// differs from the file system's, the file is a copy.
const CREATION_TIME_OFFSET: u64 = 256;

pub(super) fn file_name(number: u64) -> String {
    format!("{number:016}{SUFFIX}")
}

impl DiskFiles {
    pub fn open(directory: &Path) -> Result<DiskFiles, LogError> {
        std::fs::create_dir_all(directory)?;
        if let Some(parent) = directory.parent().filter(|parent| parent.is_dir()) {
            File::open(parent)?.sync_all()?;
        }
        Ok(DiskFiles { directory: directory.to_owned(), opened: File::open(directory)? })
    }

    fn path(&self, number: u64) -> PathBuf {
        self.directory.join(file_name(number))
    }

    fn create_by(
        &self,
        number: u64,
        make: impl FnOnce(&File) -> io::Result<()>,
    ) -> io::Result<Arc<dyn SegmentFile>> {
        let path = self.path(number);
        let file =
            File::options().read(true).write(true).create(true).truncate(true).open(&path)?;
        if let Err(error) = make(&file).and_then(|()| self.sync_directory()) {
            // Remove the partial file, in case the disk is full.
            let _ = std::fs::remove_file(&path);
            return Err(error);
        }
        Ok(Arc::new(file))
    }

    fn open_ack_file(&self) -> io::Result<File> {
        let path = self.directory.with_extension(ACK_FILE_EXTENSION);
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(&path)?;
        if file.metadata()?.len() < ACK_FILE_BYTES {
            file.set_len(0)?;
            fill(&file, ACK_FILE_BYTES)?;
            file.write_all_at(
                &creation_time(&file).unwrap_or(0).to_be_bytes(),
                CREATION_TIME_OFFSET,
            )?;
            file.sync_all()?;
            if let Some(parent) = path.parent().filter(|parent| parent.is_dir()) {
                File::open(parent)?.sync_all()?;
            }
        }
        Ok(file)
    }
}

impl SegmentFiles for DiskFiles {
    fn list(&self) -> io::Result<Vec<u64>> {
        let mut numbers = Vec::new();
        for file in std::fs::read_dir(&self.directory)? {
            let name = file?.file_name();
            let number = name.to_str().and_then(|name| name.strip_suffix(SUFFIX));
            let number = number.and_then(|number| number.parse::<u64>().ok());
            numbers.extend(number.filter(|number| name == file_name(*number).as_str()));
        }
        Ok(numbers)
    }

    fn open(&self, number: u64) -> io::Result<Arc<dyn SegmentFile>> {
        let file = File::options().read(true).write(true).open(self.path(number))?;
        Ok(Arc::new(file))
    }

    fn create(&self, number: u64, bytes: u64) -> io::Result<Arc<dyn SegmentFile>> {
        self.create_by(number, |file| reserve(file, bytes).and_then(|()| fill(file, bytes)))
    }

    fn create_to_fill(&self, number: u64, bytes: u64) -> io::Result<Arc<dyn SegmentFile>> {
        self.create_by(number, |file| {
            reserve(file, bytes)?;
            file.set_len(bytes)?;
            file.sync_all()
        })
    }

    fn remove(&self, number: u64) -> io::Result<()> {
        std::fs::remove_file(self.path(number))
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.opened.sync_all()
    }

    fn quarantine(&self) -> io::Result<()> {
        let aside = self.directory.join(QUARANTINE_DIRECTORY);
        // Delete any earlier quarantined files, so that they cannot fill the disk.
        match std::fs::remove_dir_all(&aside) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => std::fs::create_dir(&aside)?,
        }
        for number in self.list()? {
            std::fs::rename(self.path(number), aside.join(file_name(number)))?;
        }
        self.sync_directory()
    }

    fn is_copy(&self) -> io::Result<bool> {
        let file = self.open_ack_file()?;
        let mut stored = [0; 8];
        file.read_exact_at(&mut stored, CREATION_TIME_OFFSET)?;
        let stored = u64::from_be_bytes(stored);
        Ok(stored != 0 && creation_time(&file).is_some_and(|creation_time| creation_time != stored))
    }

    fn mark_original(&self) -> io::Result<()> {
        let file = self.open_ack_file()?;
        file.write_all_at(&creation_time(&file).unwrap_or(0).to_be_bytes(), CREATION_TIME_OFFSET)?;
        file.sync_all()
    }

    fn ack_file(&self) -> io::Result<Arc<dyn SegmentFile>> {
        Ok(Arc::new(self.open_ack_file()?))
    }
}

/// Returns the file's creation time in nanoseconds, if the file system records it.
fn creation_time(file: &File) -> Option<u64> {
    let created = file.metadata().ok()?.created().ok()?;
    u64::try_from(created.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_nanos()).ok()
}

/// Reserves disk space, so that a full disk is detected early. Leaves the file length unchanged,
/// since the length tracks how much is zero-filled.
fn reserve(file: &File, bytes: u64) -> io::Result<()> {
    use rustix::fs::{FallocateFlags, fallocate};
    match fallocate(file, FallocateFlags::KEEP_SIZE, 0, bytes) {
        // Not all file systems support `fallocate`.
        Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => Ok(()),
        outcome => Ok(outcome?),
    }
}

/// Fills the file with zeros, which makes later syncs cheaper than merely reserving the space
/// would.
fn fill(file: &File, bytes: u64) -> io::Result<()> {
    let zeros = vec![0; FILL_CHUNK_BYTES];
    let mut offset = 0;
    while offset < bytes {
        let piece =
            usize::try_from(bytes - offset).unwrap_or(FILL_CHUNK_BYTES).min(FILL_CHUNK_BYTES);
        file.write_all_at(&zeros[..piece], offset)?;
        file.sync_data()?;
        offset += piece as u64;
    }
    file.sync_all()
}

impl SegmentFile for File {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(into, offset)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}
