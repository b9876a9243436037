//! In-memory spill files for tests.

use super::{SpillFile, SpillStore};
use quire_errors::{CommandError, Result};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryStore {
    pub(crate) created: Arc<AtomicUsize>,
    pub(crate) open: Arc<AtomicUsize>,
}

struct MemoryFile {
    bytes: Vec<u8>,
    open: Arc<AtomicUsize>,
}

impl SpillStore for MemoryStore {
    fn create(&self) -> Result<Box<dyn SpillFile>> {
        self.created.fetch_add(1, Ordering::Relaxed);
        self.open.fetch_add(1, Ordering::Relaxed);
        Ok(Box::new(MemoryFile { bytes: Vec::new(), open: self.open.clone() }))
    }
}

impl SpillFile for MemoryFile {
    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn read(&self, at: u64, count: usize, out: &mut Vec<u8>) -> Result<()> {
        let at = usize::try_from(at).expect("small");
        let bytes = self.bytes.get(at..at + count);
        out.extend_from_slice(
            bytes.ok_or_else(|| CommandError::internal("read past the end of the file"))?,
        );
        Ok(())
    }
}

impl Drop for MemoryFile {
    fn drop(&mut self) {
        self.open.fetch_sub(1, Ordering::Relaxed);
    }
}
