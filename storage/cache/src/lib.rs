//! A thread-safe cache with a byte budget and least-recently-used (LRU) eviction.

#[cfg(test)]
mod tests;

use lru::LruCache;
use parking_lot::Mutex;
use std::borrow::Borrow;
use std::hash::Hash;

/// Caches values that are expensive to load and cheap to clone, usually `Arc`s.
///
/// The entries fit into the budget, with one exception: the entry inserted last is kept even if it
/// alone exceeds the budget, so that consecutive reads of a large value load it only once.
pub struct BudgetedCache<K, V> {
    budget_bytes: usize,
    contents: Mutex<Contents<K, V>>,
}

struct Contents<K, V> {
    entries: LruCache<K, Entry<V>>,
    /// The total size of `entries`.
    bytes: usize,
}

struct Entry<V> {
    value: V,
    bytes: usize,
}

impl<K: Hash + Eq, V: Clone> BudgetedCache<K, V> {
    pub fn new(budget_bytes: usize) -> Self {
        let contents = Contents { entries: LruCache::unbounded(), bytes: 0 };
        BudgetedCache { budget_bytes, contents: Mutex::new(contents) }
    }

    pub fn budget_bytes(&self) -> usize {
        self.budget_bytes
    }

    /// Returns the total size of the entries.
    pub fn bytes(&self) -> usize {
        self.contents.lock().bytes
    }

    pub fn clear(&self) {
        *self.contents.lock() = Contents { entries: LruCache::unbounded(), bytes: 0 };
    }

    /// Returns the value of `key`, and marks it as the most recently used.
    pub fn get<Q>(&self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ?Sized,
    {
        self.contents.lock().entries.get(key).map(|entry| entry.value.clone())
    }

    /// Inserts or replaces an entry that uses `bytes` of memory, and evicts others to make room.
    pub fn insert(&self, key: K, value: V, bytes: usize) {
        let mut contents = self.contents.lock();
        if let Some(replaced) = contents.entries.pop(&key) {
            contents.bytes -= replaced.bytes;
        }

        while contents.bytes.saturating_add(bytes) > self.budget_bytes {
            let Some((_, evicted)) = contents.entries.pop_lru() else { break };
            contents.bytes -= evicted.bytes;
        }

        // The list and the map would disagree if the map failed to grow.
        quire_allocator::infallible(|| contents.entries.put(key, Entry { value, bytes }));
        contents.bytes += bytes;
        debug_assert!(contents.bytes <= self.budget_bytes || contents.entries.len() == 1);
    }
}
