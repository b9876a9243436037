//! One table file, cached on the local disk in chunks of 64 KiB.
//!
//! The cache is the file itself. Evicting a chunk punches a hole into the file, and a download
//! fills the hole again, so RocksDB always sees a file of the original size. Each uploaded file has
//! a sidecar file, the *stub*, with the checksums of its chunks followed by the id of its object.
//!
//! # States of a chunk
//!
//! ```text
//! download:     ABSENT or UNVERIFIED -> DOWNLOADED
//! cache hit:    IDLE or DOWNLOADED -> REFERENCED
//! CLOCK sweep:  REFERENCED -> DOWNLOADED -> IDLE -> ABSENT, and UNVERIFIED -> ABSENT
//! restart:      any chunk of an uploaded file that is on disk -> UNVERIFIED
//! checksum ok:  UNVERIFIED -> IDLE
//! ```
//!
//! # Invariant
//!
//! A read never returns bytes from a hole or from a partly written chunk.
//!
//! - A reader checks the chunk states and reads the file under one shared lock. Eviction marks
//!   chunks as absent, waits for the current holders of that lock, and only then punches holes.
//! - A download writes a chunk before it marks the chunk as readable.
//! - Downloads are not synced, so a crash can tear them. After a restart, each chunk is therefore
//!   verified against its checksum before its first use.
//! - The stub is durable before the first eviction, and is removed only when the file is deleted,
//!   or is complete and synced again. A file without a stub therefore has no holes.

use crate::liveness::{ReportedTable, TableObject};
use crate::objects::{
    CHECKSUM_BYTES, CHUNK_BYTES, PART_BYTES, PART_CHUNKS, TableObjects, byte_range, chunk_checksum,
    parts,
};
use crate::records::{decode, encode, if_exists, is_corruption, sync_parent, write_file};
use parking_lot::{Mutex, RwLock};
use quire_engine::TableRead;
use rustix::fs::{FallocateFlags, SeekFrom, fallocate, seek};
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize, Ordering::SeqCst};
use tokio::sync::SemaphorePermit;

/// The chunk is not on the local disk.
const ABSENT: u8 = 0;
/// The chunk was found on disk at startup, and must pass a checksum test before it is read.
const UNVERIFIED: u8 = 1;
/// The chunk is cached but was not read recently, so the next CLOCK sweep evicts it.
const IDLE: u8 = 2;
/// The chunk is cached, and survives one CLOCK sweep. Downloaded chunks start in this state.
const DOWNLOADED: u8 = 3;
/// The chunk has had a cache hit, and survives two CLOCK sweeps.
const REFERENCED: u8 = 4;

const READAHEAD_CHUNKS_MAX: usize = 64;

pub(super) const STUB_EXTENSION: &str = "stub";

/// A RocksDB table file whose chunks can be evicted from the local disk once it is uploaded.
pub(crate) struct CachedTable {
    path: PathBuf,
    /// The size of the file, including its evicted chunks.
    pub bytes: usize,
    objects: Arc<TableObjects>,
    /// The file's copy in the bucket, or `None` until it is uploaded. Readers also hold this lock
    /// while they read the local file, so that eviction can wait for them.
    object: RwLock<Option<TableObject>>,
    /// The lock that serialises all changes to the table file and to its `.stub` file.
    file_lock: Mutex<FileState>,
    chunk_states: Box<[AtomicU8]>,
    /// The total size of the chunks that are on the local disk.
    local_bytes: AtomicUsize,
    /// The chunk in which the file's index and filter blocks start. These blocks are evicted last.
    metadata_start: AtomicUsize,
    /// Whether eviction must skip this file, because it is being downloaded in full.
    is_pinned: AtomicBool,
    /// Whether the file belongs to a key space that is never evicted.
    is_resident: AtomicBool,
    /// Whether the file's copy in the bucket was found to be missing or corrupt.
    is_damaged: AtomicBool,
}

struct FileState {
    /// Whether RocksDB has deleted the table file.
    is_deleted: bool,
}

impl CachedTable {
    /// Creates a fully evicted table: an empty sparse file, and a `.stub` file that names its
    /// object in the bucket. The caller must sync both files.
    pub fn create_evicted(path: &Path, table: &ReportedTable) -> io::Result<()> {
        File::create_new(path)?.set_len(table.bytes as u64)?;

        let stub = File::create_new(stub_path(path))?;
        stub.write_all_at(&encode(&table.object, &[])?, checksums_bytes(table.bytes) as u64)
    }

