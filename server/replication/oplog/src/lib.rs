//! Readers of the Raft log: the oplog view (`local.oplog.rs`) and change streams.

pub mod change_streams;
pub mod oplog_view;
