//! Tiered storage: RocksDB's table files are kept in a bucket, and the local disk caches them.
//! See `docs/src/design/0017-object-storage.md`.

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
pub use service::{SetControl, SetView, Tiering, TieringOptions};
