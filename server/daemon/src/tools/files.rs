//! Finds and opens recording files.
//!
//! A directory stands for all recordings in it, ordered by start time.

use crate::process::exit::{self, FatalError};
use quire_config::exit::FAILURE;
use quire_recordings::RecordingReader;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

pub(super) type OpenRecording = RecordingReader<BufReader<File>>;

pub(super) fn list(paths: &[PathBuf]) -> Result<Vec<PathBuf>, FatalError> {
    let mut files = Vec::new();
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let found = recordings_in(path).map_err(|error| failed(path, &error))?;
        if found.is_empty() {
            return Err(failed(path, &"the directory contains no recordings"));
        }
        files.extend(found);
    }
    Ok(files)
}

/// Lists a directory's recordings by start time, which is the prefix of their names.
pub(super) fn recordings_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "bson") {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

pub(super) fn open(path: &Path) -> Result<OpenRecording, FatalError> {
    let file = File::open(path).map_err(|error| failed(path, &error))?;
    RecordingReader::open(BufReader::new(file)).map_err(|fault| failed(path, &fault))
}

/// Prints a warning if a replayed recording was incomplete.
pub(super) fn report_gaps(recording: &OpenRecording) {
    if recording.skipped > 0 {
        exit::print(&format!(
            "{} recorded request/reply pairs could not be read.\n",
            recording.skipped
        ));
    }
    if recording.is_full {
        exit::print(
            "The recording is incomplete because it reached its size limit; see --recordSizeMB.\n",
        );
    }
}

pub(super) fn failed(path: &Path, why: &dyn std::fmt::Display) -> FatalError {
    FatalError::new(FAILURE, format!("{}: {why}", path.display()))
}
