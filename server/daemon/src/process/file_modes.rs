//! Who may read what this process writes: its owner alone, unless an operator says otherwise.
//!
//! Owns the process's umask, and closing what was made before it was set. The engine makes its files by
//! itself, so that nothing less than the umask reaches all of them.

use rustix::fs::Mode;
use rustix::process::umask;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// What group and others may do with a file.
const SHARED_BITS: u32 = 0o077;

/// What this server keeps in a data directory. The directory itself is its operator's.
const KEPT: [&str; 5] = ["data", "log", "discarded", "oplog.bson", "mongod.lock"];

/// The umask that the process was started with.
#[derive(Clone, Copy)]
pub(crate) struct Inherited(Mode);

/// Closes everything that is made from now on to group and others.
pub(crate) fn close() -> Inherited {
    let shared = Mode::from_raw_mode(SHARED_BITS);
    // It can only be read by setting it.
    let inherited = umask(shared);
    umask(inherited | shared);
    Inherited(inherited)
}

impl Inherited {
    /// Takes for group and others what the operator says, or what the system said.
    pub(crate) fn change(self, mask: Option<u32>) {
        let owner = self.0 & Mode::RWXU;
        umask(mask.map_or(self.0, |mask| owner | Mode::from_raw_mode(mask)));
    }
}

/// Restricts the files of an existing data directory, which a copy or restore may have made readable. Where an
/// operator said how open files are to be, they stay as they are.
pub(crate) fn close_data(directory: &Path, mask: Option<u32>) {
    if mask != Some(SHARED_BITS) {
        return;
    }
    let mut closed = 0_u64;
    for name in KEPT {
        let path = directory.join(name);
        if let Err(error) = close_tree(&path, &mut closed) {
            tracing::warn!(
                target: "STORAGE",
                id = 7_100_080,
                ctx = "initandlisten",
                tag = "startupWarnings",
                path = %path.display(),
                error = %error,
                "Other users of this machine can read files of the data, and that could not be changed"
            );
        }
    }
    if closed > 0 {
        tracing::info!(
            target: "STORAGE",
            id = 7_100_081,
            ctx = "initandlisten",
            closed,
            "Files of the data could be read by other users of this machine; now only by their owner"
        );
    }
}

/// A directory that is closed already keeps others from all that is in it, and is not looked into.
fn close_tree(path: &Path, closed: &mut u64) -> io::Result<()> {
    let metadata = match fs::metadata(path) {
        Ok(metadata) => metadata,
        // Compactions take files away at any time.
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
                close_tree(&entry.path(), closed)?;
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
