//! `--shutdown`: stops the server that is running on a data directory.
//!
//! Reads the PID from the lock file, sends SIGTERM and waits for the process to exit. The signal is
//! sent only if some process holds the file lock, so an unrelated process that reuses a stale PID
//! is never signalled.

use quire_config::Storage;
use quire_config::exit::FAILURE;
use quire_process::exit::{self, FatalError};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Sends SIGTERM to the server of this data directory, and returns once it has exited.
pub fn run(storage: &Storage) -> Result<(), FatalError> {
    let path = storage.db_path.join(quire_data_directory::directory::LOCK_FILE);
    let not_running = || {
        let shown = storage.db_path.display();
        let message = format!("There doesn't seem to be a server running with dbpath: {shown}");
        FatalError::new(FAILURE, message)
    };

    let lock = File::open(&path).map_err(|_| not_running())?;
    if !is_held(&lock)? {
        return Err(not_running());
    }
    drop(lock);

    let pid = read_pid(&path).ok_or_else(|| {
        FatalError::new(FAILURE, format!("{} does not contain a valid process id", path.display()))
    })?;
    exit::print(&format!("killing process with pid: {}\n", pid.as_raw_nonzero()));
    kill_process(pid, Signal::TERM).map_err(|error| {
        FatalError::new(
            FAILURE,
            format!("failed to kill process: {}: {error}", pid.as_raw_nonzero()),
        )
    })?;

    while is_running(pid) {
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Returns whether the process is still running. A zombie has exited, and released its files, only
/// when its other threads are gone too.
fn is_running(pid: Pid) -> bool {
    std::fs::read_to_string(format!("/proc/{}/status", pid.as_raw_nonzero()))
        .is_ok_and(|status| !(status.contains("\nState:\tZ") && status.contains("\nThreads:\t1\n")))
}

/// Returns whether a server holds the data directory's lock. Do not poll with this: if the lock is
/// free, the check briefly acquires it, which could make a starting server fail.
fn is_held(lock: &File) -> Result<bool, FatalError> {
    match lock.try_lock_shared() {
        Ok(()) => Ok(false),
        Err(TryLockError::WouldBlock) => Ok(true),
        Err(TryLockError::Error(error)) => {
            Err(FatalError::new(FAILURE, format!("cannot check the lock file: {error}")))
        }
    }
}

fn read_pid(path: &Path) -> Option<Pid> {
    Pid::from_raw(std::fs::read_to_string(path).ok()?.trim().parse().ok()?)
}
