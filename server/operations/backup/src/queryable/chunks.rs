//! Random access to a base backup in the bucket.
//!
//! The chunks of a base backup form one sorted table, and their first keys are its sparse index. A
//! read finds its chunks by binary search, and downloads them into an LRU cache. The disk scheduler limits
//! the memory of the downloads, and a reader is charged for its current chunk, which the cache may evict.

use crate::manifest::{QualifiedKey, StoredChunk};
use crate::parallel::for_each_ordered;
use crate::{BackupError, BackupResult, Repository};
use parking_lot::Mutex;
use quire_cache::BudgetedCache;
use quire_documents::BaseChunk;
use quire_engine::{
    BatchOperation, Direction, DiskScheduler, EngineError, EngineResult, EntryVisitor, Space,
    ValueBound,
};
use quire_memory::{ExternalMemory, unattributed};
use std::ops::{ControlFlow, Range};
use std::sync::{Arc, OnceLock};

/// The memory overhead of each key-value pair in a decoded chunk.
const ENTRY_OVERHEAD_BYTES: usize = 24;

/// Reads key ranges from a base backup, downloading only the chunks that it needs.
pub(super) struct BaseReader {
    repository: Arc<Repository>,
    scheduler: Arc<dyn DiskScheduler>,
    /// The chunks in key order. A chunk's number is its index in this list.
    handles: Vec<ChunkHandle>,
    /// Decoded chunks by number.
    cache: BudgetedCache<usize, Arc<BaseChunk>>,
}

/// The metadata of one chunk, which stays in memory whether or not the chunk is cached.
struct ChunkHandle {
    object: String,
    /// The memory of a download, during which the content exists twice.
    download_bound: ValueBound,
    /// The chunk's first key. If the backup does not record it, it is read from the chunk on
    /// demand.
    first_key: OnceLock<QualifiedKey>,
    /// A lock that makes concurrent readers of this chunk wait for a single download.
    download_lock: Mutex<()>,
}

impl ChunkHandle {
    fn new(stored: StoredChunk) -> ChunkHandle {
        let first_key = stored.first_key.map_or_else(OnceLock::new, OnceLock::from);
        let download_bound = ValueBound(stored.bytes.saturating_mul(2));
        ChunkHandle {
            object: stored.object,
            download_bound,
            first_key,
            download_lock: Mutex::new(()),
        }
    }
}

impl BaseReader {
    pub fn new(
        repository: Arc<Repository>,
        chunks: Vec<StoredChunk>,
        scheduler: Arc<dyn DiskScheduler>,
        cache_bytes: usize,
    ) -> BaseReader {
        let handles = chunks.into_iter().map(ChunkHandle::new).collect();
        BaseReader { repository, scheduler, handles, cache: BudgetedCache::new(cache_bytes) }
    }

