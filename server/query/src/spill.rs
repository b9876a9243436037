//! Documents in files, for a while: what is sorted and does not fit into memory, and what waits for a
//! client that takes its time.
//!
//! Owns the form of these files. Where they lie, and that nothing of them outlives the process, is the
//! business of whoever implements [`SpillStore`]: nothing here does I/O.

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

/// Makes files that nobody needs after a crash.
pub trait SpillStore: fmt::Debug + Send + Sync {
    fn create(&self) -> Result<Box<dyn SpillFile>>;
}

/// One of them. Dropping it removes it.
pub trait SpillFile: Send {
    fn append(&mut self, bytes: &[u8]) -> Result<()>;

    /// Appends to `out` the `count` bytes that stand from `at` on.
    fn read(&self, at: u64, count: usize, out: &mut Vec<u8>) -> Result<()>;

    /// Frees the disk space of a range that will not be read again. Ranges must not overlap.
    fn release(&mut self, _range: Range<u64>) {}
}
