//! The log file and its rotation.
//!
//! A log is never overwritten: an existing file is renamed to an unused name.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::timestamp;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rotation {
    /// Rename the file with a timestamp suffix and create a new one.
    Rename,
    /// Reopen the same path, after an external tool has moved the file.
    Reopen,
}

#[derive(Debug, Clone)]
pub(crate) struct FileOptions {
    pub(crate) path: PathBuf,
    /// Append to an existing file instead of renaming it.
    pub(crate) append: bool,
    pub(crate) rotation: Rotation,
}

pub(crate) struct LogFile {
    options: FileOptions,
    file: File,
}

impl LogFile {
    pub(crate) fn open(options: FileOptions) -> io::Result<Self> {
        if !options.append {
            move_aside(&options.path, SystemTime::now())?;
        }
        let file = open(&options.path)?;
        Ok(Self { options, file })
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)
    }

    /// Rotates the log file. On failure, writes continue to the old file.
    pub(crate) fn rotate(&mut self) -> io::Result<()> {
        if self.options.rotation == Rotation::Rename {
            move_aside(&self.options.path, SystemTime::now())?;
        }
        self.file = open(&self.options.path)?;
        Ok(())
    }
}

fn open(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.append(true).create(true);
    // Logs can contain user data, so only the owner may read them.
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.open(path)
}

/// Renames an existing regular file with a timestamp suffix. Devices and pipes are left in place.
fn move_aside(path: &Path, time: SystemTime) -> io::Result<()> {
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => Err(io::Error::from(io::ErrorKind::IsADirectory)),
        Ok(metadata) if metadata.is_file() => fs::rename(path, free_name(path, time)?),
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

/// Returns an unused name for the rotated file, adding a counter if there were several rotations in
/// one second.
fn free_name(path: &Path, time: SystemTime) -> io::Result<PathBuf> {
    const ATTEMPTS_MAX: u32 = 1000;
    let suffix = timestamp::file_suffix(time);
    for attempt in 0..ATTEMPTS_MAX {
        let mut name = path.as_os_str().to_owned();
        name.push(format!(".{suffix}"));
        if attempt > 0 {
            name.push(format!("-{attempt}"));
        }
        let candidate = PathBuf::from(name);
        if !candidate.try_exists()? {
            return Ok(candidate);
        }
    }
    Err(io::Error::from(io::ErrorKind::AlreadyExists))
}
