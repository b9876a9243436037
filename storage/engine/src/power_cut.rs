//! Simulates a power failure for on-disk stores, for recovery tests.

use std::path::Path;
use std::{fs, io};

/// Copies a consistent set of a running store's files to `to`, which must not exist yet.
pub fn copy_power_cut(from: &Path, to: &Path) -> io::Result<()> {
    loop {
        let before = listing(from)?;
        fs::create_dir(to)?;
        let is_copied =
            before.iter().all(|(name, _)| fs::copy(from.join(name), to.join(name)).is_ok());
        // RocksDB changes files in the background, so retry if any file was created, deleted or
        // resized during the copy.
        if is_copied && listing(from)? == before {
            return Ok(());
        }
        fs::remove_dir_all(to)?;
    }
}

fn listing(directory: &Path) -> io::Result<Vec<(std::ffi::OsString, u64)>> {
    let mut files = Vec::new();
    for file in fs::read_dir(directory)? {
        let file = file?;
        // The file may have been deleted concurrently; the next listing will detect that.
        let length = file.metadata().map_or(0, |metadata| metadata.len());
        files.push((file.file_name(), length));
    }
    files.sort();
    Ok(files)
}
