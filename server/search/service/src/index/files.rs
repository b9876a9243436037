//! The segment files of an index. They are a cache: any of them may be missing, outdated or redundant.

use super::storage_error;
use crate::memory::IndexingLimits;
use quire_bson::ObjectId;
use quire_errors::{Code, CommandError, Result};
use quire_inverted_index::IndexSegment;
use quire_query::interruption::checkpoint;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Smaller segments stay in memory, and their rows are indexed again after a restart.
pub(super) const SMALL_BYTES: usize = 256 << 10;

const EXTENSION: &str = "segment";

/// A file is written in parts of this size. The free space is checked before each, because other jobs write too.
const WRITE_BYTES: usize = 1 << 20;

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

    /// Writes and syncs a new file. Fails with `StorageFull` unless all of it fits into the spare space.
    fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        fs::create_dir_all(&self.path)?;
        let mut file = File::create(path)?;

        let mut remaining = bytes.len();
        for part in bytes.chunks(WRITE_BYTES) {
            if (self.spare_bytes)() < remaining as u64 {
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
}

impl SegmentDirectory {
    pub(super) fn new(
        directory: Option<SearchDirectory>,
        limits: IndexingLimits,
    ) -> SegmentDirectory {
        SegmentDirectory { directory, mapping_bytes: limits.mapping }
    }

    /// Returns the intact segments, largest first, and the number of damaged files that it removed.
    pub(super) fn load(&self) -> Result<(Vec<Arc<IndexSegment>>, usize)> {
        let (mut segments, mut damaged) = (Vec::new(), 0);
        let Some(directory) = self.directory.as_ref().filter(|it| it.path.exists()) else {
            return Ok((segments, 0));
        };
        for entry in fs::read_dir(&directory.path).map_err(storage_error)? {
            checkpoint()?;
            let path = entry.map_err(storage_error)?.path();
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
            fs::remove_file(path).map_err(storage_error)?;
        }
        segments.sort_by_key(|it| std::cmp::Reverse(it.bytes()));
        Ok((segments, damaged))
    }

    /// Fails with `OutOfDiskSpace` if the segment needs a file that does not fit.
    pub(super) fn store(&self, bytes: Vec<u8>) -> Result<Arc<IndexSegment>> {
        let Some(directory) = self.directory.as_ref().filter(|_| bytes.len() >= SMALL_BYTES) else {
            return IndexSegment::in_memory(bytes).map(Arc::new);
        };

        let temporary = directory.path.join(ObjectId::new().to_hex());
        let path = temporary.with_extension(EXTENSION);
        let written =
            directory.write(&temporary, &bytes).and_then(|()| fs::rename(&temporary, &path));
        written.inspect_err(|_| _ = fs::remove_file(&temporary)).map_err(write_error)?;
        IndexSegment::open(&path, self.mapping_bytes).map(Arc::new)
    }

    /// Deletes all files. A file that stays behind is reused or removed by the next attempt.
    pub(super) fn clear(&self) {
        if let Some(directory) = &self.directory {
            let _ = fs::remove_dir_all(&directory.path);
        }
    }
}

fn write_error(error: io::Error) -> CommandError {
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => CommandError::new(
            Code::OutOfDiskSpace,
            "the index does not fit into the free disk space that is not reserved for writes; \
             add disk space, or drop the index",
        ),
        _ => storage_error(error),
    }
}

/// Running queries keep their mapping. A file that stays behind is removed after the next restart.
pub(super) fn remove(segment: &IndexSegment) {
    let _ = segment.path().map(fs::remove_file);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU64, Ordering};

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
