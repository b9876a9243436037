//! Uploads and downloads table files.
//!
//! A file is split into *parts* of 8 MiB, and each part is one object in the bucket. A part is a
//! sequence of *chunks* of 64 KiB, each preceded by its checksum, so that any range of chunks can
//! be downloaded and verified on its own.
//!
//! A circuit breaker makes downloads fail immediately during an outage. After a failed request, a
//! health check ([`TableObjects::probe`]) opens the breaker if the whole bucket is unavailable. A
//! background task repeats the check until it succeeds, which closes the breaker.

use crate::identity::BucketIdentity;
use crate::liveness::TableObject;
use crate::records::corrupt;
use parking_lot::Mutex;
use quire_object_store::Bucket;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use tokio::sync::{Semaphore, SemaphorePermit};

/// The size of a chunk, the unit in which table files are downloaded, cached and evicted.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;
pub(crate) const CHECKSUM_BYTES: usize = size_of::<u32>();
const STORED_CHUNK_BYTES: usize = CHECKSUM_BYTES + CHUNK_BYTES;

/// The number of chunks per uploaded object. Splitting a file into several objects bounds the
/// memory of an upload. S3's multipart upload is avoided because a crash would leave parts that
/// object listings do not show.
pub(crate) const PART_CHUNKS: usize = 128;
pub(crate) const PART_BYTES: usize = PART_CHUNKS * CHUNK_BYTES;

const DOWNLOAD_ATTEMPTS: usize = 2;

/// The memory that one chunk can take during its download, which copies it between several buffers.
const DOWNLOADING_CHUNK_BYTES: usize = 4 * CHUNK_BYTES;

/// Transfers table files to and from the bucket, and tracks whether the bucket is available.
pub struct TableObjects {
    pub(crate) bucket: Arc<dyn Bucket>,
    /// The bucket id that is recorded in the data directory. Unset until the bucket is first used.
    pub(crate) expected_id: OnceLock<u64>,
    /// The circuit breaker: while this is `Some`, downloads fail immediately with this message.
    outage: Mutex<Option<String>>,
    /// One permit for each chunk that downloads may add to the requested ones.
    readahead_chunks: Semaphore,
    /// The number of reads that were served from the local disk, excluding compactions.
    pub(crate) hits: AtomicU64,
    /// The number of reads that needed a download, excluding compactions.
    pub(crate) misses: AtomicU64,
}

impl TableObjects {
    /// `readahead_bytes` limits the memory that all downloads together use for readahead.
    pub fn new(bucket: Arc<dyn Bucket>, readahead_bytes: usize) -> TableObjects {
        TableObjects {
            bucket,
            expected_id: OnceLock::new(),
            outage: Mutex::new(None),
            readahead_chunks: Semaphore::new(readahead_bytes / DOWNLOADING_CHUNK_BYTES),
            hits: AtomicU64::new(0),
            misses: AtomicU64::new(0),
        }
    }

