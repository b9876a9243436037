//! The segment files of an index. They are a cache: any of them may be missing, outdated or redundant.
//!
//! Indexing does not go through the log, so the rejection of writes on a full disk does not stop it. Files
//! therefore use only the disk's spare space. Without any, new segments stay in memory, where the memory
//! limits decide which index fails. Merges wait for space, and then write those segments.

use crate::memory::IndexingLimits;
use quire_bson::ObjectId;
use quire_errors::{Code, CommandError, Result};
use quire_inverted_index::IndexSegment;
use quire_query::interruption::checkpoint;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Smaller segments stay in memory, and their rows are indexed again after a restart.
pub(super) const SMALL_BYTES: usize = 256 << 10;

const EXTENSION: &str = "segment";

/// A file is written in parts of this size. The free space is checked before each, because other jobs write too.
const WRITE_BYTES: usize = 1 << 20;

pub(super) const NO_ROOM: &str =
    "the disk has no room for the index's files; add disk space, or drop an index";

/// A directory for the files of search indexes.
#[derive(Clone)]
pub struct SearchDirectory {
    pub path: PathBuf,
    /// Returns how much more disk space the files may use.
    pub spare_bytes: Arc<dyn Fn() -> u64 + Send + Sync>,
}

impl SearchDirectory {
    pub(super) fn subdirectory(&self, name: &str) -> SearchDirectory {
        SearchDirectory { path: self.path.join(name), spare_bytes: self.spare_bytes.clone() }
    }

    fn has_room_for(&self, bytes: usize) -> bool {
        (self.spare_bytes)() >= bytes as u64
    }

    /// Writes and syncs a new file. Fails with `StorageFull` unless all of it fits into the spare space.
    fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        fs::create_dir_all(&self.path)?;
        let mut file = File::create(path)?;

        let mut remaining = bytes.len();
        for part in bytes.chunks(WRITE_BYTES) {
            if !self.has_room_for(remaining) {
                return Err(ErrorKind::StorageFull.into());
            }
            file.write_all(part)?;
            remaining -= part.len();
        }
        file.sync_data()
    }
}

pub(super) struct SegmentDirectory {
    /// Without a directory, all segments stay in memory.
    directory: Option<SearchDirectory>,
    mapping_bytes: usize,
    /// Whether the last file did not fit.
    lacks_space: AtomicBool,
}

impl SegmentDirectory {
    pub(super) fn new(
        directory: Option<SearchDirectory>,
        limits: IndexingLimits,
    ) -> SegmentDirectory {
        SegmentDirectory {
            directory,
            mapping_bytes: limits.mapping,
            lacks_space: AtomicBool::new(false),
        }
    }

    /// Returns the intact segments, largest first, and the number of damaged files that it removed.
    pub(super) fn load(&self) -> Result<(Vec<Arc<IndexSegment>>, usize)> {
        let (mut segments, mut damaged) = (Vec::new(), 0);
        let Some(directory) = self.directory.as_ref().filter(|it| it.path.exists()) else {
            return Ok((segments, 0));
        };
        for entry in fs::read_dir(&directory.path).map_err(file_error)? {
            checkpoint()?;
            let path = entry.map_err(file_error)?.path();
            if path.extension().is_some_and(|it| it == EXTENSION) {
                match IndexSegment::open(&path, self.mapping_bytes) {
                    Ok(segment) => {
                        segments.push(Arc::new(segment));
                        continue;
                    }
                    Err(error) if error.code() == Code::FileOpenFailed => return Err(error),
                    Err(error) => {
                        tracing::warn!(target: "INDEX", id = 7_500_002, file = %path.display(), error = %error, "A search index file is damaged; rebuilding it")
                    }
                }
                damaged += 1;
            }
            fs::remove_file(path).map_err(file_error)?;
        }
        segments.sort_by_key(|it| std::cmp::Reverse(it.bytes()));
        Ok((segments, damaged))
    }

    /// Stores a new segment, which stays in memory if its file does not fit.
    pub(super) fn store(&self, bytes: Vec<u8>) -> Result<Arc<IndexSegment>> {
        match self.write_segment(&bytes) {
            Ok(Some(segment)) => Ok(segment),
            Err(error) if error.code() != Code::OutOfDiskSpace => Err(error),
            Ok(None) | Err(_) => IndexSegment::in_memory(bytes).map(Arc::new),
        }
    }

    /// Returns `None` if the segment needs no file. Fails with `OutOfDiskSpace` if the file does not fit.
    pub(super) fn write_segment(&self, bytes: &[u8]) -> Result<Option<Arc<IndexSegment>>> {
        let Some(directory) = self.directory_for(bytes.len()) else { return Ok(None) };

        let temporary = directory.path.join(ObjectId::new().to_hex());
        let path = temporary.with_extension(EXTENSION);
        let written =
            directory.write(&temporary, bytes).and_then(|()| fs::rename(&temporary, &path));
        self.lacks_space.store(written.as_ref().is_err_and(is_out_of_space), Ordering::Relaxed);
        written.inspect_err(|_| _ = fs::remove_file(&temporary)).map_err(write_error)?;

        IndexSegment::open(&path, self.mapping_bytes).map(|segment| Some(Arc::new(segment)))
    }

    /// Returns the directory for a segment of this size, or `None` if it needs no file.
    fn directory_for(&self, bytes: usize) -> Option<&SearchDirectory> {
        self.directory.as_ref().filter(|_| bytes >= SMALL_BYTES)
    }

    /// Returns whether a segment of this size fits, or needs no file.
    pub(super) fn has_room_for(&self, bytes: usize) -> bool {
        self.directory_for(bytes).is_none_or(|directory| directory.has_room_for(bytes))
    }

    /// Returns whether a segment is in memory only because its file did not fit.
    pub(super) fn awaits_file(&self, segment: &IndexSegment) -> bool {
        segment.path().is_none() && self.directory_for(segment.bytes()).is_some()
    }

    pub(super) fn lacks_space(&self) -> bool {
        self.lacks_space.load(Ordering::Relaxed)
    }
}

fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Any reader of the index sees the message, so it omits the absolute path.
fn file_error(error: io::Error) -> CommandError {
    let message = format!("cannot access the index's files in <dbPath>/search: {error}");
    CommandError::new(Code::OperationFailed, message)
}

fn write_error(error: io::Error) -> CommandError {
    if is_out_of_space(&error) {
        CommandError::new(Code::OutOfDiskSpace, NO_ROOM)
    } else {
        file_error(error)
    }
}

/// Running queries keep their mapping. A file that stays behind is removed after the next restart.
pub(super) fn remove(segment: &IndexSegment) {
    let _ = segment.path().map(fs::remove_file);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicU64;

    #[test]
    fn write_stops_when_another_job_takes_the_spare_space() {
        let root = tempfile::tempdir().unwrap();
        let bytes = vec![7; 3 * WRITE_BYTES];
        let checks = AtomicU64::new(0);
        let spare_bytes =
            move || if checks.fetch_add(1, Ordering::Relaxed) == 0 { u64::MAX } else { 0 };
        let directory =
            SearchDirectory { path: root.path().to_owned(), spare_bytes: Arc::new(spare_bytes) };
        let path = root.path().join("file");

        let error = directory.write(&path, &bytes).unwrap_err();

        assert_eq!(write_error(error).code(), Code::OutOfDiskSpace);
        assert_eq!(fs::metadata(path).unwrap().len(), WRITE_BYTES as u64);
    }
}
