//! Object storage: a directory or an S3-compatible bucket behind one blocking interface.
//!
//! No other crate uses `object_store`. The interface is synchronous, so that its users also run in
//! the deterministic simulator. A worker of the async runtime hands over its other tasks while it waits.

mod memory;
mod s3;
mod store;
#[cfg(test)]
mod tests;

pub use bytes::Bytes;
pub use memory::{BucketFault, MemoryBucket};
pub use store::open;

use std::io;
use std::ops::Range;

/// A failed request. A write that failed may nevertheless have taken effect. The message never
/// contains credentials.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct BucketError(pub String);

pub type BucketResult<T> = Result<T, BucketError>;

impl From<BucketError> for io::Error {
    fn from(BucketError(message): BucketError) -> io::Error {
        // `object_store` words the HTTP statuses 401 and 403 like this.
        match message.contains("The operation lacked") {
            true => io::Error::new(
                io::ErrorKind::PermissionDenied,
                format!("check the credentials: {message}"),
            ),
            false => io::Error::new(io::ErrorKind::HostUnreachable, message),
        }
    }
}

/// Totals since the bucket was opened. Retries and the pages of a listing count as one request.
#[derive(Clone, Copy, Default)]
pub struct BucketTraffic {
    pub requests: u64,
    pub failures: u64,
    pub downloaded_bytes: u64,
    pub uploaded_bytes: u64,
}

/// A store of named objects. Writes are atomic, and durable when they return.
pub trait Bucket: Send + Sync {
    fn get(&self, name: &str) -> BucketResult<Option<Bytes>>;

    /// Reads part of an object, and gives up after a few seconds, because a client is waiting. The
    /// result is short if the object ends earlier.
    fn get_range(&self, name: &str, range: Range<u64>) -> BucketResult<Option<Bytes>> {
        Ok(self.get(name)?.map(|it| {
            it.slice(it.len().min(range.start as usize)..it.len().min(range.end as usize))
        }))
    }

    fn copy(&self, from: &str, to: &str) -> BucketResult<()> {
        self.put(to, self.get(from)?.ok_or_else(|| BucketError(format!("{from} is missing")))?)
    }

    fn traffic(&self) -> BucketTraffic {
        BucketTraffic::default()
    }

    fn put(&self, name: &str, content: Bytes) -> BucketResult<()>;

    /// Compare-and-swap: writes the object only if its content is `expected`, or if it is absent and
    /// `expected` is `None`. Returns whether it wrote. After an internal retry, it can return false
    /// although the first attempt wrote.
    fn replace(&self, name: &str, expected: Option<&[u8]>, content: Bytes) -> BucketResult<bool>;

    /// Returns the names of the objects in a directory, including the directory's name.
    fn list(&self, directory: &str) -> BucketResult<Vec<String>>;

    /// Deletes those of the objects that exist.
    fn delete(&self, names: &[String]) -> BucketResult<()>;
}