    /// Inspects a table file to find out whether it is uploaded, and which chunks are on disk.
    pub fn load(path: &Path, objects: Arc<TableObjects>) -> io::Result<CachedTable> {
        let file = File::open(path)?;
        let bytes = file.metadata()?.len() as usize;
        let object = read_object_id(&stub_path(path), bytes)?;

        let chunk_count = bytes.div_ceil(CHUNK_BYTES);
        let table = CachedTable {
            path: path.to_owned(),
            bytes,
            objects,
            object: RwLock::new(object),
            file_lock: Mutex::new(FileState { is_deleted: false }),
            chunk_states: (0..chunk_count).map(|_| AtomicU8::new(ABSENT)).collect(),
            local_bytes: AtomicUsize::new(0),
            metadata_start: AtomicUsize::new(chunk_count.saturating_sub(1)),
            is_pinned: AtomicBool::new(false),
            is_resident: AtomicBool::new(false),
            is_damaged: AtomicBool::new(false),
        };

        if object.is_some() {
            table.find_local_chunks(&file)?;
        } else {
            // Only uploaded files are evicted, so this file is complete.
            for chunk in table.all_chunks() {
                table.set_state(chunk, IDLE);
            }
        }
        Ok(table)
    }

    /// Finds the sparse file's allocated ranges with `SEEK_DATA` and `SEEK_HOLE`, and marks their
    /// chunks as present but unverified.
    fn find_local_chunks(&self, file: &File) -> io::Result<()> {
        let mut end = 0;
        while let Ok(start) = seek(file, SeekFrom::Data(end)) {
            end = seek(file, SeekFrom::Hole(start))?;
            for chunk in chunks_of(start as usize..end as usize) {
                self.set_state(chunk, UNVERIFIED);
            }
        }
        Ok(())
    }

    /// Opens the local file for reading and for writing downloaded chunks.
    pub fn open(&self) -> io::Result<File> {
        open_read_write(&self.path)
    }

    /// Returns the id of the file's copy in the bucket, or `None` if the file is not uploaded.
    pub fn object(&self) -> Option<TableObject> {
        *self.object.read()
    }

    pub fn is_uploaded(&self) -> bool {
        self.object().is_some()
    }

    /// Returns the file's name, size and object id, or `None` if the file is not uploaded.
    pub fn report_entry(&self) -> Option<ReportedTable> {
        let file = self.path.file_name()?.to_str()?.to_owned();
        Some(ReportedTable { file, bytes: self.bytes, object: self.object()? })
    }

    pub fn local_bytes(&self) -> usize {
        self.local_bytes.load(SeqCst)
    }

    pub fn evicted_bytes(&self) -> usize {
        self.bytes - self.local_bytes()
    }

    pub fn metadata_start(&self) -> usize {
        self.metadata_start.load(SeqCst)
    }

    /// Records that everything from `chunk` to the end of the file is index, filter or footer.
    pub fn extend_metadata_to(&self, chunk: usize) {
        self.metadata_start.fetch_min(chunk, SeqCst);
    }

    pub fn is_resident(&self) -> bool {
        self.is_resident.load(SeqCst)
    }

    pub fn mark_resident(&self) {
        self.is_resident.store(true, SeqCst);
    }

    pub fn is_damaged(&self) -> bool {
        self.is_damaged.load(SeqCst)
    }

    /// Flags the file's copy in the bucket as missing or corrupt, for the repair task to replace.
    pub fn mark_damaged(&self) {
        self.is_damaged.store(true, SeqCst);
    }

    fn mark_damaged_if_corrupt(&self, error: &io::Error) {
        if is_corruption(error) {
            self.mark_damaged();
        }
    }

    /// Records that RocksDB has deleted the file, after waiting for any change to it in progress.
    pub fn mark_deleted(&self) {
        self.file_lock.lock().is_deleted = true;
    }

    fn all_chunks(&self) -> Range<usize> {
        0..self.chunk_states.len()
    }

    fn chunk_bytes(&self, chunk: usize) -> usize {
        byte_range(self.bytes, chunk..chunk + 1).len()
    }

    fn state(&self, chunk: usize) -> u8 {
        self.chunk_states[chunk].load(SeqCst)
    }

    fn is_readable(&self, chunk: usize) -> bool {
        self.state(chunk) >= IDLE
    }

    /// Changes a chunk's state, and updates the count of bytes on the local disk.
    fn set_state(&self, chunk: usize, state: u8) {
        let previous = self.chunk_states[chunk].swap(state, SeqCst);
        if previous == ABSENT && state != ABSENT {
            self.local_bytes.fetch_add(self.chunk_bytes(chunk), SeqCst);
        } else if previous != ABSENT && state == ABSENT {
            self.local_bytes.fetch_sub(self.chunk_bytes(chunk), SeqCst);
        }
    }

