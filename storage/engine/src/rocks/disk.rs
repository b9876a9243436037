//! Reads after a block cache miss: measures the disk's latency, and loads misses in parallel.
//!
//! A miss that the operating system's page cache serves costs less than a thread handoff, so misses
//! are treated as waits only while recent ones were slow. With table files in object storage there
//! is no need to guess: the local disk counts as part of the cache, and every miss is a wait.

use super::deleted_ranges::ignoring_range_tombstones;
use super::errors::{is_cache_miss, skipped_too_many, to_engine_error};
use super::tombstone_scan::{SKIPPED_MAX, STEP_ENTRIES, interval_to, upper_key};
use super::tuning::INDEX_PARTITION_BYTES;
use super::{RocksOptions, Store};
use crate::cold_reads::{CacheMiss, DiskScheduler, Prefetcher, ValueBound};
use crate::{Direction, EngineError, KeyRange, Space, TableFiles};
use parking_lot::Mutex;
use quire_allocator::MemoryAccount;
use quire_file_hook::with_opening_downloads;
use rocksdb::{ReadOptions, ReadTier};
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

/// The disk is slow if the average miss takes this long: several times a thread handoff.
const SLOW_MICROS: u64 = 200;

/// Longer reads count as this long, so that the average recovers quickly from an outlier.
const SAMPLE_MICROS_MAX: u64 = 4_000;

/// The weight of a new sample in the moving average is one over this number.
const AVERAGE_OVER: u64 = 8;

/// Prefetching costs extra lookups, so it stops this long after the last miss.
const PREFETCH_FOR: Duration = Duration::from_secs(5);

/// How much a sequential scan loads per wait.
const READAHEAD_BYTES: usize = 256 << 10;

/// The number of reads in the first round of a parallel load.
const FIRST_ROUND_READS: usize = 16;

/// A prefetch lets its operation yield or be aborted after it has searched the cache, or read the disk, for this
/// long. Among very long keys, even a cached lookup takes milliseconds.
const SEARCH_STEP: Duration = Duration::from_millis(5);
const LOAD_STEP: Duration = Duration::from_millis(300);

/// A load of large values keeps its share of the readers' memory for a whole step, while other tenants wait.
pub(super) const LARGE_LOAD_STEP: Duration = Duration::from_millis(20);

/// The limit on the threads of one parallel load. The [`DiskScheduler`] limits those of all loads.
const LOAD_THREADS_MAX: usize = 64;

/// The usual number of levels with data, apart from level 0.
const LOWER_LEVELS: usize = 4;

/// RocksDB compacts level 0 when it has more files than this.
const LEVEL_0_FILES_AT_REST: u64 = 3;

/// With shorter keys, a level 0 file has one small index partition, which all readers share.
const LONG_KEY_BYTES: usize = 256;

/// Tracks the latency of cache misses. Without a scheduler, the disk never counts as slow.
pub(super) struct DiskMonitor {
    scheduler: Option<Arc<dyn DiskScheduler>>,
    table_files: Option<Arc<dyn TableFiles>>,
    average_micros: AtomicU64,
    opened: Instant,
    /// When the last miss ended, in microseconds since `opened`.
    last_miss_micros: AtomicU64,
    waiting: AtomicUsize,
    /// Whether many level 0 files can have large indexes. RocksDB may read the tables to report their index
    /// sizes, and does so under its main lock.
    may_have_long_keys: AtomicBool,
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

impl DiskMonitor {
    pub(super) fn new(options: &RocksOptions) -> DiskMonitor {
        DiskMonitor {
            scheduler: options.disk_scheduler.clone(),
            table_files: options.table_files.clone(),
            average_micros: AtomicU64::new(0),
            opened: Instant::now(),
            last_miss_micros: AtomicU64::new(0),
            waiting: AtomicUsize::new(0),
            may_have_long_keys: AtomicBool::new(false),
        }
    }

    pub(super) fn note_written_key(&self, key: &[u8]) {
        if key.len() >= LONG_KEY_BYTES {
            self.may_have_long_keys.store(true, Relaxed);
        }
    }

    /// Makes a read fail instead of waiting.
    pub(super) fn cache_only(&self, mut reads: ReadOptions) -> ReadOptions {
        match self.table_files {
            Some(_) => reads.set_io_timeout(1),
            None => reads.set_read_tier(ReadTier::BlockCache),
        }
        reads
    }

    pub(super) fn is_slow(&self) -> bool {
        self.table_files.is_some() || self.average_micros.load(Relaxed) >= SLOW_MICROS
    }

    /// Returns whether the disk is slow and reads currently miss the cache.
    pub(super) fn needs_prefetching(&self) -> bool {
        if let Some(files) = &self.table_files {
            return files.has_remote_data();
        }
        let idle =
            || micros(self.opened.elapsed()).saturating_sub(self.last_miss_micros.load(Relaxed));
        self.is_slow() && (self.waiting.load(Relaxed) > 0 || idle() < micros(PREFETCH_FOR))
    }

