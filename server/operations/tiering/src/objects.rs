//! Transfers table files. A file is stored in *parts*, which are sequences of checksummed *chunks*.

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

/// The unit of downloads and of the cache.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;
const STORED_CHUNK_BYTES: usize = CHUNK_BYTES + size_of::<u32>();

/// Separate parts bound the memory of an upload. Unlike a multipart upload, they leave nothing
/// behind that a listing does not show.
pub(crate) const PART_CHUNKS: usize = 128;

/// Includes the chunk's position and the file's size, to detect misplaced data.
pub(crate) fn chunk_checksum(file_bytes: usize, chunk: usize, data: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append((file_bytes ^ chunk << 16) as u32, data).to_le_bytes()
}

pub(crate) fn byte_range(file_bytes: usize, chunks: Range<usize>) -> Range<usize> {
    chunks.start * CHUNK_BYTES..file_bytes.min(chunks.end * CHUNK_BYTES)
}

pub(crate) fn parts(file_bytes: usize) -> Range<usize> {
    0..file_bytes.div_ceil(PART_CHUNKS * CHUNK_BYTES)
}

pub struct TableObjects {
    pub(crate) bucket: Arc<dyn Bucket>,
    /// The id that the bucket must have, once the data directory depends on it.
    pub(crate) id: OnceLock<u64>,
    /// Circuit breaker: while it is set, downloads fail at once with this message.
    pub(crate) outage: Mutex<Option<String>>,
    pub(crate) hits: AtomicU64,
    pub(crate) misses: AtomicU64,
}

impl TableObjects {
    pub fn new(bucket: Arc<dyn Bucket>) -> TableObjects {
        let (id, outage, hits, misses) = Default::default();
        TableObjects { bucket, id, outage, hits, misses }
    }

    /// Checks that the bucket is reachable and is the right one, and sets the circuit breaker.
    pub(crate) fn probe(&self) -> io::Result<()> {
        let checked = BucketIdentity::read(&*self.bucket).and_then(|found| match self.id.get() {
            Some(id) if found.map(|it| it.id) != Some(*id) => Err(io::Error::other(
                "the bucket is empty or belongs to another replica set, so it does not have this server's data",
            )),
            _ => Ok(()),
        });
        *self.outage.lock() = checked.as_ref().err().map(ToString::to_string);
        checked
    }

    /// The failure may concern one request only, so a probe decides about the circuit breaker.
    fn unavailable(&self, why: String) -> io::Error {
        if self.outage.lock().is_none() {
            let _ = self.probe();
        }
        io::Error::new(io::ErrorKind::HostUnreachable, why)
    }

    /// Returns the checksums of the chunks.
    pub(crate) fn upload(
        &self,
        file: &File,
        bytes: usize,
        object: TableObject,
    ) -> io::Result<Vec<u8>> {
        let mut checksums = Vec::new();
        for part in parts(bytes) {
            let chunks = chunks_of_part(bytes, part);
            let mut content = vec![0; stored_bytes(bytes, &chunks)];
            for (chunk, stored) in chunks.zip(content.chunks_mut(STORED_CHUNK_BYTES)) {
                let (checksum, data) = stored.split_at_mut(size_of::<u32>());
                file.read_exact_at(data, (chunk * CHUNK_BYTES) as u64)?;
                checksum.copy_from_slice(&chunk_checksum(bytes, chunk, data));
                checksums.extend_from_slice(checksum);
            }
            self.bucket.put(&object.part(part), content.into())?;
        }
        Ok(checksums)
    }

    pub(crate) fn verify(&self, object: TableObject, bytes: usize) -> io::Result<()> {
        parts(bytes).try_for_each(|part| {
            self.download(object, bytes, chunks_of_part(bytes, part)).map(drop)
        })
    }

    /// Downloads chunks of one part. Fails with `InvalidData` if the part is missing or corrupt.
    pub(crate) fn download(
        &self,
        object: TableObject,
        bytes: usize,
        chunks: Range<usize>,
    ) -> io::Result<Vec<u8>> {
        if let Some(why) = self.outage.lock().clone() {
            return Err(io::Error::new(io::ErrorKind::HostUnreachable, why));
        }
        let name = object.part(chunks.start / PART_CHUNKS);
        let (start, length) =
            (chunks.start % PART_CHUNKS * STORED_CHUNK_BYTES, stored_bytes(bytes, &chunks));
        // A repair is expensive, so rule out a faulty transfer and a wrong bucket first.
        for _ in 0..2 {
            let found = self.bucket.get_range(&name, start as u64..(start + length) as u64);
            if let Some(stored) =
                found.map_err(|it| self.unavailable(it.0))?.filter(|it| it.len() == length)
            {
                let verified =
                    stored.chunks(STORED_CHUNK_BYTES).zip(chunks.clone()).map(|(stored, chunk)| {
                        let (checksum, data) = stored.split_first_chunk()?;
                        (*checksum == chunk_checksum(bytes, chunk, data)).then_some(data)
                    });
                if let Some(data) = verified.collect::<Option<Vec<_>>>() {
                    return Ok(data.concat());
                }
            }
            self.probe().map_err(|it| self.unavailable(it.to_string()))?;
        }
        Err(corrupt(format!("the object {name} is missing or corrupt")))
    }
}

fn chunks_of_part(file_bytes: usize, part: usize) -> Range<usize> {
    part * PART_CHUNKS..file_bytes.div_ceil(CHUNK_BYTES).min((part + 1) * PART_CHUNKS)
}

fn stored_bytes(file_bytes: usize, chunks: &Range<usize>) -> usize {
    byte_range(file_bytes, chunks.clone()).len() + chunks.len() * size_of::<u32>()
}
