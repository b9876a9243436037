//! The directory for a run's data and logs. It is removed if the run passes and kept otherwise.

use quire_harness::{TestFailure, TestResult};
use std::fs;
use std::path::{Path, PathBuf};

pub(crate) struct Scratch {
    path: PathBuf,
    keep: bool,
}

impl Scratch {
    pub(crate) fn new(parent: &Path, purpose: &str) -> TestResult<Scratch> {
        let path = parent.join(format!("{purpose}-{}", std::process::id()));
        if path.exists() {
            fs::remove_dir_all(&path)?;
        }
        fs::create_dir_all(&path)
            .map_err(TestFailure::during(format!("creating {}", path.display())))?;
        Ok(Scratch { path, keep: true })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn mark_passed(&mut self) {
        self.keep = false;
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if !self.keep {
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}
