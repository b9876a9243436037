//! `--shutdown`: ending the server that runs on a data directory.
//!
//! Owns finding its process by the lock file, asking it to end, and waiting until it has. A process
//! that only has the number of one that is gone is left alone: the lock tells them apart.

use crate::process::exit::{self, FatalError};
use quire_config::Storage;
use quire_config::exit::FAILURE;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::Duration;

const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// Asks the server of this data directory to end, and returns once it has.
pub(crate) fn run(storage: &Storage) -> Result<(), FatalError> {
    let path = storage.db_path.join(crate::storage::data_directory::LOCK_FILE);
    let nobody = || {
        let shown = storage.db_path.display();
        let message = format!("There doesn't seem to be a server running with dbpath: {shown}");
        FatalError::new(FAILURE, message)
    };
    let lock = File::open(&path).map_err(|_| nobody())?;
    if !is_held(&lock)? {
        return Err(nobody());
    }
    drop(lock);
    let pid = process_of(&path).ok_or_else(|| {
        FatalError::new(FAILURE, format!("{} names no process to end", path.display()))
    })?;
    exit::print(&format!("killing process with pid: {}\n", pid.as_raw_nonzero()));
    kill_process(pid, Signal::TERM).map_err(|error| {
        FatalError::new(
            FAILURE,
            format!("failed to kill process: {}: {error}", pid.as_raw_nonzero()),
        )
    })?;
    while runs(pid) {
        std::thread::sleep(LOOK_AGAIN);
    }
    Ok(())
}

/// Whether a process has not ended yet. One that nobody has asked for its end stays in the list.
fn runs(pid: Pid) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero()));
    // What stands in brackets is a name and may have anything in it; behind it comes the state.
    let state = stat.ok().and_then(|stat| Some(stat.rsplit_once(") ")?.1.starts_with('Z')));
    state == Some(false)
}

/// Whether a server has the lock. Asked once only: to ask is to have it for a moment, when none has.
fn is_held(lock: &File) -> Result<bool, FatalError> {
    match lock.try_lock_shared() {
        Ok(()) => Ok(false),
        Err(TryLockError::WouldBlock) => Ok(true),
        Err(TryLockError::Error(error)) => {
            Err(FatalError::new(FAILURE, format!("cannot look at the lock file: {error}")))
        }
    }
}

fn process_of(path: &Path) -> Option<Pid> {
    Pid::from_raw(std::fs::read_to_string(path).ok()?.trim().parse().ok()?)
}
