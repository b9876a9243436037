//! Spill files: temporary files for queries that exceed their memory and for audit events that wait for
//! the console, in a subdirectory of the data directory.
//!
//! A file is removed when its owner drops it, and files left by a crash are removed at startup.
//! Files are not kept open, because idle cursors may own thousands. Spilling stops before the disk
//! is full, to leave space for writes.

use quire_errors::{Code, CommandError, Result};
use quire_memory::{FairQuota, QuotaClaim};
use quire_process::machine;
use quire_query::spill::{SpillFile, SpillStore};
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub const QUERY_DIRECTORY: &str = "_tmp";

/// Audit events have their own quota, which queries cannot use up. Open it after its parent.
pub const AUDIT_DIRECTORY: &str = "_tmp/audit";

/// By default, spill files may use at most `1 / QUOTA_DIVISOR` of the disk.
const QUOTA_DIVISOR: u64 = 4;

#[derive(Debug)]
pub struct SpillDirectory {
    path: Arc<Path>,
    /// The number used to name the next spill file.
    next: AtomicU64,
    /// The limit on the total size of all spill files.
    bytes_max: u64,
    quota: FairQuota,
}

impl SpillDirectory {
    /// Creates an empty spill directory, removing any previous contents.
    pub fn open(path: &Path, bytes_max: Option<u64>) -> io::Result<SpillDirectory> {
        match fs::remove_dir_all(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => DirBuilder::new().mode(0o700).create(path)?,
        }
        let default = || machine::disk(path).map_or(u64::MAX, |disk| disk.total / QUOTA_DIVISOR);
        let bytes_max = bytes_max.unwrap_or_else(default);

        // All tenants together can hold four thirds of a quota.
        let quota = FairQuota::new(usize::try_from(bytes_max / 4 * 3).unwrap_or(usize::MAX));
        Ok(SpillDirectory { path: path.into(), next: AtomicU64::new(0), bytes_max, quota })
    }
}

impl SpillStore for SpillDirectory {
    fn create(&self) -> Result<Box<dyn SpillFile>> {
        check_free_space(&self.path)?;
        let name = self.next.fetch_add(1, Ordering::Relaxed).to_string();
        let path = self.path.join(name);
        OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).map_err(failure)?;
        Ok(Box::new(NamedFile {
            directory: self.path.clone(),
            path,
            bytes_max: self.bytes_max,
            claim: self.quota.empty_claim(),
        }))
    }
}

struct NamedFile {
    directory: Arc<Path>,
    path: PathBuf,
    bytes_max: u64,
    /// The bytes of this file that count towards the limit on the total size of spill files.
    claim: QuotaClaim,
}

impl SpillFile for NamedFile {
    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        check_free_space(&self.directory)?;
        if !self.claim.try_grow(bytes.len(), |share| share) {
            return Err(quota_exceeded(self.bytes_max));
        }

        let file = OpenOptions::new().append(true).open(&self.path);
        file.and_then(|mut file| file.write_all(bytes)).map_err(failure)
    }

    fn read(&self, at: u64, count: usize, out: &mut Vec<u8>) -> Result<()> {
        let start = out.len();
        out.resize(start.saturating_add(count), 0);
        let buffer = out.get_mut(start..).unwrap_or_default();
        File::open(&self.path).and_then(|file| file.read_exact_at(buffer, at)).map_err(failure)
    }

    /// Frees a range of a spill file by punching a hole. If the file system does not support that,
    /// the range counts towards the spill limit until the file is removed.
    #[cfg(target_os = "linux")]
    fn release(&mut self, range: std::ops::Range<u64>) {
        use rustix::fs::{FallocateFlags, fallocate};
        let bytes = range.end.saturating_sub(range.start).min(self.claim.amount() as u64);
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        let file = OpenOptions::new().write(true).open(&self.path);
        if file.is_ok_and(|file| fallocate(&file, flags, range.start, bytes).is_ok()) {
            self.claim.resize(self.claim.amount() - bytes as usize);
        }
    }
}

impl Drop for NamedFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

fn check_free_space(directory: &Path) -> Result<()> {
    match machine::disk(directory) {
        Some(space) if space.spare_bytes() == 0 => Err(no_space()),
        _ => Ok(()),
    }
}

fn quota_exceeded(bytes_max: u64) -> CommandError {
    let message = format!(
        "temporary files of queries exceed this database's share of {bytes_max} bytes (memory.spillGB); \
         close idle cursors or raise the limit"
    );
    CommandError::new(Code::OutOfDiskSpace, message)
}

fn no_space() -> CommandError {
    CommandError::new(
        Code::OutOfDiskSpace,
        "the query ran out of memory, and there is not enough free disk space to spill to",
    )
}

fn failure(error: io::Error) -> CommandError {
    match error.kind() {
        ErrorKind::StorageFull => no_space(),
        _ => CommandError::internal(format!("I/O error on a temporary query file: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::SpillDirectory;
    use quire_memory::Tenant;
    use quire_query::spill::SpillStore;
    use std::fs;

    #[test]
    fn databases_share_the_limit() {
        let data = tempfile::tempdir().unwrap();
        let directory = SpillDirectory::open(data.path(), Some(6400)).unwrap();
        let mut files = ["a", "b", "c", "d"]
            .map(|database| Tenant::of_database(database).enter(|| directory.create().unwrap()));

        let blocks = files
            .each_mut()
            .map(|file| (0..100).take_while(|_| file.append(&[0; 100]).is_ok()).count());
        assert_eq!(blocks, [48, 12, 3, 0]);
    }

    #[test]
    fn files_are_removed_on_drop_and_restart() {
        let data = tempfile::tempdir().unwrap();
        let names = || fs::read_dir(data.path()).unwrap().count();
        let directory = SpillDirectory::open(data.path(), None).unwrap();
        let mut file = directory.create().unwrap();
        file.append(b"01234").unwrap();
        file.append(b"56789").unwrap();
        let mut read = b"x".to_vec();
        file.read(3, 4, &mut read).unwrap();
        assert_eq!(read, b"x3456");
        assert!(file.read(8, 3, &mut read).is_err(), "beyond the end");
        drop(directory.create().unwrap());
        assert_eq!(names(), 1);
        std::mem::forget(file);
        SpillDirectory::open(data.path(), None).unwrap();
        assert_eq!(names(), 0);
    }
}
