//! The disk baseline: how often one thread can write and sync a given number of bytes.
//!
//! Measures appending to a growing file and overwriting a preallocated one, in the server's data
//! directory. Overwriting is the upper bound for a log with one client; many clients share a sync
//! through group commit.

use crate::histogram::Histogram;
use crate::scratch::ScratchDirectory;
use quire_tests::{TestFailure, TestResult};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

/// Minimum size of the preallocated file.
const PREALLOCATED_BYTES: usize = 16 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WritePattern {
    Append,
    Overwrite,
}

pub(crate) fn measure(
    parent: &Path,
    pattern: WritePattern,
    bytes: usize,
    duration: Duration,
) -> TestResult<(Histogram, Duration)> {
    let scratch = ScratchDirectory::new(parent, "disk")?;
    let file = File::create(scratch.path().join("file"))?;
    let capacity = match pattern {
        WritePattern::Append => u64::MAX,
        WritePattern::Overwrite => preallocate(&file, bytes)?,
    };
    let payload = vec![0xA5; bytes];
    let mut latencies = Histogram::new();
    let mut at = 0u64;
    let started = Instant::now();
    loop {
        let begun = Instant::now();
        if begun - started >= duration {
            return Ok((latencies, begun - started));
        }
        if at + bytes as u64 > capacity {
            at = 0;
        }
        file.write_all_at(&payload, at).map_err(TestFailure::during("writing"))?;
        file.sync_data().map_err(TestFailure::during("flushing"))?;
        at += bytes as u64;
        latencies.record(begun.elapsed());
    }
}

/// Fills the file with zeros, syncs it and returns its length. A sparse file would defer the
/// allocation.
fn preallocate(file: &File, bytes: usize) -> TestResult<u64> {
    let zeros = vec![0; PREALLOCATED_BYTES.max(8 * bytes)];
    file.write_all_at(&zeros, 0).map_err(TestFailure::during("preallocating"))?;
    file.sync_all().map_err(TestFailure::during("preallocating"))?;
    Ok(zeros.len() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_patterns_write_and_clean_up() {
        let parent = std::env::temp_dir().join(format!("quire-disk-test-{}", std::process::id()));
        for pattern in [WritePattern::Append, WritePattern::Overwrite] {
            let (latencies, took) =
                measure(&parent, pattern, 1024, Duration::from_millis(20)).unwrap();
            assert!(latencies.total() > 0, "{pattern:?}");
            assert!(took >= Duration::from_millis(20), "{pattern:?}");
        }
        assert_eq!(std::fs::read_dir(&parent).unwrap().count(), 0);
        std::fs::remove_dir(&parent).unwrap();
    }
}
