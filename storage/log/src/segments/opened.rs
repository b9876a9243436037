//! LRU cache of open segment file handles.
//!
//! A log may have thousands of segments, so only a few stay open. The active segment's handle is
//! held separately, so that writes never need a new file descriptor for it.

use super::damaged;
use super::files::{SegmentFile, SegmentFiles, file_name};
use crate::LogError;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

/// Maximum number of cached handles for closed segments, not counting those held by readers.
pub(super) const OPEN_MAX: usize = 8;

pub(super) struct OpenFiles {
    files: Arc<dyn SegmentFiles>,
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    /// In LRU order, most recently used last.
    files: VecDeque<(u64, Arc<dyn SegmentFile>)>,
    /// Segments before this number are purged. Caching their handles would keep their disk space
    /// allocated.
    oldest: u64,
}

impl OpenFiles {
    pub(super) fn of(files: Arc<dyn SegmentFiles>) -> OpenFiles {
        OpenFiles { files, kept: Mutex::default() }
    }

    /// Returns the handle of a closed segment, opening it if necessary.
    pub(super) fn get(&self, number: u64) -> Result<Arc<dyn SegmentFile>, LogError> {
        if let Some(file) = self.kept.lock().again(number) {
            return Ok(file);
        }
        let file = self.open(number)?;
        self.keep(number, Arc::clone(&file));
        Ok(file)
    }

    fn open(&self, number: u64) -> Result<Arc<dyn SegmentFile>, LogError> {
        let opened = self.files.open(number).or_else(|error| {
            // The process may be out of file descriptors, so close the cached handles and retry.
            let kept = std::mem::take(&mut self.kept.lock().files);
            if kept.is_empty() {
                return Err(error);
            }
            drop(kept);
            self.files.open(number)
        });
        opened.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => damaged(format!("{} is missing", file_name(number))),
            _ => LogError::Io(format!("failed to open {}: {error}", file_name(number))),
        })
    }

    /// Adds a handle to the cache, evicting the least recently used one if full.
    pub(super) fn keep(&self, number: u64, file: Arc<dyn SegmentFile>) {
        let mut kept = self.kept.lock();
        if number < kept.oldest {
            return;
        }
        kept.files.retain(|(own, _)| *own != number);
        kept.files.push_back((number, file));
        while kept.files.len() > OPEN_MAX {
            kept.files.pop_front();
        }
    }

    /// Closes the handles of purged segments, numbered below `oldest`.
    pub(super) fn forget_before(&self, oldest: u64) {
        let mut kept = self.kept.lock();
        kept.oldest = oldest;
        kept.files.retain(|(number, _)| *number >= oldest);
    }
}

impl Kept {
    /// Returns a cached handle and marks it as most recently used.
    fn again(&mut self, number: u64) -> Option<Arc<dyn SegmentFile>> {
        let place = self.files.iter().position(|(own, _)| *own == number)?;
        let used = self.files.remove(place)?;
        let file = Arc::clone(&used.1);
        self.files.push_back(used);
        Some(file)
    }
}
