//! The data directory (`--dbpath`), and the opening of stores.
//!
//! [`stores::Stores::open`] locks the directory, opens the storage engine and the Raft log, and
//! starts a replica on them. The other modules select the kind of store, or manage the remaining
//! files, such as spill files and discarded log entries.

pub mod backup_repository;
pub mod corruption;
pub mod data_store;
pub mod directory;
pub mod discarded;
mod failing_disk;
pub mod local_group;
pub mod oplog_size;
mod queryable_backup;
pub mod spill_files;
pub mod standalone;
pub mod stores;
mod tiering;
