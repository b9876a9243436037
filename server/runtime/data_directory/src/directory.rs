//! The data directory (`--dbpath`): validation and exclusive locking.

use quire_config::exit::UNCAUGHT;
use quire_process::exit::FatalError;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The lock file, which contains the server's process id. MongoDB's tools and packages expect this
/// name.
pub const LOCK_FILE: &str = "mongod.lock";

/// Exists while `quired restore` fills the directory.
pub const RESTORE_MARKER: &str = "restore.incomplete";

/// Exists if the restored data contains a migration that has not been stopped yet.
pub const RESTORED_MIGRATION: &str = "restored-migration";

/// Holds the temporary store of `--queryableBackupMode`.
pub(crate) const QUERYABLE_BACKUP: &str = "queryable-backup";

pub const SEARCH_INDEXES: &str = "search";

/// Files that only mongod creates: WiredTiger's files and the storage engine metadata.
const MONGOD_FILES: [&str; 5] =
    ["WiredTiger", "WiredTiger.turtle", "WiredTiger.wt", "_mdb_catalog.wt", "storage.bson"];

/// The data directory, locked until this value is dropped.
pub struct DataDirectory {
    path: PathBuf,
    lock: File,
}

impl DataDirectory {
    /// Locks the directory. Fails without modifying anything if it is missing, read-only, in use,
    /// or belongs to mongod.
    pub(crate) fn acquire(path: &Path) -> Result<DataDirectory, FatalError> {
        let shown = path.display();
        if !path.is_dir() {
            return Err(startup_error(format!(
                "NonExistentPath: Data directory {shown} not found. Create the missing directory \
                 or specify another path using (1) the --dbpath command line option, or (2) by \
                 adding the 'storage.dbPath' option in the configuration file."
            )));
        }
        if let Some(file) = MONGOD_FILES.iter().find(|file| path.join(file).exists()) {
            return Err(startup_error(format!(
                "UnsupportedFormat: {shown} is a data directory of mongod (it contains '{file}'), \
                 which Quire cannot read. Nothing was changed. To migrate, start mongod on it and \
                 run mongodump, then start quired with an empty --dbpath and run mongorestore; see \
                 'Migrate from MongoDB' in the documentation"
            )));
        }
        if path.join(RESTORE_MARKER).exists() {
            return Err(startup_error(format!(
                "a restore into {shown} is running or was interrupted. Wait for it, or empty the \
                 directory and run 'quired restore' again"
            )));
        }
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(path.join(LOCK_FILE))
            .map_err(|error| {
                startup_error(format!(
                    "IllegalOperation: Attempted to create a lock file on a read-only directory: \
                     {shown} ({error})"
                ))
            })?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(startup_error(format!(
                    "DBPathInUse: Unable to lock the lock file: {shown}/{LOCK_FILE} (Resource \
                     temporarily unavailable). Another quired instance is already running on the \
                     {shown} directory"
                )));
            }
            Err(TryLockError::Error(error)) => {
                return Err(startup_error(format!("cannot lock {shown}/{LOCK_FILE}: {error}")));
            }
        }
        let mut directory = DataDirectory { path: path.to_owned(), lock };
        directory.write_process_id().map_err(|error| {
            startup_error(format!("cannot write to the data directory {shown}: {error}"))
        })?;
        Ok(directory)
    }

    fn write_process_id(&mut self) -> io::Result<()> {
        self.lock.set_len(0)?;
        writeln!(self.lock, "{}", std::process::id())
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for DataDirectory {
    /// Empties the lock file, which marks a clean shutdown.
    fn drop(&mut self) {
        let _ = self.lock.set_len(0);
    }
}

/// Lists a directory, ignoring the entry that the root of a new file system has.
pub fn contents(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
    paths
        .filter(|path: &io::Result<PathBuf>| {
            !path.as_ref().is_ok_and(|it| it.ends_with("lost+found"))
        })
        .collect()
}

fn startup_error(message: String) -> FatalError {
    FatalError::new(UNCAUGHT, format!("exception in initAndListen: {message}, terminating"))
}
