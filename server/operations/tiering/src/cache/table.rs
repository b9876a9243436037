//! One table file. Evicting a chunk punches a hole into the file, and a download fills it again.
//!
//! An uploaded file has a *stub* beside it, with the checksum of each cached chunk and the object's
//! name. Downloads are not synced; instead, a chunk is verified at its first use after a restart.

use crate::liveness::{ReportedTable, TableObject};
use crate::objects::{CHUNK_BYTES, PART_CHUNKS, TableObjects, byte_range, chunk_checksum, parts};
use crate::records::{decode, encode, if_exists, sync_parent, write_file};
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

// The states of a chunk. Each pass of the CLOCK hand lowers the last three by one, so a chunk that was
// read again outlasts those that were only downloaded.
const ABSENT: u8 = 0;
const UNVERIFIED: u8 = 1;
const IDLE: u8 = 2;
const DOWNLOADED: u8 = 3;
const REFERENCED: u8 = 4;

const READAHEAD_CHUNKS_MAX: usize = 64;

pub(crate) struct CachedTable {
    path: PathBuf,
    pub bytes: usize,
    objects: Arc<TableObjects>,
    /// Readers hold this lock while they read the file, so that no hole appears under them.
    object: RwLock<Option<TableObject>>,
    /// Serialises changes to the file and its stub. False once RocksDB has deleted the file.
    exists: Mutex<bool>,
    chunks: Box<[AtomicU8]>,
    local_bytes: AtomicUsize,
    /// The first chunk of the index and the filter, which are evicted last.
    pub tail: AtomicUsize,
    is_pinned: AtomicBool,
    pub is_damaged: AtomicBool,
}

pub(super) fn stub_path(table: &Path) -> PathBuf {
    table.with_added_extension("stub")
}

fn checksums_bytes(file_bytes: usize) -> usize {
    file_bytes.div_ceil(CHUNK_BYTES) * size_of::<u32>()
}

fn open(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).open(path)
}

pub(super) fn punch_hole(file: &File, offset: usize, length: usize) -> io::Result<()> {
    Ok(fallocate(
        file,
        FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
        offset as u64,
        length as u64,
    )?)
}

impl CachedTable {
    /// Creates the files of a completely evicted table. The caller must sync them.
    pub fn create_evicted(path: &Path, table: &ReportedTable) -> io::Result<()> {
        File::create_new(path)?.set_len(table.bytes as u64)?;
        File::create_new(stub_path(path))?
            .write_all_at(&encode(&table.object, &[])?, checksums_bytes(table.bytes) as u64)
    }

    pub fn load(path: &Path, objects: Arc<TableObjects>) -> io::Result<CachedTable> {
        let file = File::open(path)?;
        let (bytes, stub) = (file.metadata()?.len() as usize, stub_path(path));
        let parse = |content: Vec<u8>| {
            decode(&stub.to_string_lossy(), &content[checksums_bytes(bytes).min(content.len())..])
                .map(|it| it.0)
        };
        let (object, count) =
            (if_exists(fs::read(&stub))?.map(parse).transpose()?, bytes.div_ceil(CHUNK_BYTES));
        let table = CachedTable {
            path: path.to_owned(),
            bytes,
            objects,
            object: RwLock::new(object),
            exists: Mutex::new(true),
            chunks: (0..count).map(|_| AtomicU8::new(ABSENT)).collect(),
            local_bytes: AtomicUsize::new(0),
            tail: AtomicUsize::new(count.saturating_sub(1)),
            is_pinned: AtomicBool::new(false),
            is_damaged: AtomicBool::new(false),
        };
        if object.is_none() {
            (0..count).for_each(|chunk| table.set(chunk, IDLE));
        }
        let mut end = 0;
        while object.is_some()
            && let Ok(start) = seek(&file, SeekFrom::Data(end))
        {
            end = seek(&file, SeekFrom::Hole(start))?;
            chunks_of(start as usize..end as usize).for_each(|chunk| table.set(chunk, UNVERIFIED));
        }
        Ok(table)
    }

    pub fn open(&self) -> io::Result<File> {
        open(&self.path)
    }

    pub fn object(&self) -> Option<TableObject> {
        *self.object.read()
    }

    pub fn reported(&self) -> Option<ReportedTable> {
        Some(ReportedTable {
            file: self.path.file_name()?.to_str()?.to_owned(),
            bytes: self.bytes,
            object: self.object()?,
        })
    }

