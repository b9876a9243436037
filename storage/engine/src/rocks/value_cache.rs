//! A cache of the values that are being updated: looked up, and written soon after.
//!
//! RocksDB keeps each version of a key in a list of all that was written lately, and passes some thirty other versions
//! on its way to one, each of them far from the last. Who has updated a value mostly does so again, and finds it here
//! in three steps. Values that are only read, or only written, do not come here.
//!
//! Nobody reads an old value:
//! - Only writes put values in, one write at a time. Each replaces or removes those of its keys before it takes effect,
//!   so that a value in here is the newest of its key, or about to be.
//! - A value tells the sequence number with which its write begins. Who reads as of an earlier one asks RocksDB.
//! - A deleted range makes all values void that were written up to then.

#[cfg(test)]
mod tests;

use super::memory_shares::{Borrower, MemoryShares};
use crate::{Batch, BatchOperation, Space};
use hashbrown::DefaultHashBuilder;
use parking_lot::Mutex;
use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};
use std::hash::BuildHasher;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

/// Of the memory for reads: what values may take.
const MEMORY_PART: usize = 16;
/// Copying a longer one takes more than finding it in RocksDB.
const VALUE_BYTES_MAX: usize = 8 << 10;
/// What the cache and the allocator take for a value besides its bytes.
const VALUE_OVERHEAD_BYTES: usize = 128;
/// The cache sizes its memory of what it has let go by this.
const VALUE_BYTES_USUAL: usize = 1 << 10;
/// A lookup is remembered for about so many others: from a statement to its commit.
const LOOKUPS_REMEMBERED: usize = 4096;
/// The memory that values take is summed up whenever so many bytes of them have been written.
const BYTES_BETWEEN_SUMS: usize = 256 << 10;

/// By the hash of space and key. Of two keys with one hash the later has the place.
type ValuesByHash = Cache<u64, CachedValue, ByBytes, DefaultHashBuilder>;

pub(super) struct ValueCache {
    /// By the numbers of the spaces: `None` for one whose values are not cached, else the sequence number with which the
    /// last write began that deleted a range of it.
    void_until: Vec<Option<AtomicU64>>,
    values: ValuesByHash,
    hasher: DefaultHashBuilder,
    /// Halves of the hashes of the keys that were found last, each in the place that the other half names.
    looked_up: Vec<AtomicU32>,
    memory: Arc<MemoryShares>,
    /// Held during a write. The bytes that were put in since the last sum.
    writing: Mutex<usize>,
}

#[derive(Clone)]
pub(super) struct CachedValue {
    space: Space,
    since: u64,
    key_bytes: usize,
    key_and_value: Arc<[u8]>,
}

impl CachedValue {
    pub(super) fn value(&self) -> &[u8] {
        self.key_and_value.get(self.key_bytes..).unwrap_or_default()
    }

    fn is_of(&self, space: Space, key: &[u8]) -> bool {
        self.space == space && self.key_and_value.get(..self.key_bytes) == Some(key)
    }
}

#[derive(Clone)]
struct ByBytes;

impl Weighter<u64, CachedValue> for ByBytes {
    fn weight(&self, _: &u64, cached: &CachedValue) -> u64 {
        (cached.key_and_value.len() + VALUE_OVERHEAD_BYTES) as u64
    }
}

impl ValueCache {
    /// For a store with as many spaces as `is_cached` tells of.
    pub(super) fn new(is_cached: impl Iterator<Item = bool>, memory: Arc<MemoryShares>) -> Self {
        let bytes = memory.total() / MEMORY_PART;
        let values = ValuesByHash::with(
            bytes / VALUE_BYTES_USUAL,
            bytes as u64,
            ByBytes,
            DefaultHashBuilder::default(),
            DefaultLifecycle::default(),
        );
        ValueCache {
            void_until: is_cached.map(|is_cached| is_cached.then(AtomicU64::default)).collect(),
            values,
            hasher: DefaultHashBuilder::default(),
            looked_up: (0..LOOKUPS_REMEMBERED).map(|_| AtomicU32::default()).collect(),
            memory,
            writing: Mutex::default(),
        }
    }

    /// The bytes that all values take.
    pub(super) fn bytes(&self) -> usize {
        self.values.weight() as usize
    }

    /// The value of a key as of a sequence number that has taken effect, if it is here.
    pub(super) fn get(&self, space: Space, key: &[u8], as_of: u64) -> Option<CachedValue> {
        let void_until = self.void_until(space)?;
        let cached = self.values.get(&self.hash(space, key))?;
        let is_current = cached.since > void_until.load(Ordering::Acquire);
        (is_current && cached.since <= as_of && cached.is_of(space, key)).then_some(cached)
    }

    /// Somebody has found a value of this key, here or elsewhere.
    pub(super) fn note_found(&self, space: Space, key: &[u8]) {
        if self.void_until(space).is_some()
            && let Some((place, mark)) = self.mark_of(self.hash(space, key))
        {
            place.store(mark, Ordering::Relaxed);
        }
    }

    /// Has a batch written by `write`, which gets the sequence numbers behind the one that `latest` gives.
    pub(super) fn write<E>(
        &self,
        batch: &Batch,
        latest: impl FnOnce() -> u64,
        write: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        if self.void_until.iter().all(Option::is_none) {
            return write();
        }
        let mut unsummed = self.writing.lock();
        let since = latest() + 1;
        for (space, operation) in batch.iter() {
            *unsummed += self.change(space, operation, since);
        }
        // The numbers of a write that fails may go to the next one.
        let written = write().inspect_err(|_| self.values.clear());
        if *unsummed >= BYTES_BETWEEN_SUMS {
            *unsummed = 0;
            self.memory.lend(Borrower::Values, self.bytes());
        }
        written
    }

    /// Gives how many bytes it has put in.
    fn change(&self, space: Space, operation: BatchOperation<'_>, since: u64) -> usize {
        let Some(void_until) = self.void_until(space) else { return 0 };
        match operation {
            BatchOperation::Put { key, value } => {
                let (hash, bytes) = (self.hash(space, key), key.len() + value.len());
                if bytes <= VALUE_BYTES_MAX && self.was_found(hash) {
                    let (key_bytes, key_and_value) = (key.len(), [key, value].concat().into());
                    self.values
                        .insert(hash, CachedValue { space, since, key_bytes, key_and_value });
                    return bytes + VALUE_OVERHEAD_BYTES;
                }
                self.values.remove(&hash);
            }
            BatchOperation::Delete { key } => drop(self.values.remove(&self.hash(space, key))),
            BatchOperation::DeleteRange { .. } => void_until.store(since, Ordering::Release),
        }
        0
    }

    fn was_found(&self, hash: u64) -> bool {
        self.mark_of(hash).is_some_and(|(place, mark)| place.load(Ordering::Relaxed) == mark)
    }

    fn mark_of(&self, hash: u64) -> Option<(&AtomicU32, u32)> {
        Some((self.looked_up.get(hash as usize % LOOKUPS_REMEMBERED)?, (hash >> 32) as u32))
    }

    fn void_until(&self, space: Space) -> Option<&AtomicU64> {
        self.void_until.get(usize::from(space.0))?.as_ref()
    }

    fn hash(&self, space: Space, key: &[u8]) -> u64 {
        self.hasher.hash_one((space, key))
    }
}
