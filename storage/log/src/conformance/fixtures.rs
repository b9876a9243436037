//! Fixtures for the log store conformance tests.

use super::LogFixture;
use crate::segments::tests::SMALL;
use crate::{DiskFiles, LogStore, MemorySegments, SegmentLog, VolatileFiles};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::TempDir;

/// In-memory segments, small enough that most tests span several.
pub(super) struct Segments {
    current: Arc<MemorySegments>,
}

impl Segments {
    pub(super) fn new() -> Segments {
        Segments { current: Arc::default() }
    }

    fn open_current(&self) -> Arc<dyn LogStore> {
        Arc::new(SegmentLog::open(Arc::clone(&self.current) as _, SMALL).unwrap())
    }
}

impl LogFixture for Segments {
    fn open(&mut self) -> Arc<dyn LogStore> {
        self.current = Arc::default();
        self.open_current()
    }

    fn reopen(&mut self, log: Arc<dyn LogStore>) -> Arc<dyn LogStore> {
        drop(log);
        self.open_current()
    }

    fn crash(&mut self, log: Arc<dyn LogStore>, seed: u64) -> Arc<dyn LogStore> {
        drop(log);
        self.current = Arc::new(self.current.after_crash(seed));
        self.open_current()
    }
}

/// Log segments held in volatile memory. They cannot survive a power failure, so a crash is
/// simulated by reopening the log.
pub(super) struct VolatileSegments {
    current: Arc<VolatileFiles>,
}

impl VolatileSegments {
    pub(super) fn new() -> VolatileSegments {
        VolatileSegments { current: Arc::default() }
    }

    fn open_current(&self) -> Arc<dyn LogStore> {
        Arc::new(SegmentLog::open(Arc::clone(&self.current) as _, SMALL).unwrap())
    }
}

impl LogFixture for VolatileSegments {
    fn open(&mut self) -> Arc<dyn LogStore> {
        self.current = Arc::default();
        self.open_current()
    }

    fn reopen(&mut self, log: Arc<dyn LogStore>) -> Arc<dyn LogStore> {
        drop(log);
        self.open_current()
    }

    fn crash(&mut self, log: Arc<dyn LogStore>, _seed: u64) -> Arc<dyn LogStore> {
        self.reopen(log)
    }
}

/// On-disk segments. A power failure is simulated by copying the files of the running log.
pub(super) struct SegmentsOnDisk {
    directory: TempDir,
    logs: usize,
}

impl SegmentsOnDisk {
    pub(super) fn new() -> SegmentsOnDisk {
        SegmentsOnDisk { directory: tempfile::tempdir().unwrap(), logs: 0 }
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join(self.logs.to_string())
    }

    fn open_current(&self) -> Arc<dyn LogStore> {
        let files = DiskFiles::open(&self.path()).unwrap();
        Arc::new(SegmentLog::open(Arc::new(files), SMALL).unwrap())
    }
}

impl LogFixture for SegmentsOnDisk {
    fn open(&mut self) -> Arc<dyn LogStore> {
        self.logs += 1;
        self.open_current()
    }

    fn reopen(&mut self, log: Arc<dyn LogStore>) -> Arc<dyn LogStore> {
        drop(log);
        self.open_current()
    }

    fn crash(&mut self, log: Arc<dyn LogStore>, _seed: u64) -> Arc<dyn LogStore> {
        let before = self.path();
        self.logs += 1;
        copy(&before, &self.path());
        drop(log);
        self.open_current()
    }
}

/// Copies a log directory. A segment being preallocated may be copied incompletely, as after a
/// power failure.
fn copy(from: &Path, to: &Path) {
    std::fs::create_dir(to).unwrap();
    // Copy the `.acknowledged` file first. The log position that it records may lag behind the
    // copied segments, but must not be ahead of them.
    let sidecar = |path: &Path| path.with_extension("acknowledged");
    std::fs::copy(sidecar(from), sidecar(to)).unwrap();
    for file in std::fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        let copied = std::fs::copy(file.path(), to.join(file.file_name()));
        assert!(copied.is_ok() || !file.path().exists(), "{copied:?}");
    }
}
