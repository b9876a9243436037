//! Object storage: a directory or an S3-compatible bucket behind one blocking interface.
//!
//! No other crate uses `object_store`. The interface is synchronous, so that its users also run in
//! the deterministic simulator. Never call it on a thread of the async runtime.

mod memory;
mod s3;
mod store;
#[cfg(test)]
mod tests;

pub use bytes::Bytes;
pub use memory::{BucketFault, MemoryBucket};
pub use store::open;

/// A failed request. A write that failed may nevertheless have taken effect. The message never
/// contains credentials.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct BucketError(pub String);

pub type BucketResult<T> = Result<T, BucketError>;

/// A store of named objects. Writes are atomic, and durable when they return.
pub trait Bucket: Send + Sync {
    fn get(&self, name: &str) -> BucketResult<Option<Bytes>>;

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
