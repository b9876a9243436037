//! The segment files of an index. They are a cache: any of them may be missing, outdated or redundant.

use super::storage_error;
use crate::memory::IndexingLimits;
use quire_bson::ObjectId;
use quire_errors::{Code, Result};
use quire_inverted_index::IndexSegment;
use quire_query::interruption::checkpoint;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;

/// Smaller segments stay in memory, and their rows are indexed again after a restart.
pub(super) const SMALL_BYTES: usize = 256 << 10;

const EXTENSION: &str = "segment";

pub(super) struct SegmentDirectory {
    /// Without a directory, all segments stay in memory.
    path: Option<PathBuf>,
    mapping_bytes: usize,
}

impl SegmentDirectory {
    pub(super) fn new(path: Option<PathBuf>, limits: IndexingLimits) -> SegmentDirectory {
        SegmentDirectory { path, mapping_bytes: limits.mapping }
    }

    /// Returns the intact segments, largest first, and the number of damaged files that it removed.
    pub(super) fn load(&self) -> Result<(Vec<Arc<IndexSegment>>, usize)> {
        let (mut segments, mut damaged) = (Vec::new(), 0);
        let Some(directory) = self.path.as_ref().filter(|it| it.exists()) else {
            return Ok((segments, 0));
        };
        for entry in fs::read_dir(directory).map_err(storage_error)? {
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

    pub(super) fn store(&self, bytes: Vec<u8>) -> Result<Arc<IndexSegment>> {
        let Some(directory) = self.path.as_ref().filter(|_| bytes.len() >= SMALL_BYTES) else {
            return IndexSegment::in_memory(bytes).map(Arc::new);
        };
        let temporary = directory.join(ObjectId::new().to_hex());
        let path = temporary.with_extension(EXTENSION);
        let write = || {
            fs::create_dir_all(directory)?;
            let mut file = File::create(&temporary)?;
            file.write_all(&bytes)?;
            file.sync_data()?;
            fs::rename(&temporary, &path)
        };
        write().inspect_err(|_| _ = fs::remove_file(&temporary)).map_err(storage_error)?;
        IndexSegment::open(&path, self.mapping_bytes).map(Arc::new)
    }
}

/// Running queries keep their mapping. A file that stays behind is removed after the next restart.
pub(super) fn remove(segment: &IndexSegment) {
    let _ = segment.path().map(fs::remove_file);
}
