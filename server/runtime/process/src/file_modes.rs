//! File permissions: by default, only the owner can access the files that this process creates.
//!
//! Sets the umask, which is the only way to cover the files that the storage engine creates, and
//! tightens the permissions of existing data files.

use rustix::fs::Mode;
use rustix::process::umask;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const SHARED_BITS: u32 = 0o077;

/// The files and subdirectories that the server creates in its data directory. The permissions of
/// the directory itself are left to the operator.
const DATA_ENTRIES: [&str; 5] = ["data", "log", "discarded", "oplog.bson", "mongod.lock"];

#[derive(Clone, Copy)]
pub struct InheritedUmask(Mode);

/// Sets the umask so that new files are inaccessible to group and others.
pub fn restrict_umask() -> InheritedUmask {
    let shared = Mode::from_raw_mode(SHARED_BITS);
    // The umask can be read only by setting it.
    let inherited = umask(shared);
    umask(inherited | shared);
    InheritedUmask(inherited)
}

impl InheritedUmask {
    /// Sets the umask for group and others to the configured mask, or restores the inherited one.
    pub fn change(self, mask: Option<u32>) {
        let owner = self.0 & Mode::RWXU;
        umask(mask.map_or(self.0, |mask| owner | Mode::from_raw_mode(mask)));
    }
}

/// Tightens the file permissions of an existing data directory, which a copy or restore may have
/// made readable by other users. Does nothing if the operator configured a different umask.
pub fn restrict_data_files(directory: &Path, mask: Option<u32>) {
    if mask != Some(SHARED_BITS) {
        return;
    }
    let mut closed = 0_u64;
    for name in DATA_ENTRIES {
        let path = directory.join(name);
        if let Err(error) = restrict_tree(&path, &mut closed) {
            tracing::warn!(
                target: "STORAGE",
                id = 7_100_080,
                ctx = "initandlisten",
                tag = "startupWarnings",
                path = %path.display(),
                error = %error,
                "Data files are readable by other users of this machine, and their permissions \
                 could not be changed"
            );
        }
    }
    if closed > 0 {
        tracing::info!(
            target: "STORAGE",
            id = 7_100_081,
            ctx = "initandlisten",
            closed,
            "Changed the permissions of data files that other users of this machine could read; \
             only their owner has access now"
        );
    }
}

/// Restricts the permissions of a directory tree. A directory that is already restricted protects
/// its contents and is skipped.
fn restrict_tree(path: &Path, closed: &mut u64) -> io::Result<()> {
    let metadata = match fs::metadata(path) {
        Ok(metadata) => metadata,
        // A missing file is not an error, because RocksDB compactions may delete files at any time.
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    let mode = metadata.permissions().mode();
    if mode & SHARED_BITS == 0 {
        return Ok(());
    }
    if metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            if !entry.file_type()?.is_symlink() {
                restrict_tree(&entry.path(), closed)?;
            }
        }
    }
    match fs::set_permissions(path, Permissions::from_mode(mode & !SHARED_BITS)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => {
            *closed = closed.saturating_add(1);
            Ok(())
        }
    }
}
