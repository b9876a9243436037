//! The data directory: opens the engine and the Raft log, and manages the other files in it.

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