    /// Fills `buffer` with the file's bytes at `offset`, downloading evicted chunks as needed. The
    /// range must lie within the file. A `LocalOnly` read fails with `WouldBlock` on a cache miss.
    pub fn read(
        &self,
        file: &File,
        mut offset: usize,
        mut buffer: &mut [u8],
        kind: TableRead,
    ) -> io::Result<()> {
        debug_assert!(buffer.is_empty() || offset + buffer.len() <= self.bytes);

        // A large file is stored as several objects, so split the read at their boundaries.
        while !buffer.is_empty() {
            let length = buffer.len().min(PART_BYTES - offset % PART_BYTES);
            let (piece, rest) = buffer.split_at_mut(length);
            self.read_in_part(file, offset, piece, kind)?;
            offset += length;
            buffer = rest;
        }
        Ok(())
    }

    fn read_in_part(
        &self,
        file: &File,
        offset: usize,
        buffer: &mut [u8],
        kind: TableRead,
    ) -> io::Result<()> {
        let chunks = chunks_of(offset..offset + buffer.len());
        for chunk in chunks.clone() {
            if self.state(chunk) == UNVERIFIED {
                self.verify_chunk(file, chunk)?;
            }
        }

        // Hold the shared lock during a local read, so that eviction cannot punch a hole into it.
        let reader_guard = self.object.read();
        let is_cached = chunks.clone().all(|chunk| self.is_readable(chunk));
        match *reader_guard {
            Some(object) if !is_cached => {
                drop(reader_guard);
                self.read_from_bucket(object, file, offset, buffer, kind)
            }
            _ => {
                if kind != TableRead::Compaction {
                    self.record_hit(chunks);
                }
                file.read_exact_at(buffer, offset as u64)
            }
        }
    }

    /// Counts a cache hit, and marks the chunks as recently used unless they are being evicted.
    fn record_hit(&self, chunks: Range<usize>) {
        self.objects.hits.fetch_add(1, SeqCst);
        for state in &self.chunk_states[chunks] {
            let _ = state.try_update(SeqCst, SeqCst, |old| (old >= IDLE).then_some(REFERENCED));
        }
    }

    /// Handles a cache miss: downloads the data, and caches it unless the reader is a compaction.
    fn read_from_bucket(
        &self,
        object: TableObject,
        file: &File,
        offset: usize,
        buffer: &mut [u8],
        kind: TableRead,
    ) -> io::Result<()> {
        let requested = chunks_of(offset..offset + buffer.len());
        let (chunks, _readahead) = match kind {
            TableRead::LocalOnly => return Err(io::ErrorKind::WouldBlock.into()),
            TableRead::Normal => self.with_readahead(requested),
            TableRead::Compaction => (requested, None),
        };

        let data = match self.objects.download(object, self.bytes, chunks.clone()) {
            Ok(data) => data,
            // The table stopped using this object during the download, so the object may have been
            // garbage collected. Retry the read.
            Err(_) if self.object() != Some(object) => {
                return self.read_in_part(file, offset, buffer, kind);
            }
            Err(error) => {
                self.mark_damaged_if_corrupt(&error);
                return Err(error);
            }
        };
        let start = offset - chunks.start * CHUNK_BYTES;
        buffer.copy_from_slice(&data[start..start + buffer.len()]);

        if kind == TableRead::Normal {
            self.objects.misses.fetch_add(1, SeqCst);
            // Caching the downloaded data is optional: a full disk must not fail the read.
            let _ = self.cache_chunks(file, chunks, &data);
        }
        Ok(())
    }

    /// Extends the range of a cache miss if it appears to belong to a sequential scan.
    ///
    /// Context readahead, as in Linux: a run of recently used chunks on one side of the miss
    /// indicates a scan, so about twice as many chunks are fetched on the other side. This needs no
    /// state per scan.
    ///
    /// Hundreds of point reads can miss at the end of such a run, so the added chunks need a reservation,
    /// which the caller keeps during the download.
    fn with_readahead(&self, chunks: Range<usize>) -> (Range<usize>, Option<SemaphorePermit<'_>>) {
        let preceding = (0..chunks.start).rev();
        let following = chunks.end..self.metadata_start();
        let wanted_forward = self.readahead_length(preceding.clone(), following.clone());
        let wanted_backward = self.readahead_length(following, preceding);

        let Some(reserved) = self.objects.reserve_readahead(wanted_forward + wanted_backward)
        else {
            return (chunks, None);
        };
        let forward = wanted_forward.min(reserved.num_permits());
        let backward = reserved.num_permits() - forward;

        // A large file is stored as several objects, and a download cannot span two of them.
        let part_start = chunks.start / PART_CHUNKS * PART_CHUNKS;
        let start = (chunks.start - backward).max(part_start);
        let end = (chunks.end + forward).min(part_start + PART_CHUNKS);
        (start..end, Some(reserved))
    }

