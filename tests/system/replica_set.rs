//! Three-member replica set tests: initiation, large writes, sessions, retryable writes,
//! transactions and change streams.

mod bulk;
mod exploding;
mod initiating;
mod oplog;
mod own_database;
mod query_settings;
mod retrying;
mod sessions;
mod showing;
mod sinks;
mod snapshots;
mod states;
mod transactions;
mod watching;
