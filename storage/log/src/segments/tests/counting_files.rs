//! A segment file wrapper for tests that counts opens and reads and limits open files.

use super::MemorySegments;
use crate::{FileInterceptor, InterceptedFiles, SegmentFile, SegmentFiles};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

type Hook = Box<dyn FnOnce(u64) + Send>;

#[derive(Default)]
pub(super) struct CountingFiles {
    counts: Counts,
    /// Hook called once, before the next file is opened.
    before_open: Mutex<Option<Hook>>,
}

#[derive(Default)]
struct Counts {
    open: AtomicUsize,
    /// Limit on open files; zero means unlimited.
    open_max: AtomicUsize,
    opened: AtomicUsize,
    reads: AtomicUsize,
}

impl CountingFiles {
    pub(super) fn over(self: &Arc<Self>, files: &Arc<MemorySegments>) -> Arc<dyn SegmentFiles> {
        Arc::new(InterceptedFiles::new(files.clone(), Arc::clone(self)))
    }

    pub(super) fn open_now(&self) -> usize {
        self.counts.open.load(Ordering::SeqCst)
    }

    pub(super) fn allow(&self, open_max: usize) {
        self.counts.open_max.store(open_max, Ordering::SeqCst);
    }

    pub(super) fn take_counts(&self) -> (usize, usize) {
        let take = |count: &AtomicUsize| count.swap(0, Ordering::SeqCst);
        (take(&self.counts.opened), take(&self.counts.reads))
    }

    pub(super) fn before_open(&self, hook: impl FnOnce(u64) + Send + 'static) {
        *self.before_open.lock() = Some(Box::new(hook));
    }
}

impl FileInterceptor for CountingFiles {
    fn open(
        &self,
        existing: Option<u64>,
        open: impl FnOnce() -> io::Result<Arc<dyn SegmentFile>>,
    ) -> io::Result<Arc<dyn SegmentFile>> {
        if let Some(number) = existing {
            let hook = self.before_open.lock().take();
            if let Some(hook) = hook {
                hook(number);
            }
            self.counts.opened.fetch_add(1, Ordering::SeqCst);
        }
        let max = self.counts.open_max.load(Ordering::SeqCst);
        if max > 0 && self.open_now() >= max {
            return Err(rustix::io::Errno::MFILE.into());
        }
        let file = open()?;
        self.counts.open.fetch_add(1, Ordering::SeqCst);
        Ok(file)
    }

    fn closed(&self) {
        self.counts.open.fetch_sub(1, Ordering::SeqCst);
    }

    fn read_at(&self, file: &Arc<dyn SegmentFile>, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.counts.reads.fetch_add(1, Ordering::SeqCst);
        file.read_at(offset, into)
    }
}
