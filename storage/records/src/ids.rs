//! Numeric ids of collections and indexes, used on disk and in the log.
//!
//! Ids survive renames and are never reused, so a storage key or log entry always refers to the
//! same object.

/// The id of a collection, stable across renames.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CollectionId(pub u32);

/// The id of an index, unique across all collections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IndexId(pub u32);

impl IndexId {
    /// The first id in the `local` database. Index builds are tracked by id, so the ids of replicated
    /// indexes must stay below it.
    pub const FIRST_LOCAL: IndexId = IndexId(1 << 31);
}

impl std::fmt::Display for CollectionId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl std::fmt::Display for IndexId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