    /// Runs one read that has missed the cache, and records its duration. The read may be repeated.
    pub(super) fn measure<T>(&self, read: impl FnMut() -> T) -> T {
        let Some(scheduler) = &self.scheduler else { return with_opening_downloads(read) };

        let started = Instant::now();
        scheduler.before_read();
        let result = with_opening_downloads(read);
        let ended = Instant::now();
        let sample = micros(ended - started).min(SAMPLE_MICROS_MAX);
        // Concurrent updates may lose a sample, which does no harm.
        let average = self.average_micros.load(Relaxed);
        self.average_micros.store((average * (AVERAGE_OVER - 1) + sample) / AVERAGE_OVER, Relaxed);
        self.last_miss_micros.store(micros(ended - self.opened), Relaxed);
        result
    }

    /// Runs reads that are expected to block, inside the scheduler.
    pub(super) fn wait<T>(&self, bound: ValueBound, mut read: impl FnMut() -> T) -> T {
        let mut result = None;
        if let Some(scheduler) = &self.scheduler {
            scheduler.wait(bound, &mut || {
                self.waiting.fetch_add(1, Relaxed);
                result = Some(read());
                self.waiting.fetch_sub(1, Relaxed);
            });
        }
        result.unwrap_or_else(read)
    }

    /// Calls `read` for the items, on this thread and as many helper threads as are available. Stops after
    /// one step, and returns the items that remain.
    ///
    /// Starting a thread takes a fraction of a slow read, so the threads are not pooled.
    fn in_parallel<'i, T: Sync>(
        &self,
        bound: ValueBound,
        items: &'i [T],
        read: impl Fn(&T) + Sync,
    ) -> &'i [T] {
        let started = Instant::now();
        let step = if bound == ValueBound(0) { LOAD_STEP } else { LARGE_LOAD_STEP };
        let next = AtomicUsize::new(0);
        let work = || {
            while let Some(item) = items.get(next.fetch_add(1, Relaxed)) {
                read(item);
                if started.elapsed() >= step {
                    break;
                }
            }
        };

        thread::scope(|scope| {
            for threads in 1..items.len().min(LOAD_THREADS_MAX) {
                if next.load(Relaxed) >= items.len() {
                    break;
                }
                let Some(reservation) = self.reserve_helper(bound, threads) else { break };
                let help = move || {
                    work();
                    drop(reservation);
                };

                let helper = thread::Builder::new().name("disk-read".to_owned());
                if helper.spawn_scoped(scope, help).is_err() {
                    break;
                }
            }
            work();
        });

        items.get(next.into_inner()..).unwrap_or_default()
    }

    fn reserve_helper(&self, bound: ValueBound, threads: usize) -> Option<Box<dyn Send>> {
        match &self.scheduler {
            Some(scheduler) => scheduler.reserve_helper(bound, threads),
            None => Some(Box::new(())),
        }
    }
}

impl Store {
    /// Assumes long keys if the store was opened with a backlog in level 0, whose keys it has not seen.
    pub(super) fn note_existing_files(&self) {
        let has_backlog = |family| self.level_0_files(family) > LEVEL_0_FILES_AT_REST;
        if self.all_families().into_iter().any(has_backlog) {
            self.disk.may_have_long_keys.store(true, Relaxed);
        }
    }

    /// Returns the miss of a scan. Its iterator can load an index partition for each sorted run, which counts like a
    /// large value. Applying the log runs under no account, and must not queue behind the scans of clients.
    pub(super) fn range_miss(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        is_sequential: bool,
    ) -> CacheMiss {
        let sorted_runs = match (MemoryAccount::current(), self.family(space)) {
            (None, _) => 0,
            (_, Ok(family)) if self.disk.may_have_long_keys.load(Relaxed) => {
                self.level_0_files(family) as usize + LOWER_LEVELS
            }
            _ => LOWER_LEVELS,
        };

        let ValueBound(value_bytes) = ValueBound::current();
        let _bound = ValueBound(value_bytes.max(sorted_runs * INDEX_PARTITION_BYTES)).enter();
        CacheMiss::of_range(space, range, direction, is_sequential)
    }

    /// Loads the misses into the block cache, and returns the first failure.
    fn load_in_parallel(&self, mut misses: &[&CacheMiss]) -> Option<EngineError> {
        let failure = OnceLock::new();
        let at_tombstones = Mutex::new(Vec::new());
        let load = |miss: &&CacheMiss| match self.load_one(|| skipping(SKIPPED_MAX), miss) {
            Some(error) if skipped_too_many(&error) => at_tombstones.lock().push((*miss).clone()),
            Some(error) => {
                failure.get_or_init(|| error);
            }
            None => {}
        };

        while let Some(bound) = misses.iter().map(|miss| miss.value_bound()).max() {
            misses = self.disk.wait(bound, || self.disk.in_parallel(bound, misses, load));
            if !misses.is_empty() {
                (self.options.on_long_read)();
            }
        }

        let load_rest =
            || at_tombstones.into_inner().iter().find_map(|miss| self.load_tombstones(miss));
        failure.into_inner().or_else(load_rest).map(to_engine_error)
    }

