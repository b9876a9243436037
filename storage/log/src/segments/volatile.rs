//! Volatile segment files, for a log that lives only in memory.
//!
//! Files are allocated zeroed, so the operating system commits their memory only as pages are
//! written.

use super::format::ALIGN;
use super::{SegmentFile, SegmentFiles};
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// Segment size of an in-memory log, and the unit in which its memory is freed.
pub const VOLATILE_SEGMENT_BYTES: u64 = 1 << 20;

/// In-memory segment files that are lost when the process exits.
pub struct VolatileFiles {
    files: Mutex<BTreeMap<u64, Arc<VolatileFile>>>,
    ack_file: Arc<VolatileFile>,
}

struct VolatileFile {
    content: RwLock<Vec<u8>>,
}

impl Default for VolatileFiles {
    fn default() -> VolatileFiles {
        let content = RwLock::new(vec![0; ALIGN]);
        VolatileFiles { files: Mutex::default(), ack_file: Arc::new(VolatileFile { content }) }
    }
}

impl SegmentFiles for VolatileFiles {
    fn list(&self) -> io::Result<Vec<u64>> {
        Ok(self.files.lock().keys().copied().collect())
    }

    fn open(&self, number: u64) -> io::Result<Arc<dyn SegmentFile>> {
        let found = self.files.lock().get(&number).cloned();
        Ok(found.ok_or(io::ErrorKind::NotFound)?)
    }

    fn create(&self, number: u64, bytes: u64) -> io::Result<Arc<dyn SegmentFile>> {
        let bytes = usize::try_from(bytes).map_err(|_| io::ErrorKind::OutOfMemory)?;
        let file = Arc::new(VolatileFile { content: RwLock::new(vec![0; bytes]) });
        self.files.lock().insert(number, Arc::clone(&file));
        Ok(file)
    }

    fn remove(&self, number: u64) -> io::Result<()> {
        let removed = self.files.lock().remove(&number);
        removed.map(drop).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn sync_directory(&self) -> io::Result<()> {
        Ok(())
    }

    fn quarantine(&self) -> io::Result<()> {
        self.files.lock().clear();
        Ok(())
    }

    fn ack_file(&self) -> io::Result<Arc<dyn SegmentFile>> {
        Ok(self.ack_file.clone())
    }
}

impl SegmentFile for VolatileFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.content.read().len() as u64)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        let content = self.content.read();
        let found = byte_range(offset, into.len()).and_then(|byte_range| content.get(byte_range));
        into.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut content = self.content.write();
        let found =
            byte_range(offset, bytes.len()).and_then(|byte_range| content.get_mut(byte_range));
        found.ok_or(io::ErrorKind::UnexpectedEof)?.copy_from_slice(bytes);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

fn byte_range(offset: u64, bytes: usize) -> Option<std::ops::Range<usize>> {
    let from = usize::try_from(offset).ok()?;
    Some(from..from.checked_add(bytes)?)
}
