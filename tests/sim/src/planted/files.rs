//! Planted bug: log files that report a sync without performing it.

use parking_lot::Mutex;
use quire_log::{FileInterceptor, InterceptedFiles, MemorySegments, SegmentFile};
use std::io;
use std::sync::Arc;

/// Log files that hold back the last write until the next operation while reporting it as synced.
#[derive(Default)]
pub struct ForgetfulFiles {
    held: Mutex<Option<Held>>,
}

struct Held {
    file: Arc<dyn SegmentFile>,
    offset: u64,
    bytes: Vec<u8>,
}

impl ForgetfulFiles {
    pub fn over(files: Arc<MemorySegments>) -> InterceptedFiles<ForgetfulFiles> {
        InterceptedFiles::new(files, Arc::default())
    }

    fn write_what_is_held(&self) -> io::Result<()> {
        let Some(Held { file, offset, bytes }) = self.held.lock().take() else { return Ok(()) };
        file.write_at(offset, &bytes)?;
        file.sync()
    }
}

impl FileInterceptor for ForgetfulFiles {
    fn read_at(&self, file: &Arc<dyn SegmentFile>, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.write_what_is_held()?;
        file.read_at(offset, into)
    }

    fn write_at(&self, file: &Arc<dyn SegmentFile>, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_what_is_held()?;
        let (file, bytes) = (file.clone(), bytes.to_vec());
        *self.held.lock() = Some(Held { file, offset, bytes });
        Ok(())
    }

    fn sync(&self, _: &Arc<dyn SegmentFile>) -> io::Result<()> {
        Ok(())
    }
}
