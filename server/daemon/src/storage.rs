//! The data directory: opens the engine and the Raft log, and manages the other files in it.

pub(crate) mod backup_repository;
pub(crate) mod bucket;
pub(crate) mod corruption;
pub(crate) mod data_directory;
pub(crate) mod data_store;
pub(crate) mod discarded;
pub(crate) mod failing_disk;
pub(crate) mod oplog_size;
pub(crate) mod queryable_backup;
pub(crate) mod spill_files;
pub(crate) mod stores;
