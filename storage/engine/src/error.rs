//! Storage engine errors. These are local failures, never caused by client input.

pub type EngineResult<T, E = EngineError> = std::result::Result<T, E>;

#[derive(Clone, Debug, thiserror::Error)]
pub enum EngineError {
    /// The disk is full or its quota is exceeded. Reads still work.
    #[error("storage engine is out of disk space: {0}")]
    NoSpace(String),
    /// A checksum or structural check failed. The message names the file.
    #[error("storage engine data is corrupt: {0}")]
    Corruption(String),
    /// Another process holds the store's lock.
    #[error("data files are locked by another process: {0}")]
    InUse(String),
    /// The data is only in object storage, which does not respond.
    #[error("the data is not cached, and object storage is unavailable: {0}")]
    Unavailable(String),
    /// A read inside [`crate::cache_only`] would have waited for a slow disk or for object storage.
    #[error("a cache-only read missed the cache")]
    NotCached,
    /// A manual compaction would add a file to a high [`crate::CompactionBacklog`].
    #[error("automatic compactions have fallen behind; try again when they have caught up")]
    CompactionBacklog,
    #[error("storage engine I/O error: {0}")]
    Io(String),
}
