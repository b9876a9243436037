//! Object storage: a directory or an S3-compatible bucket behind one blocking interface.
//!
//! This is the only crate that depends on the `object_store` library. The [`Bucket`] interface is
//! synchronous, so that backup and tiered storage also run in the deterministic simulator. It may
//! be called on a Tokio worker thread, whose other tasks then move to another thread.

mod directory;
mod durable_file;
mod error;
mod memory;
mod response_limit;
mod s3;
mod store;
#[cfg(test)]
mod tests;

pub use bytes::Bytes;
pub use error::{BucketError, BucketResult};
pub use memory::{BucketFault, MemoryBucket};
pub use store::open;

use std::ops::Range;

/// Counts the requests and transferred bytes since a bucket was opened. One request includes its
/// retries and, for a listing, all of its pages.
#[derive(Clone, Copy, Default)]
pub struct BucketTraffic {
    pub requests: u64,
    pub failures: u64,
    pub downloaded_bytes: u64,
    pub uploaded_bytes: u64,
}

/// A store of named objects. Writes are atomic, and durable when they return.
pub trait Bucket: Send + Sync {
    /// Reads a whole object. Returns `None` if the object does not exist.
    fn get(&self, name: &str) -> BucketResult<Option<Bytes>>;

    /// Reads a byte range of an object, truncated to the object's size. Returns `None` if the
    /// object does not exist.
    ///
    /// Range reads serve client queries, so they time out after a few seconds.
    fn get_range(&self, name: &str, range: Range<u64>) -> BucketResult<Option<Bytes>> {
        let Some(content) = self.get(name)? else { return Ok(None) };
        let start = content.len().min(range.start as usize);
        let end = content.len().min(range.end as usize);
        Ok(Some(content.slice(start..end)))
    }

    /// Copies an object within the bucket. Fails if the source does not exist.
    fn copy(&self, from: &str, to: &str) -> BucketResult<()> {
        match self.get(from)? {
            Some(content) => self.put(to, content),
            None => Err(BucketError::Other(format!("{from} is missing"))),
        }
    }

    /// Returns the request statistics, or zeros if the implementation keeps none.
    fn traffic(&self) -> BucketTraffic {
        BucketTraffic::default()
    }

    /// Creates or overwrites an object.
    fn put(&self, name: &str, content: Bytes) -> BucketResult<()>;

    /// Compare-and-swap: writes the object only if its content is `expected`, where `None` means
    /// that the object must not exist. Returns whether the object was written.
    ///
    /// If a reply is lost and the request is retried internally, the result can be false although
    /// the first attempt wrote the object.
    fn replace(&self, name: &str, expected: Option<&[u8]>, content: Bytes) -> BucketResult<bool>;

    /// Returns the full names of all objects whose names start with `<directory>/`.
    fn list(&self, directory: &str) -> BucketResult<Vec<String>>;

    /// Deletes objects, ignoring those that do not exist. After an error, any subset of them may
    /// have been deleted.
    fn delete(&self, names: &[String]) -> BucketResult<()>;
}
