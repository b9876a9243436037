//! LRU cache of open segment file handles.
//!
//! A log may have thousands of segments, so only a few stay open. The active segment's handle is
//! held separately, so that writes never need a new file descriptor for it.

use super::corruption;
use super::files::{SegmentFile, SegmentFiles, file_name};
use crate::LogError;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

/// Maximum number of cached handles for closed segments, not counting those held by readers.
pub(super) const OPEN_MAX: usize = 8;

pub(super) struct SegmentHandleCache {
    files: Arc<dyn SegmentFiles>,
    cached: Mutex<CachedHandles>,
}

#[derive(Default)]
struct CachedHandles {
    /// The open segment files by number, most recently used last.
    files: VecDeque<(u64, Arc<dyn SegmentFile>)>,
    /// Segments before this number are purged. Caching their handles would keep their disk space
    /// allocated.
    oldest: u64,
}

impl SegmentHandleCache {
    pub(super) fn of(files: Arc<dyn SegmentFiles>) -> SegmentHandleCache {
        SegmentHandleCache { files, cached: Mutex::default() }
    }

    /// Returns the handle of a closed segment, opening it if necessary.
    pub(super) fn get(&self, number: u64) -> Result<Arc<dyn SegmentFile>, LogError> {
        if let Some(file) = self.cached.lock().touch(number) {
            return Ok(file);
        }
        let file = self.open(number)?;
        self.insert(number, Arc::clone(&file));
        Ok(file)
    }

    fn open(&self, number: u64) -> Result<Arc<dyn SegmentFile>, LogError> {
        let opened = self.files.open(number).or_else(|error| {
            // The process may be out of file descriptors, so close the cached handles and retry.
            let cached = std::mem::take(&mut self.cached.lock().files);
            if cached.is_empty() {
                return Err(error);
            }
            drop(cached);
            self.files.open(number)
        });
        opened.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => corruption(format!("{} is missing", file_name(number))),
            _ => LogError::Io(format!("failed to open {}: {error}", file_name(number))),
        })
    }

    pub(super) fn insert(&self, number: u64, file: Arc<dyn SegmentFile>) {
        let mut cached = self.cached.lock();
        if number < cached.oldest {
            return;
        }
        cached.files.retain(|(own, _)| *own != number);
        cached.files.push_back((number, file));
        while cached.files.len() > OPEN_MAX {
            cached.files.pop_front();
        }
    }

    /// Closes the handles of purged segments, numbered below `oldest`.
    pub(super) fn evict_before(&self, oldest: u64) {
        let mut cached = self.cached.lock();
        cached.oldest = oldest;
        cached.files.retain(|(number, _)| *number >= oldest);
    }
}

impl CachedHandles {
    fn touch(&mut self, number: u64) -> Option<Arc<dyn SegmentFile>> {
        let position = self.files.iter().position(|(own, _)| *own == number)?;
        let used = self.files.remove(position)?;
        let file = Arc::clone(&used.1);
        self.files.push_back(used);
        Some(file)
    }
}
