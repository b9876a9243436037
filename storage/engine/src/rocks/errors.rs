//! Maps RocksDB errors to `EngineError`.
//!
//! RocksDB reports errors as text, starting with the kind and ending with the operating system's
//! message. Only errors that an operator can act on are distinguished.

use crate::EngineError;
use rocksdb::{Error, ErrorKind};

pub(super) fn to_engine_error(error: Error) -> EngineError {
    let kind = error.kind();
    classify(kind, error.into_string())
}

/// Returns true if an iterator stopped at its limit of skipped tombstones and invisible versions.
pub(super) fn skipped_too_many(error: &Error) -> bool {
    error.kind() == ErrorKind::Incomplete && error.as_ref().contains("keys skipped")
}

/// Returns true if a cache-only read stopped because it needs the disk.
pub(super) fn is_cache_miss(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::Incomplete | ErrorKind::TimedOut) && !skipped_too_many(error)
}

fn classify(kind: ErrorKind, text: String) -> EngineError {
    // The errors of `TableFiles` start with their `io::ErrorKind`.
    if let Some((_, cause)) = text.split_once("HostUnreachable: ") {
        return EngineError::Unavailable(cause.to_owned());
    }
    if let Some((_, cause)) = text.split_once("InvalidData: ") {
        return EngineError::Corruption(cause.to_owned());
    }
    if text.contains("No space left on device") || text.contains("Disk quota exceeded") {
        return EngineError::NoSpace(text);
    }
    let locking = text.contains("lock hold by current process") || text.contains("While lock file");
    if locking {
        return EngineError::InUse(text);
    }
    // The manifest lists every SST and blob file, so a missing one was deleted externally.
    let is_data_file = text.contains(".sst") || text.contains(".blob");
    let table_is_gone = text.contains("No such file or directory") && is_data_file;
    if kind == ErrorKind::Corruption || table_is_gone {
        return EngineError::Corruption(text);
    }
    if text.contains("Column families not opened") {
        return EngineError::Io(format!(
            "the data files contain RocksDB column families created by a newer version of Quire \
             ({text})"
        ));
    }
    EngineError::Io(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_classified_by_cause() {
        let cases = [
            (
                "IO error: No space left on device: While appending to file: /db/000012.log: No space left on device",
                "NoSpace",
            ),
            (
                "IO error: While fallocate offset 0 len 4194304: /db/MANIFEST-000005: Disk quota exceeded",
                "NoSpace",
            ),
            ("IO error: While lock file: /db/LOCK: Resource temporarily unavailable", "InUse"),
            (
                "IO error: lock hold by current process, acquire time 1 acquiring thread 2: /db/LOCK: No locks available",
                "InUse",
            ),
            (
                "Corruption: block checksum mismatch: stored = 1, computed = 2, type = 4  in /db/000009.sst offset 0 size 4096",
                "Corruption",
            ),
            (
                "IO error: No such file or directory: While open a file for random read: /db/000009.sst: No such file or directory",
                "Corruption",
            ),
            ("Invalid argument: Column families not opened: future", "Io"),
            ("IO error: While fsync: /db/000012.log: Input/output error", "Io"),
        ];
        for (text, expected) in cases {
            let kind = match text.split(':').next() {
                Some("Corruption") => ErrorKind::Corruption,
                Some("IO error") => ErrorKind::IOError,
                _ => ErrorKind::InvalidArgument,
            };
            let (name, message) = match classify(kind, text.into()) {
                EngineError::NoSpace(message) => ("NoSpace", message),
                EngineError::Corruption(message) => ("Corruption", message),
                EngineError::NotCached => ("NotCached", String::new()),
                EngineError::CompactionBacklog => ("CompactionBacklog", String::new()),
                EngineError::InUse(message) => ("InUse", message),
                EngineError::Io(message) | EngineError::Unavailable(message) => ("Io", message),
            };
            assert_eq!(name, expected, "{text}");
            assert!(message.contains(text), "the original message must be preserved: {message}");
        }
    }
}
