//! Random access to a base backup. Chunks are downloaded on demand into an LRU cache.

use crate::manifest::StoredChunk;
use crate::parallel::for_each_ordered;
use crate::{BackupError, BackupResult, Repository};
use parking_lot::Mutex;
use quire_documents::BaseChunk;
use quire_engine::{
    BatchOperation, Direction, DiskScheduler, EngineError, EngineResult, EntryVisitor, Space,
};
use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};
use std::sync::{Arc, OnceLock};

/// The memory of a decoded pair, apart from its key and value.
const PAIR_BYTES: usize = 24;

/// A base backup is sorted by key space, then by key.
pub(super) type QualifiedKey = (Space, Vec<u8>);

struct ChunkSlot {
    object: String,
    /// Set by the first download, unless the list of chunks records it.
    first_key: OnceLock<QualifiedKey>,
    /// Makes concurrent readers share one download.
    download_lock: Mutex<()>,
}

pub(super) struct BaseReader {
    repository: Arc<Repository>,
    scheduler: Arc<dyn DiskScheduler>,
    slots: Vec<ChunkSlot>,
    /// Chunks with their numbers, most recently used first.
    cache: Mutex<VecDeque<(usize, Arc<BaseChunk>)>>,
    cache_bytes: usize,
}

impl BaseReader {
    pub(super) fn new(
        repository: Arc<Repository>,
        chunks: Vec<StoredChunk>,
        scheduler: Arc<dyn DiskScheduler>,
        cache_bytes: usize,
    ) -> BaseReader {
        let slot = |StoredChunk { object, first_key, .. }| ChunkSlot {
            object,
            first_key: first_key.map(|(space, key)| (Space(space), key).into()).unwrap_or_default(),
            download_lock: Mutex::default(),
        };
        let slots = chunks.into_iter().map(slot).collect();
        BaseReader { repository, scheduler, slots, cache: Mutex::default(), cache_bytes }
    }

    pub(super) fn scan(
        &self,
        range: Range<&QualifiedKey>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<ControlFlow<()>> {
        if range.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        let first = partition_point(self.slots.len(), |at| Ok(self.first_key(at)? <= range.start))?;
        let end = partition_point(self.slots.len(), |at| Ok(self.first_key(at)? < range.end))?;
        let mut readahead = None;
        for number in ordered(first.saturating_sub(1)..end, direction) {
            if self.first_key(number)?.0 != range.start.0 {
                continue;
            }
            let chunk = self.chunk(number, readahead)?;
            let seek = |(space, key): &QualifiedKey| {
                partition_point(chunk.batch().len(), |at| Ok(pair(&chunk, at)?.0 < (*space, key)))
            };
            for at in ordered(seek(range.start)?..seek(range.end)?, direction) {
                let ((_, key), value) = pair(&chunk, at)?;
                if visit(key, value).is_break() {
                    return Ok(ControlFlow::Break(()));
                }
                // A scan that continues beyond the end of a chunk is probably a long one.
                readahead = Some(direction);
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn first_key(&self, number: usize) -> EngineResult<&QualifiedKey> {
        let known = &self.slots[number].first_key;
        if let Some(key) = known.get() {
            return Ok(key);
        }
        let chunk = self.chunk(number, None)?;
        let ((space, key), _) = pair(&chunk, 0)?;
        Ok(known.get_or_init(|| (space, key.to_vec())))
    }

    fn chunk(&self, number: usize, readahead: Option<Direction>) -> EngineResult<Arc<BaseChunk>> {
        if let Some(chunk) = self.cached(number) {
            return Ok(chunk);
        }
        let threads = self.repository.threads;
        let numbers = match readahead {
            None => number..number + 1,
            Some(Direction::Forward) => number..self.slots.len().min(number + threads),
            Some(Direction::Backward) => (number + 1).saturating_sub(threads)..number + 1,
        };
        let mut wanted = Err(BackupError::Interrupted);
        self.scheduler.wait(&mut || {
            let download = |at| Ok((at, self.download(at)));
            let run = for_each_ordered(threads, numbers.clone(), download, |(at, result)| {
                // A failed readahead must not fail this read.
                if at == number {
                    wanted = result;
                }
                Ok(())
            });
            run.unwrap_or_else(|error| wanted = Err(error));
        });
        wanted.map_err(|error| match error {
            BackupError::Bucket(error) => EngineError::Unavailable(error.to_string()),
            BackupError::Damaged { .. } => {
                EngineError::Io(format!("{error}; the base backup is damaged or has expired"))
            }
            _ => EngineError::Io(error.to_string()),
        })
    }

    fn cached(&self, number: usize) -> Option<Arc<BaseChunk>> {
        let mut cache = self.cache.lock();
        let at = cache.iter().position(|(cached, _)| *cached == number)?;
        let (_, chunk) = cache.remove(at)?;
        cache.push_front((number, chunk.clone()));
        Some(chunk)
    }

    fn download(&self, number: usize) -> BackupResult<Arc<BaseChunk>> {
        let ChunkSlot { object, download_lock, .. } = &self.slots[number];
        let _lock = download_lock.lock();
        if let Some(chunk) = self.cached(number) {
            return Ok(chunk);
        }
        let chunk = BaseChunk::decode(&self.repository.read(object)?);
        let chunk = Arc::new(chunk.map_err(|why| BackupError::corrupt(object, why))?);
        let (mut cache, mut bytes) = (self.cache.lock(), 0);
        cache.push_front((number, chunk.clone()));
        cache.retain(|(cached, chunk)| {
            bytes += chunk.batch().bytes() + chunk.batch().len() * PAIR_BYTES;
            bytes <= self.cache_bytes || *cached == number
        });
        Ok(chunk)
    }
}

type Pair<'a> = ((Space, &'a [u8]), &'a [u8]);

fn pair(chunk: &BaseChunk, at: usize) -> EngineResult<Pair<'_>> {
    match chunk.batch().get(at) {
        Some((space, BatchOperation::Put { key, value })) => Ok(((space, key), value)),
        _ => Err(EngineError::Corruption(format!("a base backup chunk has no entry {at}"))),
    }
}

fn ordered(mut range: Range<usize>, direction: Direction) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || match direction {
        Direction::Forward => range.next(),
        Direction::Backward => range.next_back(),
    })
}

/// Like [`slice::partition_point`], for `0..len` and a predicate that can fail.
fn partition_point(
    len: usize,
    is_before: impl Fn(usize) -> EngineResult<bool>,
) -> EngineResult<usize> {
    let (mut low, mut high) = (0, len);
    while low < high {
        let middle = low.midpoint(high);
        (low, high) = if is_before(middle)? { (middle + 1, high) } else { (low, middle) };
    }
    Ok(low)
}
