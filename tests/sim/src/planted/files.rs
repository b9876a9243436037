//! Planted bug: log files that report a sync without performing it.

use parking_lot::Mutex;
use quire_log::{FileInterceptor, InterceptedFiles, MemorySegments, SegmentFile};
use std::io;
use std::sync::Arc;

/// Simulated log files that report the last write as synced, but do not perform it until the next
/// operation.
#[derive(Default)]
pub struct UnsyncedFiles {
    held: Mutex<Option<DeferredWrite>>,
}

struct DeferredWrite {
    file: Arc<dyn SegmentFile>,
    offset: u64,
    bytes: Vec<u8>,
}

impl UnsyncedFiles {
    pub fn over(files: Arc<MemorySegments>) -> InterceptedFiles<UnsyncedFiles> {
        InterceptedFiles::new(files, Arc::default())
    }

    fn flush_deferred(&self) -> io::Result<()> {
        let Some(DeferredWrite { file, offset, bytes }) = self.held.lock().take() else {
            return Ok(());
        };
        file.write_at(offset, &bytes)?;
        file.sync()
    }
}

impl FileInterceptor for UnsyncedFiles {
    fn read_at(&self, file: &Arc<dyn SegmentFile>, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.flush_deferred()?;
        file.read_at(offset, into)
    }

    fn write_at(&self, file: &Arc<dyn SegmentFile>, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.flush_deferred()?;
        let (file, bytes) = (file.clone(), bytes.to_vec());
        *self.held.lock() = Some(DeferredWrite { file, offset, bytes });
        Ok(())
    }

    fn sync(&self, _: &Arc<dyn SegmentFile>) -> io::Result<()> {
        Ok(())
    }
}