    pub fn local_bytes(&self) -> usize {
        self.local_bytes.load(SeqCst)
    }

    fn state(&self, chunk: usize) -> u8 {
        self.chunks[chunk].load(SeqCst)
    }

    fn set(&self, chunk: usize, state: u8) {
        let length = byte_range(self.bytes, chunk..chunk + 1).len();
        match (self.chunks[chunk].swap(state, SeqCst) != ABSENT, state != ABSENT) {
            (false, true) => _ = self.local_bytes.fetch_add(length, SeqCst),
            (true, false) => _ = self.local_bytes.fetch_sub(length, SeqCst),
            _ => {}
        }
    }

    /// `buffer` must end within the file.
    pub fn read(
        &self,
        file: &File,
        mut offset: usize,
        mut buffer: &mut [u8],
        kind: TableRead,
    ) -> io::Result<()> {
        while !buffer.is_empty() {
            let length =
                buffer.len().min((offset + 1).next_multiple_of(PART_CHUNKS * CHUNK_BYTES) - offset);
            let (piece, rest) = buffer.split_at_mut(length);
            self.read_in_part(file, offset, piece, kind)?;
            (offset, buffer) = (offset + length, rest);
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
        let (chunks, uses_cache) =
            (chunks_of(offset..offset + buffer.len()), kind != TableRead::Compaction);
        chunks
            .clone()
            .filter(|it| self.state(*it) == UNVERIFIED)
            .try_for_each(|it| self.verify(file, it))?;
        let guard = self.object.read();
        let Some(object) = guard.filter(|_| chunks.clone().any(|it| self.state(it) < IDLE)) else {
            if uses_cache {
                self.objects.hits.fetch_add(1, SeqCst);
                self.chunks[chunks].iter().for_each(|it| {
                    _ = it
                        .fetch_update(SeqCst, SeqCst, |state| (state >= IDLE).then_some(REFERENCED))
                });
            }
            return file.read_exact_at(buffer, offset as u64);
        };
        drop(guard);
        if kind == TableRead::LocalOnly {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let chunks = if uses_cache { self.with_readahead(chunks) } else { chunks };
        let data = match self.objects.download(object, self.bytes, chunks.clone()) {
            // The object may have been released during the download.
            Err(_) if self.object() != Some(object) => {
                return self.read_in_part(file, offset, buffer, kind);
            }
            downloaded => downloaded.inspect_err(|it| self.note_damage(it))?,
        };
        buffer.copy_from_slice(&data[offset - chunks.start * CHUNK_BYTES..][..buffer.len()]);
        if uses_cache {
            self.objects.misses.fetch_add(1, SeqCst);
            // A full disk must not fail the read.
            let _ = self.fill(file, chunks, &data);
        }
        Ok(())
    }

    fn note_damage(&self, error: &io::Error) {
        self.is_damaged.fetch_or(error.kind() == io::ErrorKind::InvalidData, SeqCst);
    }

    /// Context readahead: recently read chunks on one side of a miss indicate a scan, so twice as many
    /// are fetched on the other side. This needs no state per scan.
    fn with_readahead(&self, chunks: Range<usize>) -> Range<usize> {
        let (before, after) = ((0..chunks.start).rev(), chunks.end..self.tail.load(SeqCst));
        let run = |side: &mut dyn Iterator<Item = usize>, state| {
            side.take(READAHEAD_CHUNKS_MAX)
                .take_while(|it| self.state(*it).min(DOWNLOADED) == state)
                .count()
        };
        let window = |run: usize| 2 * run.saturating_sub(1);
        let forward =
            window(run(&mut before.clone(), DOWNLOADED)).min(run(&mut after.clone(), ABSENT));
        let backward =
            window(run(&mut after.clone(), DOWNLOADED)).min(run(&mut before.clone(), ABSENT));
        let part_start = chunks.start / PART_CHUNKS * PART_CHUNKS;
        (chunks.start - backward).max(part_start)
            ..(chunks.end + forward).min(part_start + PART_CHUNKS)
    }

    fn fill(&self, file: &File, chunks: Range<usize>, data: &[u8]) -> io::Result<()> {
        let (_changing, stub) = (self.exists.lock(), open(&stub_path(&self.path))?);
        for (chunk, data) in
            chunks.zip(data.chunks(CHUNK_BYTES)).filter(|it| self.state(it.0) < IDLE)
        {
            file.write_all_at(data, (chunk * CHUNK_BYTES) as u64)?;
            stub.write_all_at(
                &chunk_checksum(self.bytes, chunk, data),
                (chunk * size_of::<u32>()) as u64,
            )?;
            self.set(chunk, DOWNLOADED);
        }
        Ok(())
    }

    /// A chunk that does not match its checksum stays unverified until it is downloaded or evicted.
    fn verify(&self, file: &File, chunk: usize) -> io::Result<()> {
        let _changing = self.exists.lock();
        if self.state(chunk) == UNVERIFIED {
            let (mut data, mut stored) =
                (vec![0; byte_range(self.bytes, chunk..chunk + 1).len()], [0; 4]);
            file.read_exact_at(&mut data, (chunk * CHUNK_BYTES) as u64)?;
            File::open(stub_path(&self.path))?
                .read_exact_at(&mut stored, (chunk * size_of::<u32>()) as u64)?;
            if stored == chunk_checksum(self.bytes, chunk, &data) {
                self.set(chunk, IDLE);
            }
        }
        Ok(())
    }

    /// Moves the CLOCK hand over this file. Returns the number of bytes that it has freed.
    pub fn sweep(&self, includes_tail: bool) -> io::Result<usize> {
        let (exists, before) = (self.exists.lock(), self.local_bytes());
        if !*exists || before == 0 || self.object().is_none() || self.is_pinned.load(SeqCst) {
            return Ok(0);
        }
        let (file, mut evicted) = (self.open()?, Vec::new());
        for chunk in 0..if includes_tail { self.chunks.len() } else { self.tail.load(SeqCst) } {
            match self.state(chunk) {
                ABSENT => {}
                state @ DOWNLOADED.. => self.set(chunk, state - 1),
                _ => {
                    self.set(chunk, ABSENT);
                    evicted.push(chunk);
                }
            }
        }
        // Wait for the readers that have seen the previous states.
        drop(self.object.write());
        for run in evicted.chunk_by(|a, b| a + 1 == *b) {
            punch_hole(&file, run[0] * CHUNK_BYTES, run.len() * CHUNK_BYTES)?;
        }
        Ok(before - self.local_bytes())
    }

    /// Stores the table as `object`: by an upload, or by a copy within the bucket.
    pub fn store_as(&self, file: &File, object: TableObject) -> io::Result<()> {
        let stub = stub_path(&self.path);
        let checksums = match self.object() {
            None => self.objects.upload(file, self.bytes, object)?,
            Some(old) => {
                self.objects.verify(old, self.bytes).inspect_err(|it| self.note_damage(it))?;
                parts(self.bytes)
                    .try_for_each(|it| self.objects.bucket.copy(&old.part(it), &object.part(it)))?;
                let Some(content) = if_exists(fs::read(&stub))? else { return Ok(()) };
                content.into_iter().take(checksums_bytes(self.bytes)).collect()
            }
        };
        let exists = self.exists.lock();
        if *exists {
            write_file(&stub, &[checksums, encode(&object, &[])?].concat())?;
        }
        *self.object.write() = Some(object);
        Ok(())
    }

    /// Downloads the evicted chunks, and makes the file independent of its object.
    pub fn detach(&self) -> io::Result<()> {
        self.is_pinned.store(true, SeqCst);
        let detached = self.detach_pinned();
        self.is_pinned.store(false, SeqCst);
        if *self.exists.lock() { detached } else { Ok(()) }
    }

    fn detach_pinned(&self) -> io::Result<()> {
        let (file, mut buffer) = (self.open()?, vec![0; CHUNK_BYTES]);
        for chunk in 0..self.chunks.len() {
            let range = byte_range(self.bytes, chunk..chunk + 1);
            self.read(&file, range.start, &mut buffer[..range.len()], TableRead::Normal)?;
        }
        let _changing = self.exists.lock();
        if (0..self.chunks.len()).any(|it| self.state(it) < IDLE) {
            return Err(io::Error::other(format!(
                "cannot write all of {}; the disk may be full",
                self.path.display()
            )));
        }
        file.sync_all()?;
        if_exists(fs::remove_file(stub_path(&self.path)))?;
        *self.object.write() = None;
        self.is_damaged.store(false, SeqCst);
        sync_parent(&self.path)
    }

    pub fn mark_deleted(&self) {
        *self.exists.lock() = false;
    }
}

fn chunks_of(bytes: Range<usize>) -> Range<usize> {
    bytes.start / CHUNK_BYTES..bytes.end.div_ceil(CHUNK_BYTES)
}
