//! The `system.buckets.*` virtual collections of time series, used by `mongodump` and
//! `mongorestore`.
//!
//! Quire stores each measurement as a row. Reading `system.buckets.…` returns one uncompressed
//! bucket per measurement, and the oplog shows the same buckets. Their `_id` depends only on the
//! row, so replaying an oplog over a dump that overlaps it is idempotent. Larger buckets would not
//! have that property: a log entry does not know a row's neighbours.

mod column;
mod delta_stream;
mod interleaved;
mod presentation;
mod simple8b;
mod unpack;

pub use presentation::{SingleBucket, view_definition};
pub use unpack::unpack_bucket;