    /// Reserves up to `chunks` of readahead without waiting, and leaves at least as many for other downloads.
    pub(crate) fn reserve_readahead(&self, chunks: usize) -> Option<SemaphorePermit<'_>> {
        let granted = chunks.min(self.readahead_chunks.available_permits() / 2);
        self.readahead_chunks.try_acquire_many(granted as u32).ok()
    }

    /// Returns false if the last health check of the bucket failed. Sends no request.
    pub(crate) fn is_available(&self) -> bool {
        self.outage.lock().is_none()
    }

    /// Checks that the bucket is reachable and has the expected id. A failure opens the circuit
    /// breaker, and a success closes it.
    pub(crate) fn probe(&self) -> io::Result<()> {
        let outcome = self.check_identity();
        *self.outage.lock() = outcome.as_ref().err().map(ToString::to_string);
        outcome
    }

    fn check_identity(&self) -> io::Result<()> {
        let found_id = BucketIdentity::read(&*self.bucket)?.map(|identity| identity.id);
        match self.expected_id.get() {
            Some(expected_id) if found_id != Some(*expected_id) => Err(io::Error::other(
                "the bucket is empty or belongs to another replica set, so it does not have this \
                 server's data",
            )),
            _ => Ok(()),
        }
    }

    /// Converts a failed request into the error for the reader. Also checks the bucket's health,
    /// which opens the circuit breaker unless the failure was an isolated one.
    fn handle_failure(&self, error: impl ToString) -> io::Error {
        if self.is_available() {
            let _ = self.probe();
        }
        outage_error(error.to_string())
    }

    /// Uploads a table file as `object`. Returns the concatenated checksums of its chunks.
    pub(crate) fn upload(
        &self,
        file: &File,
        file_bytes: usize,
        object: TableObject,
    ) -> io::Result<Vec<u8>> {
        let mut checksums = Vec::new();
        for part in parts(file_bytes) {
            let chunks = chunks_of_part(file_bytes, part);
            let mut content = vec![0; stored_bytes(file_bytes, &chunks)];

            for (chunk, stored) in chunks.zip(content.chunks_mut(STORED_CHUNK_BYTES)) {
                let (checksum, data) = stored.split_at_mut(CHECKSUM_BYTES);
                file.read_exact_at(data, (chunk * CHUNK_BYTES) as u64)?;
                checksum.copy_from_slice(&chunk_checksum(file_bytes, chunk, data));
                checksums.extend_from_slice(checksum);
            }

            self.bucket.put(&object.part(part), content.into())?;
        }
        Ok(checksums)
    }

    /// Downloads a whole table file to verify its checksums, and discards the data.
    pub(crate) fn verify(&self, object: TableObject, file_bytes: usize) -> io::Result<()> {
        for part in parts(file_bytes) {
            self.download(object, file_bytes, chunks_of_part(file_bytes, part))?;
        }
        Ok(())
    }

    /// Downloads and verifies a range of chunks, which must lie within one part of the file.
    ///
    /// Fails with `InvalidData` if the part is missing or corrupt, and with `HostUnreachable` if
    /// the bucket is unavailable.
    pub(crate) fn download(
        &self,
        object: TableObject,
        file_bytes: usize,
        chunks: Range<usize>,
    ) -> io::Result<Vec<u8>> {
        let part = chunks.start / PART_CHUNKS;
        debug_assert!(chunks.end <= chunks_of_part(file_bytes, part).end);

        if let Some(message) = self.outage.lock().clone() {
            return Err(outage_error(message));
        }

        let name = object.part(part);
        let start = (chunks.start % PART_CHUNKS * STORED_CHUNK_BYTES) as u64;
        let end = start + stored_bytes(file_bytes, &chunks) as u64;

        // Reporting corruption can trigger an expensive resynchronisation. So first retry, to rule
        // out a faulty transfer, and check the bucket's id, to rule out a wrong bucket.
        for _ in 0..DOWNLOAD_ATTEMPTS {
            let reply = self.bucket.get_range(&name, start..end);
            let stored = reply.map_err(|error| self.handle_failure(error))?;
            if let Some(data) =
                stored.and_then(|stored| decode_chunks(&stored, file_bytes, &chunks))
            {
                return Ok(data);
            }
            self.probe().map_err(|error| self.handle_failure(error))?;
        }
        Err(corrupt(format!("the object {name} is missing or corrupt")))
    }
}

fn outage_error(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::HostUnreachable, message)
}

/// Returns whether an error means that the bucket could not be reached.
pub(crate) fn is_outage(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::HostUnreachable
}

/// Verifies downloaded chunks, and returns their data without the checksums. Returns `None` if the
/// download is truncated or a checksum does not match.
fn decode_chunks(stored: &[u8], file_bytes: usize, chunks: &Range<usize>) -> Option<Vec<u8>> {
    if stored.len() != stored_bytes(file_bytes, chunks) {
        return None;
    }

    let mut decoded = Vec::with_capacity(byte_range(file_bytes, chunks.clone()).len());
    for (chunk, stored_chunk) in chunks.clone().zip(stored.chunks(STORED_CHUNK_BYTES)) {
        let (checksum, data) = stored_chunk.split_first_chunk()?;
        if *checksum != chunk_checksum(file_bytes, chunk, data) {
            return None;
        }
        decoded.extend_from_slice(data);
    }
    Some(decoded)
}

/// Computes a chunk's CRC-32C. It is seeded with the chunk's number and the file's size, so that it
/// also detects intact data from the wrong position, or from a file of another size.
pub(crate) fn chunk_checksum(file_bytes: usize, chunk: usize, data: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let seed = (file_bytes ^ (chunk << 16)) as u32;
    crc32c::crc32c_append(seed, data).to_le_bytes()
}

/// Returns the file offsets that a range of chunks covers. A file's last chunk can be short.
pub(crate) fn byte_range(file_bytes: usize, chunks: Range<usize>) -> Range<usize> {
    chunks.start * CHUNK_BYTES..file_bytes.min(chunks.end * CHUNK_BYTES)
}

/// Returns the numbers of the parts in which a file of this size is uploaded.
pub(crate) fn parts(file_bytes: usize) -> Range<usize> {
    0..file_bytes.div_ceil(PART_BYTES)
}

fn chunks_of_part(file_bytes: usize, part: usize) -> Range<usize> {
    let first = part * PART_CHUNKS;
    first..file_bytes.div_ceil(CHUNK_BYTES).min(first + PART_CHUNKS)
}

/// Returns the size of a range of chunks in the bucket, including their checksums.
fn stored_bytes(file_bytes: usize, chunks: &Range<usize>) -> usize {
    byte_range(file_bytes, chunks.clone()).len() + chunks.len() * CHECKSUM_BYTES
}
