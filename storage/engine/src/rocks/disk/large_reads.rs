//! Limits the memory of the large values that are being read from disk, before any operation owns them.

use parking_lot::{Condvar, Mutex};

pub(super) struct LargeReads {
    bytes_max: usize,
    bytes: Mutex<usize>,
    ended: Condvar,
}

/// Counts as a read in progress until it is dropped.
pub(super) struct AdmittedRead<'a> {
    reads: &'a LargeReads,
    bytes: usize,
}

impl LargeReads {
    pub(super) fn new(bytes_max: usize) -> LargeReads {
        LargeReads { bytes_max, bytes: Mutex::new(0), ended: Condvar::new() }
    }

    /// Blocks until a value of this size fits twice, or no other is being read. The margin lets smaller
    /// values pass.
    pub(super) fn admit(&self, bytes: usize) -> AdmittedRead<'_> {
        let mut total = self.bytes.lock();
        self.ended
            .wait_while(&mut total, |total| *total > 0 && *total + 2 * bytes > self.bytes_max);
        *total += bytes;
        AdmittedRead { reads: self, bytes }
    }
}

impl Drop for AdmittedRead<'_> {
    fn drop(&mut self) {
        *self.reads.bytes.lock() -= self.bytes;
        self.reads.ended.notify_all();
    }
}
