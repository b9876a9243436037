//! The `system.buckets.*` virtual collections of time series, used by `mongodump` and
//! `mongorestore`.
//!
//! Quire stores each measurement as a separate document. Reading `system.buckets.*` returns one
//! uncompressed bucket per measurement, and the oplog shows the same buckets. A bucket's `_id`
//! depends only on its measurement, so replaying an oplog over an overlapping dump is idempotent.
//! Buckets of several measurements would not allow that, because a log entry does not know which
//! other measurements share the bucket.

mod bson_column;
mod index_spec;
mod presentation;
mod unpack;

pub use index_spec::to_time_series_spec;
pub use presentation::{SingleBucket, fits_in_bucket, view_definition};
pub use unpack::{UnpackChecks, unpack};

/// Name prefix of MongoDB's time series bucket collections.
pub const SYSTEM_BUCKETS: &str = "system.buckets.";
