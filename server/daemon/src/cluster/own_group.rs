//! Where a member of a set has its database `local`: stores below the data directory, from the first write on.

use crate::cluster::standalone;
use crate::process::exit::FatalError;
use crate::process::wall_clock::WallClock;
use crate::storage::stores::Stores;
use quire_config::Storage;
use quire_config::exit::UNCAUGHT;
use quire_consensus::{Retention, Start};
use quire_errors::{Code, CommandError};
use quire_groups::{LOCAL, OwnGroup};
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// It holds little, and a machine may have many members.
const CACHE_BYTES: u64 = 8 << 20;

/// Nobody follows its log.
const LOG: Retention = Retention::Size { bytes: 1 << 20, seconds: 0 };

/// `None` for a server without a set, unless its data were a member's and have one.
pub(crate) fn of_member(
    storage: &Storage,
    is_member: bool,
) -> Result<Option<OwnGroup>, FatalError> {
    let storage = storage_within(storage);
    let is_there = is_there(&storage);
    if !is_member && !is_there {
        return Ok(None);
    }
    let held = OnceLock::new();
    let open = move || {
        let stores = begin(&storage).map_err(|error| {
            let message =
                format!("this member's database 'local' cannot be opened: {}", error.message);
            CommandError::new(Code::OperationFailed, message)
        })?;
        // Its lock is to last as long as the server.
        let _ = held.set(stores.directory);
        Ok(stores.group)
    };
    // Clients wait for it, on threads that others need.
    let own = OwnGroup::new(open, |open| {
        tokio::task::block_in_place(open);
    });
    if is_there {
        own.opened(&|| Ok(())).map_err(|error| FatalError::new(UNCAUGHT, error.to_string()))?;
    }
    Ok(Some(own))
}

/// The same storage, for that database alone.
pub(crate) fn storage_within(storage: &Storage) -> Storage {
    Storage {
        db_path: storage.db_path.join(LOCAL),
        cache_bytes: Some(CACHE_BYTES),
        discard_log_from: None,
        ..storage.clone()
    }
}

pub(crate) fn is_there(storage: &Storage) -> bool {
    storage.on_disk().is_some_and(Path::is_dir)
}

fn begin(storage: &Storage) -> Result<Stores, FatalError> {
    if let Some(path) = storage.on_disk() {
        std::fs::create_dir_all(path)
            .map_err(|error| FatalError::new(UNCAUGHT, format!("{}: {error}", path.display())))?;
    }
    Stores::open(storage, Start::Alone, Arc::new(WallClock), None, |log, machine| {
        standalone::open(log, machine, LOG)
    })
}
