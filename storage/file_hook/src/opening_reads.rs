//! Keeps downloads out of the locks under which RocksDB opens table files.
//!
//! RocksDB opens a file on first use, under a mutex that the file shares with others. A local-only read takes that
//! mutex too, on a thread that serves connections or applies the log. An *opening read* must therefore not wait for
//! the network. If its data is not local:
//!
//! - A query fails, which releases the mutex. It downloads the data, and is repeated ([`with_opening_downloads`]).
//! - A compaction is expensive to repeat, so it waits briefly while another thread downloads.
//! - Any other reader downloads directly. It opens or verifies a store, which no query uses.

use crate::{TableRead, TableReader};
use quire_allocator::infallible;
use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

const COMPACTION_WAIT_MAX: Duration = Duration::from_secs(1);

/// The last download for which a compaction has stopped waiting. No other starts before it ends.
static OVERDUE_DOWNLOAD: Mutex<Option<JoinHandle<()>>> = Mutex::new(None);

thread_local! {
    /// The query that runs on this thread, if any.
    static QUERY: RefCell<Option<QueryDownloads>> = const { RefCell::new(None) };
}

#[derive(PartialEq)]
struct FileRange {
    path: PathBuf,
    offset: u64,
    length: usize,
}

struct Download {
    range: FileRange,
    reader: Arc<dyn TableReader>,
}

impl Download {
    fn run(&self) -> io::Result<Vec<u8>> {
        let mut data = vec![0; self.range.length];
        let filled = self.reader.read(self.range.offset, &mut data, TableRead::Normal)?;
        data.truncate(filled);
        Ok(data)
    }

    /// Waits for a limited time. The download continues afterwards, and caches its data for the next attempt.
    fn run_for_compaction(self) -> io::Result<Vec<u8>> {
        let overdue = || OVERDUE_DOWNLOAD.lock().unwrap_or_else(PoisonError::into_inner);
        let too_slow =
            || io::Error::new(ErrorKind::HostUnreachable, "the bucket responds too slowly");
        if overdue().as_ref().is_some_and(|thread| !thread.is_finished()) {
            return Err(too_slow());
        }

        let (sender, receiver) = mpsc::channel();
        let builder = thread::Builder::new().name("table-open".to_owned());
        let thread = builder.spawn(move || drop(sender.send(self.run())))?;

        let Ok(outcome) = receiver.recv_timeout(COMPACTION_WAIT_MAX) else {
            *overdue() = Some(thread);
            return Err(too_slow());
        };
        outcome
    }
}

/// What the attempts of one query have needed and received.
#[derive(Default)]
struct QueryDownloads {
    /// The first opening read that has failed in this attempt.
    needed: Option<Download>,
    /// The data of the file that was needed last. The local cache may have dropped it.
    received: Vec<(FileRange, Vec<u8>)>,
    /// The failure of a download, which the next attempt reports through RocksDB.
    failure: Option<io::Error>,
}

impl QueryDownloads {
    fn request(&mut self, download: Download) -> io::Result<Vec<u8>> {
        if let Some((_, data)) = self.received.iter().find(|(range, _)| *range == download.range) {
            return Ok(data.clone());
        }
        if let Some(failure) = &self.failure {
            return Err(io::Error::new(failure.kind(), failure.to_string()));
        }

        self.needed.get_or_insert(download);
        Err(ErrorKind::WouldBlock.into())
    }

    fn receive(&mut self, download: Download) {
        self.received.retain(|(range, _)| range.path == download.range.path);
        match download.run() {
            Ok(data) => self.received.push((download.range, data)),
            Err(error) => self.failure = Some(error),
        }
    }

    /// Runs one attempt of the query.
    fn enter<T>(&mut self, read: impl FnOnce() -> T) -> T {
        struct Scope<'a> {
            own: &'a mut QueryDownloads,
            outer: Option<QueryDownloads>,
        }

        impl Drop for Scope<'_> {
            fn drop(&mut self) {
                if let Some(own) = QUERY.replace(self.outer.take()) {
                    *self.own = own;
                }
            }
        }

        let outer = QUERY.replace(Some(std::mem::take(self)));
        let _scope = Scope { own: self, outer };
        read()
    }
}

/// Runs a read that may use the network. Repeats it whenever it needs a download to open a table file.
pub fn with_opening_downloads<T>(mut read: impl FnMut() -> T) -> T {
    let mut downloads = QueryDownloads::default();
    loop {
        let result = downloads.enter(&mut read);
        let Some(needed) = downloads.needed.take() else { return result };

        drop(result);
        infallible(|| downloads.receive(needed));
    }
}

/// Runs reads that cannot be repeated. One that needs a download to open a table file fails like a local-only read.
pub fn without_opening_downloads<T>(read: impl FnOnce() -> T) -> T {
    QueryDownloads::default().enter(read)
}

