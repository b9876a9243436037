//! Temporary directories for the data and logs of servers, and copies of them.

use crate::{TestFailure, TestResult};
use std::path::Path;
use std::{fs, io};
use tempfile::TempDir;

/// Creates a directory in `parent` that is removed on drop. Its name contains the process id.
pub fn scratch_directory(parent: &Path, purpose: &str) -> TestResult<TempDir> {
    let prefix = format!("quire-{purpose}-{}-", std::process::id());
    fs::create_dir_all(parent)
        .and_then(|()| TempDir::with_prefix_in(prefix, parent))
        .map_err(TestFailure::during(format!("creating a directory in {}", parent.display())))
}

/// Removes the scratch directories for `purpose` whose process no longer exists.
pub fn remove_abandoned_directories(parent: &Path, purpose: &str) -> io::Result<()> {
    let prefix = format!("quire-{purpose}-");
    let owner_of = |name: &str| name.strip_prefix(&prefix)?.split('-').next()?.parse::<u32>().ok();

    for entry in fs::read_dir(parent)? {
        let entry = entry?;
        if let Some(process_id) = owner_of(&entry.file_name().to_string_lossy())
            && !fs::exists(format!("/proc/{process_id}"))?
        {
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}

/// Copies the contents of `source` recursively into `target`, which is created if necessary.
///
/// # Panics
///
/// Panics if a file cannot be copied.
pub fn copy_directory(source: &Path, target: &Path) {
    fs::create_dir_all(target).expect("the target directory is created");

    for entry in fs::read_dir(source).expect("the source directory is readable") {
        let entry = entry.expect("the source directory is readable");
        let path = entry.path();
        let destination = target.join(entry.file_name());
        if path.is_dir() {
            copy_directory(&path, &destination);
        } else if let Err(error) = fs::copy(&path, destination) {
            panic!("cannot copy {}: {error}", path.display());
        }
    }
}
