//! Three-member replica set tests: initiation, large writes, sessions, retryable writes,
//! transactions and change streams.

mod admin_pages;
mod apply_failure;
mod auto_initiate;
mod bulk;
mod change_streams;
mod local_database;
mod named_snapshots;
mod oplog;
mod out_and_merge;
mod query_settings;
mod retryable_writes;
mod sessions;
mod snapshot_reads;
mod transactions;
