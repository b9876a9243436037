//! The `system.buckets.*` virtual collections of time series, used by `mongodump` and
//! `mongorestore`.
//!
//! Quire stores each measurement as a separate document. Reading `system.buckets.*` returns one
//! uncompressed bucket per measurement, and the oplog shows the same buckets. A bucket's `_id`
//! depends only on its measurement, so replaying an oplog over an overlapping dump is idempotent.
//! Buckets of several measurements would not allow that, because a log entry does not know which
//! other measurements share the bucket.

mod column;
mod delta_stream;
mod interleaved;
mod presentation;
mod simple8b;
mod unpack;

pub use presentation::{SingleBucket, view_definition};
pub use unpack::unpack_bucket;
