//! Temporary spill files, for stages that exceed their memory limit and for idle cursors.
//!
//! This module defines the file formats and does no I/O itself. The [`SpillStore`] implementation
//! decides where files are stored, and ensures that none outlives the process.

mod documents;
mod merge;
mod partitions;
mod queue;
mod records;
mod rows;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

pub use documents::{DocumentSpill, SpilledDocuments};
pub(crate) use merge::{Merge, RunWriter, TakeKeyed};
pub(crate) use partitions::{PartitionWriter, SpilledPartitions};
pub(crate) use queue::SpilledQueue;
pub(crate) use rows::SpilledRows;

use quire_errors::Result;
use std::fmt;
use std::ops::Range;

/// Creates temporary files, which need not survive a crash.
pub trait SpillStore: fmt::Debug + Send + Sync {
    fn create(&self) -> Result<Box<dyn SpillFile>>;
}

/// A temporary file, deleted on drop.
pub trait SpillFile: Send {
    fn append(&mut self, bytes: &[u8]) -> Result<()>;

    /// Appends the `count` bytes at offset `at` to `out`.
    fn read(&self, at: u64, count: usize, out: &mut Vec<u8>) -> Result<()>;

    /// Frees the disk space of a range that will not be read again. Ranges must not overlap.
    fn release(&mut self, _range: Range<u64>) {}
}