    /// Returns how many chunks to prefetch for a scan in one direction. `behind` yields the chunks
    /// that such a scan would have passed, and `ahead` those that it would read next, nearest
    /// first.
    fn readahead_length(
        &self,
        behind: impl Iterator<Item = usize>,
        ahead: impl Iterator<Item = usize>,
    ) -> usize {
        let is_recent = |chunk: &usize| self.state(*chunk) >= DOWNLOADED;
        let is_absent = |chunk: &usize| self.state(*chunk) == ABSENT;

        let scanned = behind.take(READAHEAD_CHUNKS_MAX).take_while(is_recent).count();
        let absent = ahead.take(READAHEAD_CHUNKS_MAX).take_while(is_absent).count();
        absent.min(2 * scanned.saturating_sub(1))
    }

    /// Writes downloaded chunks into the table file, and their checksums into its `.stub` file.
    fn cache_chunks(&self, file: &File, chunks: Range<usize>, data: &[u8]) -> io::Result<()> {
        debug_assert_eq!(data.len(), byte_range(self.bytes, chunks.clone()).len());
        let _file_guard = self.file_lock.lock();
        let stub = open_read_write(&stub_path(&self.path))?;

        for (chunk, content) in chunks.zip(data.chunks(CHUNK_BYTES)) {
            if self.is_readable(chunk) {
                continue;
            }
            let checksum = chunk_checksum(self.bytes, chunk, content);
            file.write_all_at(content, (chunk * CHUNK_BYTES) as u64)?;
            stub.write_all_at(&checksum, (chunk * CHECKSUM_BYTES) as u64)?;
            self.set_state(chunk, DOWNLOADED);
        }
        Ok(())
    }

    /// Verifies the checksum of a chunk that was found on disk at startup. On a mismatch the chunk
    /// stays unverified, so that reads treat it as a cache miss.
    fn verify_chunk(&self, file: &File, chunk: usize) -> io::Result<()> {
        let _file_guard = self.file_lock.lock();
        if self.state(chunk) != UNVERIFIED {
            return Ok(());
        }

        let mut content = vec![0; self.chunk_bytes(chunk)];
        file.read_exact_at(&mut content, (chunk * CHUNK_BYTES) as u64)?;

        let mut checksum = [0; CHECKSUM_BYTES];
        let stub = File::open(stub_path(&self.path))?;
        stub.read_exact_at(&mut checksum, (chunk * CHECKSUM_BYTES) as u64)?;

        if checksum == chunk_checksum(self.bytes, chunk, &content) {
            self.set_state(chunk, IDLE);
        }
        Ok(())
    }

    /// Runs one CLOCK sweep over this file: ages the recently used chunks, and evicts the others.
    /// Skips the index and filter unless `includes_metadata` is set. Returns the bytes freed.
    pub fn sweep(&self, includes_metadata: bool) -> io::Result<usize> {
        let file_guard = self.file_lock.lock();
        let bytes_before = self.local_bytes();
        if file_guard.is_deleted
            || bytes_before == 0
            || !self.is_uploaded()
            || self.is_pinned.load(SeqCst)
        {
            return Ok(0);
        }
        let file = self.open()?;

        let chunks = if includes_metadata { self.all_chunks() } else { 0..self.metadata_start() };
        let mut evicted = Vec::new();
        for chunk in chunks {
            match self.state(chunk) {
                REFERENCED => self.set_state(chunk, DOWNLOADED),
                DOWNLOADED => self.set_state(chunk, IDLE),
                IDLE | UNVERIFIED => {
                    self.set_state(chunk, ABSENT);
                    evicted.push(chunk);
                }
                state => debug_assert_eq!(state, ABSENT),
            }
        }

        // Briefly take the exclusive lock, to wait for reads that began before the chunks were
        // marked as absent. After that, it is safe to punch the holes.
        drop(self.object.write());
        for run in evicted.chunk_by(|chunk, next| chunk + 1 == *next) {
            punch_hole(&file, run[0] * CHUNK_BYTES, run.len() * CHUNK_BYTES)?;
        }
        Ok(bytes_before - self.local_bytes())
    }

