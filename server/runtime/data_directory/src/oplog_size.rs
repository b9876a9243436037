//! The oplog size and minimum retention period, persisted in `oplog.bson` in the data directory.
//!
//! Without that file, the size comes from the settings or, as in MongoDB, from a share of the free
//! disk space. Once stored, the size changes only through `replSetResizeOplog`, while the retention
//! period follows the latest setting. An unreadable file is left untouched until the next resize.

use quire_bson::{DocBuf, DocumentLimits, RawDoc, RawValue, doc};
use quire_config::Oplog;
use quire_consensus::Retention;
use quire_process::machine;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

const FILE: &str = "oplog.bson";
const NEW_FILE: &str = "oplog.bson.new";

const MEGABYTE: u64 = 1 << 20;

/// The default oplog size is the free disk space divided by `DISK_PARTS`, clamped between
/// `DEFAULT_BYTES_MIN` and `DEFAULT_BYTES_MAX`.
const DISK_PARTS: u64 = 20;
const DEFAULT_BYTES_MIN: u64 = 990 * MEGABYTE;
const DEFAULT_BYTES_MAX: u64 = 50 << 30;

/// The default oplog size with in-memory storage.
const IN_MEMORY_BYTES: u64 = 50 * MEGABYTE;

/// The default log retention without `--replSet`. It is large enough that log segment files are
/// rarely created, and that change streams can resume after a short disconnect.
const SINGLE_NODE_RETENTION: Retention = Retention::Size { bytes: 64 * MEGABYTE, seconds: 0 };

enum StoredSize {
    Nothing,
    Size { bytes: u64, seconds: u64 },
    Unreadable,
}

/// Determines the log retention from the settings and the stored file. `data` is the data
/// directory, or `None` for in-memory storage.
pub fn decide(configured: &Oplog, data: Option<&Path>) -> Retention {
    let kept = data.map_or(StoredSize::Nothing, read);
    let (kept_bytes, kept_seconds) = match kept {
        StoredSize::Size { bytes, seconds } => (Some(bytes), seconds),
        StoredSize::Nothing | StoredSize::Unreadable => (None, 0),
    };
    let asked_bytes = configured.size_mb.map(|megabytes| u64::from(megabytes) * MEGABYTE);
    if let (Some(kept), Some(configured)) = (kept_bytes, asked_bytes)
        && kept != configured
    {
        tracing::warn!(
            target: "REPL",
            id = 7_200_070,
            storedBytes = kept,
            configuredBytes = configured,
            "Ignoring the configured oplog size because a size is already stored; use \
             replSetResizeOplog to change it"
        );
    }
    let bytes = kept_bytes.or(asked_bytes).unwrap_or_else(|| default_size(data));
    let seconds = configured.min_retention_seconds.unwrap_or(kept_seconds);
    let is_new = match kept {
        StoredSize::Nothing => true,
        StoredSize::Size { bytes: was, seconds: were } => (was, were) != (bytes, seconds),
        StoredSize::Unreadable => false,
    };
    if let Some(data) = data.filter(|_| is_new)
        && let Err(error) = write(data, bytes, seconds)
    {
        tracing::warn!(
            target: "REPL",
            id = 7_200_071,
            error = %error,
            "Failed to persist the oplog size"
        );
    }
    Retention::Size { bytes, seconds }
}

/// Chooses the log retention of a server without `--replSet`. The default is small, since no other
/// member needs the log.
pub fn decide_single_node(configured: &Oplog, data: Option<&Path>) -> Retention {
    let is_chosen = data.is_some_and(|data| data.join(FILE).exists());
    match *configured == Oplog::default() && !is_chosen {
        true => SINGLE_NODE_RETENTION,
        false => decide(configured, data),
    }
}

/// Persists the retention that `replSetResizeOplog` set.
pub fn persist(data: &Path, retention: Retention) -> io::Result<()> {
    match retention {
        Retention::Size { bytes, seconds } => write(data, bytes, seconds),
        Retention::Entries(_) => Ok(()),
    }
}

fn default_size(data: Option<&Path>) -> u64 {
    let Some(data) = data else { return IN_MEMORY_BYTES };
    let free = machine::disk(data).map_or(0, |space| space.free);
    (free / DISK_PARTS).clamp(DEFAULT_BYTES_MIN, DEFAULT_BYTES_MAX)
}

