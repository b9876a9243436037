//! Damages the log in the data directory of a stopped node.

use quire_harness::{Random, TestFailure, TestResult};
use std::fs;
use std::path::{Path, PathBuf};

const LOG: &str = "log";
const ACKNOWLEDGEMENT_FILE: &str = "log.acknowledged";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LogDamage {
    /// Truncates the newest segment at a random offset.
    Truncate,
    /// Flips a random bit in the newest segment.
    FlipBit,
    RemoveSegments,
    RemoveAcknowledgementFile,
}

pub(crate) fn damage_log(data: &Path, damage: LogDamage, random: &mut Random) -> TestResult<()> {
    match damage {
        LogDamage::Truncate => {
            let segment = LogSegment::newest(data)?;
            let length = random.below(segment.used_bytes);
            fs::write(segment.path, &segment.contents[..length])?;
        }
        LogDamage::FlipBit => {
            let mut segment = LogSegment::newest(data)?;
            let offset = random.below(segment.used_bytes);
            segment.contents[offset] ^= 1 << random.below(8);
            fs::write(segment.path, segment.contents)?;
        }
        LogDamage::RemoveSegments => fs::remove_dir_all(data.join(LOG))?,
        LogDamage::RemoveAcknowledgementFile => fs::remove_file(data.join(ACKNOWLEDGEMENT_FILE))?,
    }
    Ok(())
}

struct LogSegment {
    path: PathBuf,
    contents: Vec<u8>,
    /// The length without the preallocated zeros at the end.
    used_bytes: usize,
}

impl LogSegment {
    /// Reads the newest segment that holds data.
    fn newest(data: &Path) -> TestResult<LogSegment> {
        let mut paths = Vec::new();
        for entry in fs::read_dir(data.join(LOG))? {
            paths.push(entry?.path());
        }
        paths.sort();

        for path in paths.into_iter().rev().filter(|path| path.is_file()) {
            let contents = fs::read(&path)?;
            if let Some(last) = contents.iter().rposition(|byte| *byte != 0) {
                return Ok(LogSegment { path, contents, used_bytes: last + 1 });
            }
        }
        Err(TestFailure::new(format!("{} has no log segment to damage", data.display())))
    }
}
