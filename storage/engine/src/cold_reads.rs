//! Cold reads: reads that miss the engine's caches and wait for a slow disk.
//!
//! The engine runs such a read inside its [`DiskScheduler`], so that it delays no other client.
//! Two further tools work through any stack of readers:
//!
//! - [`cache_only`] makes cold reads fail instead of waiting, for callers that hold a lock.
//! - [`prefetch`] runs reads in that mode and loads all their misses in parallel.
//!
//! While the disk is fast, a cache miss is an ordinary read and neither has any effect. See
//! `docs/src/design/0011-disk-waits.md`.

use crate::{Direction, EngineError, EngineResult, KeyRange, Read, Space};
use std::cell::{Cell, RefCell};
use std::ops::Bound;

/// Limit on the rounds of one prefetch. A read reveals one miss per round, and a read through
/// copy-on-write layers can miss once per layer.
const PREFETCH_ROUNDS: usize = 3;

/// The process's hooks around reads from disk.
pub trait DiskScheduler: Send + Sync {
    /// Calls `read` exactly once, on this thread, or unwinds to abort the operation. `read` is expected to
    /// block on the disk, and to load up to `bound` at a time.
    fn wait(&self, bound: ValueBound, read: &mut dyn FnMut());

    /// Called after each cache miss, before the disk is read. Tests use it to slow the disk down.
    fn before_read(&self) {}

    /// Reserves one more thread for a parallel load that has `_threads` already, until the result is
    /// dropped. Returns `None` if the caller has used up its share.
    fn reserve_helper(&self, _bound: ValueBound, _threads: usize) -> Option<Box<dyn Send>> {
        Some(Box::new(()))
    }
}

/// Loads data into an engine's cache.
pub trait Prefetcher {
    /// Reads the data in parallel and waits for it. May unwind to abort the operation.
    ///
    /// Returns the first failure. The caller may ignore it, and leave it for the real read to report.
    fn load(&self, misses: &[CacheMiss]) -> Option<EngineError>;
}

/// A read that the cache could not answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CacheMiss {
    Key {
        space: Space,
        key: Vec<u8>,
        value_bound: ValueBound,
    },
    Range {
        space: Space,
        value_bound: ValueBound,
        bounds: (Bound<Vec<u8>>, Bound<Vec<u8>>),
        direction: Direction,
        /// True if the scan has already returned entries, so it is likely to read further blocks.
        is_sequential: bool,
    },
}

impl CacheMiss {
    /// Returns the key of a point lookup.
    pub fn key(&self) -> Option<&[u8]> {
        match self {
            CacheMiss::Key { key, .. } => Some(key),
            CacheMiss::Range { .. } => None,
        }
    }

    pub fn value_bound(&self) -> ValueBound {
        let (CacheMiss::Key { value_bound, .. } | CacheMiss::Range { value_bound, .. }) = self;
        *value_bound
    }

    pub fn of_key(space: Space, key: &[u8]) -> CacheMiss {
        CacheMiss::Key { space, key: key.to_vec(), value_bound: ValueBound::current() }
    }

    pub fn of_range(
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        is_sequential: bool,
    ) -> CacheMiss {
        let bounds = (range.lower.map(<[u8]>::to_vec), range.upper.map(<[u8]>::to_vec));
        CacheMiss::Range {
            space,
            value_bound: ValueBound::current(),
            bounds,
            direction,
            is_sequential,
        }
    }
}

/// The size of the largest value that a read may load, or zero if that is negligible. The scheduler
/// limits the total of the cold reads in progress, and cannot know a value's size before it has read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ValueBound(pub usize);

impl ValueBound {
    pub(crate) fn current() -> ValueBound {
        VALUE_BOUND.get()
    }

    /// Applies the bound to this thread's reads, until the result is dropped.
    #[must_use]
    pub fn enter(self) -> impl Sized {
        struct Restore(ValueBound);

        impl Drop for Restore {
            fn drop(&mut self) {
                VALUE_BOUND.set(self.0);
            }
        }

        Restore(VALUE_BOUND.replace(self))
    }
}

