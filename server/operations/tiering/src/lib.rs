//! Tiered storage: RocksDB's table files are kept in a bucket, and the local disk caches them.
//!
//! Each member runs its own RocksDB and uploads its files in the background, so a commit does not
//! wait for an upload. [`Tiering`] opens the store and runs the background tasks. The main parts
//! are:
//!
//! - `cache`: evicts parts of uploaded files from the disk, and downloads them on demand.
//! - `objects`: the format of table files in the bucket, and the handling of outages.
//! - `liveness`: the protocol that decides which objects can be deleted.
//! - `engine`: replaces the whole store, to seed or to repair a member.
//! - `identity`: prevents a server from using the wrong bucket.
//!
//! `docs/src/design/0017-object-storage.md` explains the design.

mod cache;
mod engine;
mod identity;
mod liveness;
mod membership;
mod objects;
mod records;
mod service;

pub use cache::TableCache;
pub use engine::finish_replacement;
pub use identity::bound_url;
pub use liveness::{
    Holder, HolderId, HolderReport, ReportedTable, TableObject, collect_garbage, latest_report,
};
pub use objects::TableObjects;
pub use service::{SetControl, SetView, TieredStorage, Tiering, TieringOptions};
