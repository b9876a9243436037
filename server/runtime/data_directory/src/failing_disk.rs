//! The `quireDisk` fail point: delays or fails writes to the data store and to the log.
//!
//! The fault-injecting wrappers are installed only when test commands are enabled. A failed write
//! has no effect. The preallocation of log segments is never affected, and
//! `runtime::disk_waits` delays reads.

use quire_engine::{Engine, EngineCall, EngineError, FailedCallEffect, FaultSource, Faulty};
use quire_failpoints::{DiskFault, DiskTarget, FailPoints};
use quire_log::{FileInterceptor, InterceptedFiles, SegmentFile, SegmentFiles};
use std::io::{self, ErrorKind};
use std::sync::Arc;

pub(crate) struct FailingDisk(Arc<FailPoints>);

impl FailingDisk {
    pub(crate) fn wrap_engine(
        engine: Arc<dyn Engine>,
        points: Option<&Arc<FailPoints>>,
    ) -> Arc<dyn Engine> {
        match points {
            Some(points) => Arc::new(Faulty::with_source(engine, FailingDisk(points.clone()))),
            None => engine,
        }
    }

    pub(crate) fn wrap_files(
        files: Arc<dyn SegmentFiles>,
        points: Option<&Arc<FailPoints>>,
    ) -> Arc<dyn SegmentFiles> {
        match points {
            Some(points) => {
                Arc::new(InterceptedFiles::new(files, Arc::new(FailingDisk(points.clone()))))
            }
            None => files,
        }
    }

    /// Evaluates the fail point. A delay blocks the writing thread, as a slow disk would.
    fn before_write(&self, target: DiskTarget) -> io::Result<()> {
        match self.0.quire_disk.enter_if(|disk| disk.affects(target)).map(|disk| disk.fault) {
            None | Some(DiskFault::Hang) => Ok(()),
            Some(DiskFault::Delay(delay)) => {
                std::thread::sleep(delay);
                Ok(())
            }
            Some(DiskFault::Fail) => {
                Err(io::Error::other("I/O error injected by the quireDisk fail point"))
            }
            Some(DiskFault::Full) => Err(io::Error::new(
                ErrorKind::StorageFull,
                "disk full, injected by the quireDisk fail point",
            )),
        }
    }
}

impl FaultSource for FailingDisk {
    const FAILS_READS: bool = false;

    fn next_fault(&self, call: EngineCall) -> Option<(EngineError, FailedCallEffect)> {
        if call == EngineCall::Read {
            return None;
        }
        let error = self.before_write(DiskTarget::Data).err()?;
        let error = match error.kind() {
            ErrorKind::StorageFull => EngineError::NoSpace(error.to_string()),
            _ => EngineError::Io(error.to_string()),
        };
        Some((error, FailedCallEffect::Nothing))
    }
}

impl FileInterceptor for FailingDisk {
    fn write_at(&self, file: &Arc<dyn SegmentFile>, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.before_write(DiskTarget::Log)?;
        file.write_at(offset, bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::FailingDisk;
    use quire_bson::{DocBuf, doc};
    use quire_engine::{Batch, Durability, Engine, EngineError, MemoryEngine, Space};
    use quire_failpoints::{FailPointMode, FailPoints};
    use quire_log::{DiskFiles, Entry, EntryKind, LogError, LogIndex, LogStore, SegmentLog};
    use quire_log::{Term, Timestamp};
    use std::sync::Arc;

    const SPACE: Space = Space(0);

    fn put(engine: &dyn Engine, value: u8) -> Result<(), EngineError> {
        let mut batch = Batch::new();
        batch.put(SPACE, b"key", &[value]);
        engine.write(&batch, Durability::Synced)
    }

    #[test]
    fn full_disk_fails_writes_but_allows_reads() {
        let points = Arc::new(FailPoints::default());
        let memory: Arc<dyn Engine> = Arc::new(MemoryEngine::new(1));
        let data = FailingDisk::wrap_engine(memory.clone(), Some(&points));
        put(data.as_ref(), 1).expect("no fault yet");
        let full = DocBuf::from(&doc! { "target": "data", "action": "full" });
        let point = points.find("quireDisk").expect("the fail point exists");
        point
            .configure(FailPointMode::Times(2), full.as_raw())
            .expect("the fail point is configured");
        assert!(matches!(put(data.as_ref(), 2), Err(EngineError::NoSpace(_))));
        assert!(matches!(data.flush(), Err(EngineError::NoSpace(_))));
        assert_eq!(data.get(SPACE, b"key").expect("readable"), Some(vec![1]));
        put(data.as_ref(), 3).expect("the fail point has expired");
        let of_the_log = DocBuf::from(&doc! { "target": "log", "action": "full" });
        point
            .configure(FailPointMode::AlwaysOn, of_the_log.as_raw())
            .expect("the fail point is configured");
        put(data.as_ref(), 4).expect("a data store fault does not affect the log");
        assert_eq!(memory.get(SPACE, b"key").expect("readable"), Some(vec![4]));
    }

    fn entry(index: u64) -> Entry {
        Entry {
            index: LogIndex(index),
            term: Term(1),
            timestamp: Timestamp(index),
            kind: EntryKind::Effects,
            payload: vec![1; 100].into(),
        }
    }

    #[test]
    fn full_disk_fails_appends_but_allows_reads() {
        let directory = tempfile::tempdir().expect("a directory");
        let points = Arc::new(FailPoints::default());
        let files = DiskFiles::open(&directory.path().join("log")).expect("files");
        let files = FailingDisk::wrap_files(Arc::new(files), Some(&points));
        let log = SegmentLog::open(files, 64 << 10).expect("a log");
        log.append(&[entry(1)], None).expect("no fault yet");
        let full = DocBuf::from(&doc! { "target": "log", "action": "full" });
        let point = points.find("quireDisk").expect("the fail point exists");
        point
            .configure(FailPointMode::Times(2), full.as_raw())
            .expect("the fail point is configured");
        assert!(matches!(log.append(&[entry(2)], None), Err(LogError::NoSpace(_))));
        assert!(matches!(log.reopen(LogIndex(1)), Err(LogError::NoSpace(_))));
        assert_eq!(log.read(1..=9, usize::MAX).expect("readable"), [entry(1)]);
        log.reopen(LogIndex(1)).expect("the fail point has expired");
        log.append(&[entry(2)], None).expect("the fail point has expired");
        let of_data = DocBuf::from(&doc! { "target": "data", "action": "full" });
        point
            .configure(FailPointMode::AlwaysOn, of_data.as_raw())
            .expect("the fail point is configured");
        log.append(&[entry(3)], None).expect("a data store fault does not affect the log");
        assert_eq!(log.last_index(), LogIndex(3));
    }
}