thread_local! {
    static VALUE_BOUND: Cell<ValueBound> = const { Cell::new(ValueBound(0)) };

    /// The misses of the innermost [`cache_only`] call on this thread.
    static MISSES: RefCell<Option<Vec<CacheMiss>>> = const { RefCell::new(None) };
}

/// Restores the enclosing [`cache_only`] scope when dropped.
struct OuterScope(Option<Vec<CacheMiss>>);

impl Drop for OuterScope {
    fn drop(&mut self) {
        MISSES.set(self.0.take());
    }
}

/// Runs `reads` so that each read that would wait for a slow disk fails instead. Returns the result
/// and the reads that failed for this reason.
pub fn cache_only<T>(reads: impl FnOnce() -> T) -> (T, Vec<CacheMiss>) {
    let _outer = OuterScope(MISSES.replace(Some(Vec::new())));
    let result = reads();
    (result, MISSES.take().unwrap_or_default())
}

pub(crate) fn is_cache_only() -> bool {
    MISSES.with_borrow(Option::is_some)
}

/// Called by an engine before it waits for `misses`. Inside [`cache_only`], records them and fails
/// if there are any.
pub fn check_may_wait(misses: &[CacheMiss]) -> EngineResult<()> {
    MISSES.with_borrow_mut(|scope| match scope {
        Some(recorded) if !misses.is_empty() => {
            recorded.extend_from_slice(misses);
            Err(EngineError::NotCached)
        }
        _ => Ok(()),
    })
}

/// Loads the data that `reads` needs in parallel, if the disk under `reader` is slow. `reads` may
/// run several times or not at all, and must continue after a failed read.
pub fn prefetch(reader: &dyn Read, reads: impl Fn()) {
    prefetch_with(reader, reads, |prefetcher, misses| {
        prefetcher.load(&misses);
    });
}

/// Like [`prefetch`], but does not queue behind other reads of large values. It is for applying the log,
/// on which all writers depend. Each caller can load 16 MiB beyond the scheduler's limit.
pub fn prefetch_with_priority(reader: &dyn Read, reads: impl Fn()) {
    const BATCH_BYTES_MAX: usize = 16 << 20;

    prefetch_with(reader, reads, |prefetcher, misses| {
        let mut batch = Vec::new();
        let mut batch_bytes = 0;
        for mut miss in misses {
            let (CacheMiss::Key { value_bound, .. } | CacheMiss::Range { value_bound, .. }) =
                &mut miss;
            let ValueBound(bytes) = std::mem::replace(value_bound, ValueBound(0));
            if batch_bytes + bytes > BATCH_BYTES_MAX {
                prefetcher.load(&batch);
                batch.clear();
                batch_bytes = 0;
            }
            batch.push(miss);
            batch_bytes += bytes;
        }
        prefetcher.load(&batch);
    });
}

fn prefetch_with(
    reader: &dyn Read,
    reads: impl Fn(),
    load: impl Fn(&dyn Prefetcher, Vec<CacheMiss>),
) {
    let Some(prefetcher) = reader.prefetcher() else { return };
    if is_cache_only() {
        return;
    }
    for _ in 0..PREFETCH_ROUNDS {
        let ((), misses) = cache_only(&reads);
        if misses.is_empty() {
            return;
        }
        load(prefetcher, misses);
    }
}

/// Implements [`Read::get_many`] with one lookup per key, after prefetching all of them.
pub fn get_each(
    reader: &dyn Read,
    space: Space,
    keys: &[&[u8]],
    visit: &mut dyn FnMut(usize, Option<&[u8]>),
) -> EngineResult<()> {
    prefetch(reader, || keys.iter().for_each(|key| drop(reader.get_with(space, key, &mut |_| ()))));
    for (position, key) in keys.iter().enumerate() {
        if !reader.get_with(space, key, &mut |value| visit(position, Some(value)))? {
            visit(position, None);
        }
    }
    Ok(())
}
