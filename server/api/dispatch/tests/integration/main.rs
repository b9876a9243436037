//! Tests that send commands to a whole in-process server.

#![allow(clippy::unwrap_used)]

mod audit;
mod authorization;
mod cluster_time;
mod concerns;
mod config_transactions;
mod emulated_versions;
mod ingress;
mod oplog;
mod retryable_writes;
mod scripts;
mod sessions;
mod slow_operations;
mod snapshot_reads;
mod stable_api;
mod system_buckets;
mod system_replset;
mod system_version;
mod system_views;
mod trailer;
mod transactions;
mod views;