    /// Stores the table in the bucket as `object`, and uses that object for future downloads. A new
    /// table is uploaded from `file`; one that is already in the bucket is copied there.
    pub fn store_as(&self, file: &File, object: TableObject) -> io::Result<()> {
        let stub = stub_path(&self.path);
        let checksums = match self.object() {
            None => self.objects.upload(file, self.bytes, object)?,
            Some(source) => {
                self.copy_object(source, object)?;

                // The `.stub` file is missing if RocksDB has deleted the table during the copy.
                let Some(mut content) = if_exists(fs::read(&stub))? else { return Ok(()) };
                content.truncate(checksums_bytes(self.bytes));
                content
            }
        };

        // Record the object's id durably before setting it in memory, which enables eviction.
        let file_guard = self.file_lock.lock();
        if !file_guard.is_deleted {
            write_file(&stub, &[checksums, encode(&object, &[])?].concat())?;
        }
        *self.object.write() = Some(object);
        Ok(())
    }

    /// Copies the table within the bucket, after verifying the source so as not to copy corruption.
    fn copy_object(&self, source: TableObject, destination: TableObject) -> io::Result<()> {
        debug_assert_ne!(source, destination);
        if let Err(error) = self.objects.verify(source, self.bytes) {
            self.mark_damaged_if_corrupt(&error);
            return Err(error);
        }

        for part in parts(self.bytes) {
            self.objects.bucket.copy(&source.part(part), &destination.part(part))?;
        }
        Ok(())
    }

    /// Turns the table back into an ordinary local file: downloads all evicted chunks, and drops
    /// the reference to its copy in the bucket.
    pub fn detach(&self) -> io::Result<()> {
        self.is_pinned.store(true, SeqCst);
        let outcome = self.detach_pinned();
        self.is_pinned.store(false, SeqCst);

        // A failure does not matter if RocksDB has deleted the file in the meantime.
        if self.file_lock.lock().is_deleted { Ok(()) } else { outcome }
    }

    /// Reads every chunk, which downloads and caches the evicted ones.
    fn read_all(&self, file: &File) -> io::Result<()> {
        let mut buffer = vec![0; CHUNK_BYTES];
        for chunk in self.all_chunks() {
            let length = self.chunk_bytes(chunk);
            self.read(file, chunk * CHUNK_BYTES, &mut buffer[..length], TableRead::Normal)?;
        }
        Ok(())
    }

    /// Downloads the evicted chunks, unless RocksDB has deleted the file.
    pub fn download_all(&self) -> io::Result<()> {
        match if_exists(self.open())? {
            Some(file) => self.read_all(&file),
            None => Ok(()),
        }
    }

    fn detach_pinned(&self) -> io::Result<()> {
        let file = self.open()?;
        self.read_all(&file)?;

        // A read succeeds even if it cannot cache its data, so check that the file is complete.
        let _file_guard = self.file_lock.lock();
        if !self.all_chunks().all(|chunk| self.is_readable(chunk)) {
            let path = self.path.display();
            return Err(io::Error::other(format!(
                "cannot write all of {path}; the disk may be full"
            )));
        }

        // Sync the data before removing the `.stub` file, because a table without one is assumed to
        // be complete after a restart.
        file.sync_all()?;
        if_exists(fs::remove_file(stub_path(&self.path)))?;
        *self.object.write() = None;
        self.is_damaged.store(false, SeqCst);
        sync_parent(&self.path)
    }
}

/// Returns the path of the sidecar file that holds an uploaded table's checksums and object id.
pub(super) fn stub_path(table: &Path) -> PathBuf {
    table.with_added_extension(STUB_EXTENSION)
}

/// Reads the object id from a table's `.stub` file. Returns `None` if that file does not exist.
fn read_object_id(stub: &Path, file_bytes: usize) -> io::Result<Option<TableObject>> {
    let Some(content) = if_exists(fs::read(stub))? else { return Ok(None) };
    let record_start = checksums_bytes(file_bytes).min(content.len());
    Ok(Some(decode(&stub.to_string_lossy(), &content[record_start..])?.value))
}

/// Returns the total size of the chunk checksums for a table file of this size.
fn checksums_bytes(file_bytes: usize) -> usize {
    file_bytes.div_ceil(CHUNK_BYTES) * CHECKSUM_BYTES
}

/// Returns the numbers of the chunks that overlap a range of file offsets.
fn chunks_of(bytes: Range<usize>) -> Range<usize> {
    bytes.start / CHUNK_BYTES..bytes.end.div_ceil(CHUNK_BYTES)
}

fn open_read_write(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).open(path)
}

/// Frees the disk space of a byte range, without changing the file's size.
pub(super) fn punch_hole(file: &File, offset: usize, length: usize) -> io::Result<()> {
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    Ok(fallocate(file, flags, offset as u64, length as u64)?)
}
