//! MongoDB's oplog format: presents the Raft log as `local.oplog.rs`, and parses oplog entries.

pub mod oplog_entry;
pub mod oplog_view;
