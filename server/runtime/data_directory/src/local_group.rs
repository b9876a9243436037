//! Storage for a replica set member's unreplicated `local` database. It lives in a subdirectory of
//! the data directory and is created on the first write.

use crate::standalone;
use crate::stores::Stores;
use quire_config::Storage;
use quire_config::exit::UNCAUGHT;
use quire_consensus::{Retention, StartMode};
use quire_errors::{Code, CommandError};
use quire_groups::{LOCAL, LocalGroup};
use quire_process::exit::FatalError;
use quire_process::wall_clock::WallClock;
use quire_tasks::TaskSupervisor;
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// The storage cache size for the `local` database. It is small, because `local` holds little data
/// and one machine may run many members.
const CACHE_BYTES: u64 = 8 << 20;

/// The `local` database keeps very little Raft log, since no other member reads it.
const LOG: Retention = Retention::Size { bytes: 1 << 20, seconds: 0 };

/// Returns the store for the unreplicated `local` database. Without `--replSet` returns `None`,
/// unless the data directory has such a store from an earlier run as a replica set member.
pub fn of_member(storage: &Storage, is_member: bool) -> Result<Option<LocalGroup>, FatalError> {
    let storage = storage_within(storage);
    let exists = exists(&storage);
    if !is_member && !exists {
        return Ok(None);
    }
    let held = OnceLock::new();
    let open = move || {
        let stores = open_stores(&storage).map_err(|error| {
            let message = format!("Failed to open the 'local' database: {}", error.message);
            CommandError::new(Code::OperationFailed, message)
        })?;
        // Hold the directory lock for the server's lifetime.
        let _ = held.set(stores.directory);
        Ok(stores.group)
    };
    // Opening the store does blocking I/O, so use `block_in_place` to avoid stalling other
    // connections on this Tokio worker.
    let own = LocalGroup::new(open, |open| {
        tokio::task::block_in_place(open);
    });
    if exists {
        own.get_or_open(&|| Ok(()))
            .map_err(|error| FatalError::new(UNCAUGHT, error.to_string()))?;
    }
    Ok(Some(own))
}

pub fn storage_within(storage: &Storage) -> Storage {
    Storage {
        db_path: storage.db_path.join(LOCAL),
        cache_bytes: Some(CACHE_BYTES),
        discard_log_from: None,
        bucket: None,
        ..storage.clone()
    }
}

pub fn exists(storage: &Storage) -> bool {
    storage.on_disk().is_some_and(Path::is_dir)
}

fn open_stores(storage: &Storage) -> Result<Stores, FatalError> {
    if let Some(path) = storage.on_disk() {
        std::fs::create_dir_all(path)
            .map_err(|error| FatalError::new(UNCAUGHT, format!("{}: {error}", path.display())))?;
    }

    // This store has no bucket, so it starts no tasks.
    let tasks = TaskSupervisor::default();
    let clock = Arc::new(WallClock);
    Stores::open(storage, None, StartMode::Standalone, clock, None, &tasks, |log, machine| {
        standalone::open(log, machine, LOG)
    })
}
