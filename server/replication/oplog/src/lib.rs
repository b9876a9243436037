//! Readers of the Raft log: the oplog view (`local.oplog.rs`) and change streams. Also parses
//! entries in MongoDB's oplog format.

pub mod change_streams;
pub mod oplog_entry;
pub mod oplog_view;