/// Wraps the reader of a file that RocksDB is about to open.
pub(crate) struct OpeningReader {
    path: PathBuf,
    reader: Arc<dyn TableReader>,
    opening_reads_left: AtomicU8,
}

impl OpeningReader {
    pub(crate) fn new(path: &Path, reader: Box<dyn TableReader>) -> OpeningReader {
        // RocksDB reads the header and the footer of a blob file, and all metadata of an SST file at once.
        let is_blob_file = path.extension().is_some_and(|extension| extension == "blob");
        let opening_reads_left = AtomicU8::new(if is_blob_file { 2 } else { 1 });
        OpeningReader { path: path.to_owned(), reader: reader.into(), opening_reads_left }
    }
}

impl TableReader for OpeningReader {
    fn read(&self, offset: u64, buffer: &mut [u8], kind: TableRead) -> io::Result<usize> {
        let count_down = |left: u8| left.checked_sub(1);
        let is_opening = self
            .opening_reads_left
            .try_update(Ordering::Relaxed, Ordering::Relaxed, count_down)
            .is_ok();
        if !is_opening || kind == TableRead::LocalOnly {
            return self.reader.read(offset, buffer, kind);
        }

        match self.reader.read(offset, buffer, TableRead::LocalOnly) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            outcome => return outcome,
        }

        let range = FileRange { path: self.path.clone(), offset, length: buffer.len() };
        let download = Download { range, reader: self.reader.clone() };
        let data = QUERY.with_borrow_mut(|query| match query {
            Some(query) => query.request(download),
            None if kind == TableRead::Compaction => download.run_for_compaction(),
            None => download.run(),
        })?;
        buffer[..data.len()].copy_from_slice(&data);
        Ok(data.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicUsize;

    /// A file that is never cached. Each byte equals the offset of the read.
    #[derive(Clone, Default)]
    struct RemoteFile {
        /// Held while RocksDB would hold its mutex.
        opening_lock: Arc<Mutex<()>>,
        /// Downloads wait for this lock.
        network: Arc<Mutex<()>>,
        downloads: Arc<AtomicUsize>,
        is_unreachable: bool,
    }

    impl TableReader for RemoteFile {
        fn read(&self, offset: u64, buffer: &mut [u8], kind: TableRead) -> io::Result<usize> {
            if kind == TableRead::LocalOnly {
                return Err(ErrorKind::WouldBlock.into());
            }
            assert!(self.opening_lock.try_lock().is_ok(), "a download holds the mutex");
            self.downloads.fetch_add(1, Ordering::SeqCst);

            let _connected = self.network.lock().unwrap();
            buffer.fill(offset as u8);
            if self.is_unreachable {
                Err(ErrorKind::HostUnreachable.into())
            } else {
                Ok(buffer.len())
            }
        }
    }

    impl RemoteFile {
        fn reader(&self, name: &str) -> OpeningReader {
            OpeningReader::new(name.as_ref(), Box::new(self.clone()))
        }

        fn open_blob_file(&self) -> io::Result<[u8; 4]> {
            let _locked = self.opening_lock.lock().unwrap();
            let reader = self.reader("000007.blob");
            let mut data = [0; 4];
            reader.read(1, &mut data[..2], TableRead::Normal)?;
            reader.read(9, &mut data[2..], TableRead::Normal)?;
            Ok(data)
        }
    }

    #[test]
    fn query_downloads_between_its_attempts() {
        let file = RemoteFile::default();
        assert_eq!(with_opening_downloads(|| file.open_blob_file()).unwrap(), [1, 1, 9, 9]);
        assert_eq!(file.downloads.load(Ordering::SeqCst), 2);
    }

    #[test]
    fn query_reports_a_failed_download() {
        let file = RemoteFile { is_unreachable: true, ..RemoteFile::default() };
        let error = with_opening_downloads(|| file.open_blob_file()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::HostUnreachable);
    }

    #[test]
    fn only_opening_reads_are_refused() {
        let file = RemoteFile::default();
        let reader = file.reader("000007.sst");
        let read = || without_opening_downloads(|| reader.read(0, &mut [0], TableRead::Normal));
        assert_eq!(read().unwrap_err().kind(), ErrorKind::WouldBlock);
        assert_eq!(read().unwrap(), 1);
    }

    #[test]
    fn compactions_wait_only_once_for_a_hanging_bucket() {
        let file = RemoteFile::default();
        let open = || file.reader("000007.sst").read(0, &mut [0], TableRead::Compaction);

        let hanging = file.network.lock().unwrap();
        assert!(open().is_err() && open().is_err());
        drop(hanging);

        OVERDUE_DOWNLOAD.lock().unwrap().take().unwrap().join().unwrap();
        assert_eq!(file.downloads.load(Ordering::SeqCst), 1);
    }
}
