//! A wrapper around segment files that lets tests observe, delay or fail file operations.

use super::{SegmentFile, SegmentFiles};
use std::io;
use std::sync::Arc;

type OpenedFile = io::Result<Arc<dyn SegmentFile>>;

/// Hooks for the operations on segments. By default each one performs the operation unchanged.
///
/// The acknowledgement file ([`SegmentFiles::ack_file`]) is not intercepted.
pub trait FileInterceptor: Send + Sync + 'static {
    /// `_existing` is the segment's number, or `None` when a segment is created.
    fn open(&self, _existing: Option<u64>, open: impl FnOnce() -> OpenedFile) -> OpenedFile {
        open()
    }

    /// Called when a file that `open` returned is dropped.
    fn closed(&self) {}

    fn read_at(&self, file: &Arc<dyn SegmentFile>, offset: u64, into: &mut [u8]) -> io::Result<()> {
        file.read_at(offset, into)
    }

    fn write_at(&self, file: &Arc<dyn SegmentFile>, offset: u64, bytes: &[u8]) -> io::Result<()> {
        file.write_at(offset, bytes)
    }

    fn sync(&self, file: &Arc<dyn SegmentFile>) -> io::Result<()> {
        file.sync()
    }
}

/// Segment files whose operations pass through a [`FileInterceptor`].
pub struct InterceptedFiles<I> {
    files: Arc<dyn SegmentFiles>,
    interceptor: Arc<I>,
}

impl<I: FileInterceptor> InterceptedFiles<I> {
    pub fn new(files: Arc<dyn SegmentFiles>, interceptor: Arc<I>) -> InterceptedFiles<I> {
        InterceptedFiles { files, interceptor }
    }

    fn wrap(&self, existing: Option<u64>, open: impl FnOnce() -> OpenedFile) -> OpenedFile {
        let file = self.interceptor.open(existing, open)?;
        Ok(Arc::new(InterceptedFile { file, interceptor: Arc::clone(&self.interceptor) }))
    }
}

impl<I: FileInterceptor> SegmentFiles for InterceptedFiles<I> {
    fn list(&self) -> io::Result<Vec<u64>> {
        self.files.list()
    }

    fn open(&self, number: u64) -> OpenedFile {
        self.wrap(Some(number), || self.files.open(number))
    }

    fn create(&self, number: u64, bytes: u64) -> OpenedFile {
        self.wrap(None, || self.files.create(number, bytes))
    }

    fn create_to_fill(&self, number: u64, bytes: u64) -> OpenedFile {
        self.wrap(None, || self.files.create_to_fill(number, bytes))
    }

    fn remove(&self, number: u64) -> io::Result<()> {
        self.files.remove(number)
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.files.sync_directory()
    }

    fn quarantine(&self) -> io::Result<()> {
        self.files.quarantine()
    }

    fn is_copy(&self) -> io::Result<bool> {
        self.files.is_copy()
    }

    fn mark_original(&self) -> io::Result<()> {
        self.files.mark_original()
    }

    fn ack_file(&self) -> OpenedFile {
        self.files.ack_file()
    }
}

struct InterceptedFile<I: FileInterceptor> {
    file: Arc<dyn SegmentFile>,
    interceptor: Arc<I>,
}

impl<I: FileInterceptor> SegmentFile for InterceptedFile<I> {
    fn bytes(&self) -> io::Result<u64> {
        self.file.bytes()
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.interceptor.read_at(&self.file, offset, into)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.interceptor.write_at(&self.file, offset, bytes)
    }

    fn sync(&self) -> io::Result<()> {
        self.interceptor.sync(&self.file)
    }
}

impl<I: FileInterceptor> Drop for InterceptedFile<I> {
    fn drop(&mut self) {
        self.interceptor.closed();
    }
}