    /// Loads one step of the run of tombstones at the start of a range, and returns the failure, if any.
    fn load_tombstones(&self, miss: &CacheMiss) -> Option<rocksdb::Error> {
        let CacheMiss::Range { space, value_bound, bounds, direction, .. } = miss else {
            return None;
        };
        let range = as_range(bounds);
        let mut keys = interval_to(range, upper_key(range)?);

        (self.options.on_long_read)();
        self.skip_one_cold_step(
            ignoring_range_tombstones,
            *value_bound,
            (*space, *direction),
            &mut keys,
        );
        if keys.is_empty() {
            return None;
        }

        // If the step has ended at a failed read, this one reports it.
        let rest = CacheMiss::of_range(*space, keys.as_range(), *direction, false);
        let failure =
            self.disk.wait(*value_bound, || self.load_one(|| skipping(SKIPPED_MAX), &rest));
        failure.filter(|error| !skipped_too_many(error))
    }

    /// Removes the misses that the cache can answer by now.
    fn remove_cached(&self, misses: &mut Vec<&CacheMiss>) {
        let mut step_started = Instant::now();
        misses.retain(|miss| {
            if step_started.elapsed() >= SEARCH_STEP {
                (self.options.on_long_read)();
                step_started = Instant::now();
            }
            !self.is_cached(miss)
        });
    }

    fn is_cached(&self, miss: &CacheMiss) -> bool {
        !self
            .touch(self.disk.cache_only(skipping(STEP_ENTRIES)), miss, 0)
            .is_err_and(|error| is_cache_miss(&error))
    }

    /// Loads one miss into the block cache, and returns the failure, if any.
    pub(super) fn load_one(
        &self,
        options: impl Fn() -> ReadOptions,
        miss: &CacheMiss,
    ) -> Option<rocksdb::Error> {
        let load = || {
            let mut reads = options();
            let bytes = match miss {
                // RocksDB has no readahead for backward scans.
                CacheMiss::Range { is_sequential: true, direction: Direction::Forward, .. } => {
                    reads.set_readahead_size(READAHEAD_BYTES);
                    READAHEAD_BYTES
                }
                CacheMiss::Range { .. } | CacheMiss::Key { .. } => 0,
            };
            self.touch(reads, miss, bytes)
        };

        self.disk.measure(load).err()
    }

    /// Reads a key, or the first entry of a range and about `bytes` more, and discards the data.
    fn touch(
        &self,
        reads: ReadOptions,
        miss: &CacheMiss,
        mut bytes: usize,
    ) -> Result<(), rocksdb::Error> {
        let (CacheMiss::Key { space, .. } | CacheMiss::Range { space, .. }) = miss;
        let Ok(family) = self.family(*space) else { return Ok(()) };
        match miss {
            CacheMiss::Key { key, .. } => self.db.get_pinned_cf_opt(family, key, &reads).map(drop),
            CacheMiss::Range { bounds, direction, .. } => {
                let Ok(mut entries) = self.iterator(reads, (*space, *direction), as_range(bounds))
                else {
                    return Ok(());
                };

                // The invisible entries in between can be much larger than the counted ones.
                let started = Instant::now();
                while let Some((key, value)) = entries.item()
                    && started.elapsed() < LOAD_STEP
                    && let Some(left) = bytes.checked_sub(key.len() + value.len() + 1)
                {
                    bytes = left;
                    entries.next();
                }
                entries.status()
            }
        }
    }

    pub(super) fn prefetcher(&self) -> Option<&dyn Prefetcher> {
        self.disk.needs_prefetching().then_some(self)
    }
}

/// Returns options with which an iterator gives up after this many consecutive invisible entries.
fn skipping(entries: u64) -> ReadOptions {
    let mut reads = ignoring_range_tombstones();
    reads.set_max_skippable_internal_keys(entries);
    reads
}

fn as_range((lower, upper): &(Bound<Vec<u8>>, Bound<Vec<u8>>)) -> KeyRange<'_> {
    KeyRange { lower: lower.as_ref().map(Vec::as_slice), upper: upper.as_ref().map(Vec::as_slice) }
}

impl Prefetcher for Store {
    /// Neighbouring keys often share a block, and RocksDB does not merge concurrent reads of one
    /// block. A first round therefore loads an evenly spaced sample, and a second one the misses
    /// that remain.
    fn load(&self, misses: &[CacheMiss]) -> Option<EngineError> {
        let mut cold: Vec<&CacheMiss> = misses.iter().collect();
        self.remove_cached(&mut cold);

        if cold.len() > FIRST_ROUND_READS {
            cold.sort_by_key(|miss| miss.key());
            let stride = cold.len().div_ceil(FIRST_ROUND_READS);
            let sample: Vec<&CacheMiss> = cold.iter().copied().step_by(stride).collect();
            self.load_in_parallel(&sample);
            self.remove_cached(&mut cold);
        }
        self.load_in_parallel(&cold)
    }
}

#[cfg(test)]
mod tests;
