//! Time series collections: their options, rules and formats. This crate performs no I/O.
//!
//! A measurement is an ordinary row, keyed by series and time ([`MeasurementKey`]). Just above the
//! storage engine, adjacent rows are compressed into *column blocks*. MongoDB instead groups
//! measurements into *bucket* documents, which Quire only converts from and to, for tools that read
//! or write `system.buckets.*`. Those are unrelated to the buckets of object storage.
//!
//! | in this crate | responsibility |
//! |---|---|
//! | [`options`] | validates the `timeseries` option of `create`, `collMod` and `$out` |
//! | [`TimeSeries`] | the time and meta fields, and the row key and indexes that follow from them |
//! | [`index_rules`] | restrictions on secondary indexes |
//! | [`column_block`] | Quire's stored format, with summaries that let a query skip a block |
//! | [`system_buckets`] | MongoDB's bucket documents and BSON columns |
//!
//! Each subsystem that treats time series specially does so in a submodule named `time_series`:
//!
//! | parent module | responsibility |
//! |---|---|
//! | `quire_documents` | compresses writes into blocks, and expands them for readers |
//! | `quire_query::plan` | derives a time range from a filter, and evaluates it on a summary |
//! | `quire_query::pipeline` | recognises pipelines that need few measurements of each series |
//! | `quire_execution::planning` | chooses between an index and a block scan |
//! | `quire_execution::scan` | runs the block scan |
//! | `quire_execution::writes` | restricts inserts and updates |
//! | `quire_execution::ttl` | deletes expired measurements |
//! | `quire_server_state::virtual_collections` | reads of `system.buckets.*` (`mongodump`) |
//! | `quire_commands::crud` | writes to `system.buckets.*` (`mongorestore`) |
//! | `quire_oplog::oplog_view::operation` | shows changes as operations on buckets |
//!
//! `quire_migration` copies time series from and to MongoDB.

pub mod column_block;
mod fields;
pub mod index_rules;
mod measurement_key;
pub mod options;
pub mod system_buckets;

pub use fields::TimeSeries;
pub use measurement_key::MeasurementKey;
