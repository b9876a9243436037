//! The encoding of stored values: rows, the ids and names of collections, and the binary primitives
//! from which log entries, catalog records and column blocks are built.
//!
//! `quire-keys` encodes the corresponding keys. Both crates are part of the on-disk format, and
//! perform no I/O.

pub mod codec;
mod ids;
mod namespace;
mod row;

pub use ids::{CollectionId, IndexId};
pub use namespace::{
    DATABASE_BYTES_MAX, NAMESPACE_BYTES_MAX, Namespace, NamespaceError, check_database,
};
pub use row::{Row, abbreviated};
