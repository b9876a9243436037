//! Atomic and durable writes of a file below an open directory.
//!
//! `object_store` writes by path, and creates all missing ancestors. If a bucket's directory is
//! unmounted or moved during a request, that would start a second bucket in its place.

use rustix::fs::{AtFlags, Mode, OFlags, mkdirat, openat, renameat, unlinkat};
use rustix::io::Errno;
use std::fs::File;
use std::io::{self, Write};

/// Creates or replaces the file at the relative `path`, and creates its missing parents.
pub(crate) fn write(directory: &File, path: &str, content: &[u8]) -> io::Result<()> {
    if let Some((first, rest)) = path.split_once('/') {
        return write(&open_subdirectory(directory, first)?, rest, content);
    }

    let (file, temporary_name) = create_temporary_file(directory, path)?;
    let outcome = write_and_close(file, content)
        .and_then(|()| Ok(renameat(directory, &temporary_name, directory, path)?));

    if let Err(error) = outcome {
        // If this fails too, the file only wastes space.
        let _ = unlinkat(directory, &temporary_name, AtFlags::empty());
        return Err(error);
    }
    directory.sync_all()
}

fn write_and_close(mut file: File, content: &[u8]) -> io::Result<()> {
    file.write_all(content)?;
    file.sync_all()?;

    // Some FUSE file systems store a file only when it is closed. Dropping it would hide a failure.
    Ok(nix::unistd::close(file)?)
}

/// Opens a subdirectory, and creates it if it is missing.
fn open_subdirectory(parent: &File, name: &str) -> io::Result<File> {
    match mkdirat(parent, name, Mode::from_raw_mode(0o777)) {
        Ok(()) => parent.sync_all()?,
        Err(Errno::EXIST) => {}
        Err(error) => return Err(error.into()),
    }

    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    Ok(openat(parent, name, flags, Mode::empty())?.into())
}

/// Creates `name#N` with the first free number. `object_store` omits such files from listings.
fn create_temporary_file(directory: &File, name: &str) -> io::Result<(File, String)> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;

    let mut number = 1_u64;
    loop {
        let temporary_name = format!("{name}#{number}");
        match openat(directory, &temporary_name, flags, Mode::from_raw_mode(0o666)) {
            Ok(file) => return Ok((file.into(), temporary_name)),
            Err(Errno::EXIST) => number += 1,
            Err(error) => return Err(error.into()),
        }
    }
}