fn read(data: &Path) -> StoredSize {
    let path = data.join(FILE);
    let why = match std::fs::read(&path) {
        Ok(bytes) => {
            let valid = quire_bson::validate(&bytes, DocumentLimits::default());
            match valid.ok().and_then(parse) {
                Some((bytes, seconds)) => return StoredSize::Size { bytes, seconds },
                None => "the file that stores the oplog size is malformed".to_owned(),
            }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => return StoredSize::Nothing,
        Err(error) => error.to_string(),
    };
    tracing::warn!(
        target: "REPL",
        id = 7_200_072,
        file = %path.display(),
        reason = why,
        "Failed to read the stored oplog size; using the configured or default size, and leaving \
         the file unchanged until replSetResizeOplog"
    );
    StoredSize::Unreadable
}

fn parse(kept: RawDoc<'_>) -> Option<(u64, u64)> {
    let number = |name| match kept.get(name) {
        Some(RawValue::Int64(n)) => u64::try_from(n).ok(),
        _ => None,
    };
    Some((number("bytes")?, number("minRetentionSeconds")?))
}

/// Writes the file atomically and durably.
fn write(data: &Path, bytes: u64, seconds: u64) -> io::Result<()> {
    let number = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    let kept = doc! { "bytes": number(bytes), "minRetentionSeconds": number(seconds) };
    let new = data.join(NEW_FILE);
    let mut file = File::create(&new)?;
    file.write_all(DocBuf::from(&kept).as_bytes())?;
    file.sync_all()?;
    std::fs::rename(&new, data.join(FILE))?;
    File::open(data)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::{
        DEFAULT_BYTES_MAX, DEFAULT_BYTES_MIN, FILE, MEGABYTE, SINGLE_NODE_RETENTION, decide,
        decide_single_node, persist,
    };
    use quire_config::Oplog;
    use quire_consensus::Retention;

    fn configured(size_mb: Option<u32>, min_retention_seconds: Option<u64>) -> Oplog {
        Oplog { size_mb, min_retention_seconds }
    }

    #[test]
    fn stored_size_persists_until_resized() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let decide = |size, seconds| match decide(&configured(size, seconds), Some(path)) {
            Retention::Size { bytes, seconds } => (bytes / MEGABYTE, seconds),
            Retention::Entries(_) => panic!("unexpected entry-count retention"),
        };
        assert_eq!(decide(Some(40), Some(60)), (40, 60));
        assert_eq!(decide(Some(80), None), (40, 60), "the stored size wins over the setting");
        assert_eq!(decide(None, Some(5)), (40, 5), "the latest retention period wins");
        persist(path, Retention::Size { bytes: 2_000 * MEGABYTE, seconds: 7 }).unwrap();
        assert_eq!(decide(None, None), (2_000, 7));
    }

    #[test]
    fn single_node_defaults_to_small_oplog() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let nothing = configured(None, None);
        assert_eq!(decide_single_node(&nothing, Some(path)), SINGLE_NODE_RETENTION);
        assert!(
            !path.join(FILE).exists(),
            "the default is not stored, so a later replica set member chooses its own"
        );
        assert_eq!(decide_single_node(&nothing, None), SINGLE_NODE_RETENTION);
        let chosen = Retention::Size { bytes: 40 * MEGABYTE, seconds: 60 };
        assert_eq!(decide_single_node(&configured(Some(40), Some(60)), Some(path)), chosen);
        assert_eq!(
            decide_single_node(&nothing, Some(path)),
            chosen,
            "the configured size is stored"
        );
    }

    #[test]
    fn unreadable_file_is_ignored_and_preserved() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let of = |bytes, seconds| Retention::Size { bytes: bytes * MEGABYTE, seconds };
        std::fs::write(path.join(FILE), b"?").unwrap();
        for _ in 0..2 {
            assert_eq!(decide(&configured(Some(50), Some(9)), Some(path)), of(50, 9));
            assert_eq!(std::fs::read(path.join(FILE)).unwrap(), b"?");
        }
        persist(path, of(60, 3)).unwrap();
        assert_eq!(decide(&configured(Some(50), None), Some(path)), of(60, 3));
        // An `oplog.bson` that cannot be read because of an I/O error is not overwritten.
        std::fs::remove_file(path.join(FILE)).unwrap();
        std::fs::create_dir(path.join(FILE)).unwrap();
        assert_eq!(decide(&configured(Some(50), None), Some(path)), of(50, 0));
        assert!(path.join(FILE).is_dir());
    }

    #[test]
    fn default_size_is_share_of_disk() {
        let directory = tempfile::tempdir().unwrap();
        let first = decide(&configured(None, None), Some(directory.path()));
        let Retention::Size { bytes, seconds: 0 } = first else { panic!("{first:?}") };
        assert!((DEFAULT_BYTES_MIN..=DEFAULT_BYTES_MAX).contains(&bytes), "{bytes}");
        assert_eq!(decide(&configured(None, None), Some(directory.path())), first);
        assert_eq!(
            decide(&configured(None, None), None),
            Retention::Size { bytes: 50 << 20, seconds: 0 }
        );
    }
}
