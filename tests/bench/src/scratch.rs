//! Temporary directories for the benchmark, including cleanup after a killed run.

use quire_harness::{TestFailure, TestResult};
use std::fs;
use std::path::{Path, PathBuf};

const PREFIX: &str = "quire-bench-";

pub(crate) struct ScratchDirectory {
    path: PathBuf,
}

impl ScratchDirectory {
    pub(crate) fn new(parent: &Path, purpose: &str) -> TestResult<ScratchDirectory> {
        fs::create_dir_all(parent)
            .map_err(TestFailure::during(format!("creating {}", parent.display())))?;
        remove_stale(parent)?;
        let path = parent.join(format!("{PREFIX}{}-{purpose}", std::process::id()));
        if path.exists() {
            fs::remove_dir_all(&path)?;
        }
        fs::create_dir(&path)
            .map_err(TestFailure::during(format!("creating {}", path.display())))?;
        Ok(ScratchDirectory { path })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        // If removal fails, the next run removes the directory.
        let _ = fs::remove_dir_all(&self.path);
    }
}

/// Removes the directories of benchmark processes that no longer exist.
fn remove_stale(parent: &Path) -> TestResult<()> {
    for entry in fs::read_dir(parent)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let process = name.strip_prefix(PREFIX).and_then(|rest| rest.split('-').next());
        if let Some(process) = process
            && process.parse::<u32>().is_ok()
            && !Path::new("/proc").join(process).exists()
        {
            fs::remove_dir_all(&path)?;
        }
    }
    Ok(())
}