    /// Visits the key-value pairs in `range`, which must not span key spaces. Returns `Break` if
    /// the visitor stopped the scan.
    pub fn scan(
        &self,
        range: Range<&QualifiedKey>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<ControlFlow<()>> {
        if range.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }

        let mut readahead = None;
        for number in in_direction(self.chunks_overlapping(&range)?, direction) {
            // A chunk never spans key spaces, so one that starts in another space can be skipped.
            if self.first_key(number)?.space != range.start.space {
                continue;
            }

            let chunk = self.chunk(number, readahead)?;
            let _pinned = ExternalMemory::borrowed(decoded_bytes(&chunk));
            let positions = seek(&chunk, range.start)?..seek(&chunk, range.end)?;
            for position in in_direction(positions, direction) {
                let entry = entry_at(&chunk, position)?;
                if visit(entry.key, entry.value).is_break() {
                    return Ok(ControlFlow::Break(()));
                }

                // Enable readahead for the following chunks, since a scan that crosses a chunk
                // boundary is probably a long one.
                readahead = Some(direction);
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Returns the numbers of the chunks that can contain keys in `range`.
    fn chunks_overlapping(&self, range: &Range<&QualifiedKey>) -> EngineResult<Range<usize>> {
        let count = self.handles.len();
        let after_start =
            partition_point(count, |number| Ok(self.first_key(number)? <= range.start))?;
        let end = partition_point(count, |number| Ok(self.first_key(number)? < range.end))?;
        Ok(after_start.saturating_sub(1)..end)
    }

    /// Returns a chunk's first key, downloading the chunk if the key is not known yet.
    fn first_key(&self, number: usize) -> EngineResult<&QualifiedKey> {
        let first_key = &self.handles[number].first_key;
        if let Some(key) = first_key.get() {
            return Ok(key);
        }

        let chunk = self.chunk(number, None)?;
        let entry = entry_at(&chunk, 0)?;
        Ok(first_key.get_or_init(|| QualifiedKey::new(entry.space, entry.key)))
    }

    /// Returns a chunk from the cache, or downloads it.
    fn chunk(&self, number: usize, readahead: Option<Direction>) -> EngineResult<Arc<BaseChunk>> {
        if let Some(chunk) = self.cache.get(&number) {
            return Ok(chunk);
        }

        // Download through the disk scheduler, so that the wait does not stall other async tasks.
        let mut outcome = Err(BackupError::Interrupted);
        let mut download = || outcome = self.download_with_readahead(number, readahead);
        self.scheduler.wait(self.handles[number].download_bound, &mut download);
        outcome.map_err(engine_error)
    }

    /// Downloads the chunk `wanted`, and in parallel prefetches the next few chunks in the
    /// direction of `readahead`, as far as the scheduler allows. Failures to prefetch are ignored.
    fn download_with_readahead(
        &self,
        wanted: usize,
        readahead: Option<Direction>,
    ) -> BackupResult<Arc<BaseChunk>> {
        let following = match readahead {
            None => in_direction(0..0, Direction::Forward),
            Some(Direction::Forward) => {
                in_direction(wanted + 1..self.handles.len(), Direction::Forward)
            }
            Some(Direction::Backward) => in_direction(0..wanted, Direction::Backward),
        };

        let mut numbers = vec![wanted];
        let mut reservations = Vec::new();
        for number in following.take(self.repository.threads - 1) {
            let bound = self.handles[number].download_bound;
            let Some(reservation) = self.scheduler.reserve_helper(bound, numbers.len()) else {
                break;
            };
            reservations.push(reservation);
            numbers.push(number);
        }

        let mut wanted_outcome = Err(BackupError::Interrupted);
        let download = |number| Ok((number, self.download(number)));
        for_each_ordered(numbers.len(), numbers.into_iter(), download, |(number, outcome)| {
            if number == wanted {
                wanted_outcome = outcome;
            }
            Ok(())
        })?;
        wanted_outcome
    }

    /// Downloads a chunk into the cache, unless a concurrent reader has just done so.
    fn download(&self, number: usize) -> BackupResult<Arc<BaseChunk>> {
        let handle = &self.handles[number];
        let _download_guard = handle.download_lock.lock();
        if let Some(chunk) = self.cache.get(&number) {
            return Ok(chunk);
        }

        // The cache has its own limit, and belongs to no tenant.
        let chunk = Arc::new(unattributed(|| self.repository.read_chunk(&handle.object))?);
        self.cache.insert(number, chunk.clone(), decoded_bytes(&chunk));
        Ok(chunk)
    }
}

fn decoded_bytes(chunk: &BaseChunk) -> usize {
    chunk.batch().bytes() + chunk.batch().len() * ENTRY_OVERHEAD_BYTES
}

fn engine_error(error: BackupError) -> EngineError {
    match error {
        BackupError::Bucket(error) => EngineError::Unavailable(error.to_string()),
        BackupError::Damaged { .. } => {
            EngineError::Io(format!("{error}; the base backup is damaged or has expired"))
        }
        _ => EngineError::Io(error.to_string()),
    }
}

/// One key-value pair of a decoded chunk.
struct ChunkEntry<'a> {
    space: Space,
    key: &'a [u8],
    value: &'a [u8],
}

fn entry_at(chunk: &BaseChunk, position: usize) -> EngineResult<ChunkEntry<'_>> {
    match chunk.batch().get(position) {
        Some((space, BatchOperation::Put { key, value })) => Ok(ChunkEntry { space, key, value }),
        _ => Err(EngineError::Corruption(format!("a base backup chunk has no entry {position}"))),
    }
}

/// Returns the position of the chunk's first entry whose key is not less than `target`.
fn seek(chunk: &BaseChunk, target: &QualifiedKey) -> EngineResult<usize> {
    partition_point(chunk.batch().len(), |position| {
        let entry = entry_at(chunk, position)?;
        Ok((entry.space, entry.key) < (target.space, target.key.as_slice()))
    })
}

/// Iterates over `range` in ascending or descending order.
fn in_direction(mut range: Range<usize>, direction: Direction) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || match direction {
        Direction::Forward => range.next(),
        Direction::Backward => range.next_back(),
    })
}

/// Binary search with a fallible predicate: returns the first index in `0..len` for which
/// `is_before` is false, or `len` if there is none.
fn partition_point(
    len: usize,
    is_before: impl Fn(usize) -> EngineResult<bool>,
) -> EngineResult<usize> {
    let mut candidates = 0..len;
    while !candidates.is_empty() {
        let middle = candidates.start.midpoint(candidates.end);
        if is_before(middle)? {
            candidates.start = middle + 1;
        } else {
            candidates.end = middle;
        }
    }
    Ok(candidates.start)
}
