//! Reads from the live RocksDB store and from its snapshots.
//!
//! Both use the same functions with different read options; snapshot reads may also be served from
//! the scan cache. Values are passed to the caller without copying.
//!
//! Every read first tries the block cache alone. `disk` decides how to wait after a miss.

use super::disk::DiskMonitor;
use super::errors::{is_cache_miss, to_engine_error};
use super::multi_range_scan::SingleRangeScanner;
use super::scan_cache::{PageLookup, PageLookupResult};
use super::{RocksEngine, Store};
use crate::cold_reads::{CacheMiss, Prefetcher, ValueBound, cache_only, check_may_wait};
use crate::read_restriction::assert_readable;
use crate::{Direction, EngineResult, EntryVisitor, KeyRange, Read, ScanProgressVisitor, Space};
use quire_allocator::ExternalMemory;
use rocksdb::{ColumnFamily, DB, DBPinnableSlice, ReadOptions, SnapshotWithThreadMode};
use std::sync::{Arc, OnceLock};
use std::{slice, vec};

/// Keys per `MultiGet` call: enough for RocksDB to read blocks in parallel, few enough that the
/// pinned blocks are a small part of the cache.
const MULTI_GET_BATCH_SIZE: usize = 128;

pub(super) type RocksSnapshot<'a> = SnapshotWithThreadMode<'a, DB>;

/// The options for point lookups in one state of the store.
pub(super) struct LookupOptions {
    cache_only: ReadOptions,
    with_disk: ReadOptions,
}

impl LookupOptions {
    pub(super) fn new(disk: &DiskMonitor, options: impl Fn() -> ReadOptions) -> LookupOptions {
        LookupOptions { cache_only: disk.cache_only(options()), with_disk: options() }
    }
}

struct SnapshotHandle<'a> {
    snapshot: RocksSnapshot<'a>,
    /// Created on first use, because many snapshots are only scanned.
    reads: OnceLock<LookupOptions>,
}

self_cell::self_cell!(
    /// A snapshot that keeps its store open.
    pub(super) struct Snapshot {
        owner: Arc<Store>,
        #[covariant]
        dependent: SnapshotHandle,
    }
);

impl Snapshot {
    pub(super) fn take(store: Arc<Store>) -> Snapshot {
        Snapshot::new(store, |store| SnapshotHandle {
            snapshot: store.db.snapshot(),
            reads: OnceLock::new(),
        })
    }

    /// Returns new RocksDB read options. Each scan needs its own, because they hold its key bounds.
    fn scan_options(&self) -> ReadOptions {
        let mut reads = ReadOptions::default();
        reads.set_snapshot(&self.borrow_dependent().snapshot);
        reads
    }

    fn lookup_options(&self) -> &LookupOptions {
        self.borrow_dependent()
            .reads
            .get_or_init(|| LookupOptions::new(&self.borrow_owner().disk, || self.scan_options()))
    }

    /// Looks up keys in the scan cache and queries RocksDB only for the misses.
    fn get_many_with_pages(
        &self,
        lookup: &PageLookup<'_>,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        let (store, reads) = (self.borrow_owner(), self.lookup_options());
        for (keys, first) in
            keys.chunks(MULTI_GET_BATCH_SIZE).zip((0..).step_by(MULTI_GET_BATCH_SIZE))
        {
            let pages = lookup.pages_of(keys);
            let answers = pages.answers(keys);
            let unknown =
                keys.iter().zip(&answers).filter(|(_, it)| matches!(it, PageLookupResult::Unknown));
            let missed: Vec<&[u8]> = unknown.map(|(key, _)| *key).collect();
            let mut stored = BatchLookup::start(store, reads, space, &missed)?;
            for (answer, position) in answers.into_iter().zip(first..) {
                match answer {
                    PageLookupResult::Known(value) => visit(position, value),
                    PageLookupResult::Unknown => {
                        stored.visit_next(|value| visit(position, value))?;
                    }
                }
            }
            drop(stored);

            lookup.record_misses(&missed, &|range, direction, visit| {
                // Building a page is optional, so it does not wait for a slow disk.
                let snapshot = &self.borrow_dependent().snapshot;
                cache_only(|| store.scan(snapshot, space, range, direction, visit)).0
            });
        }
        Ok(())
    }
}

impl Store {
    pub(super) fn get_with(
        &self,
        reads: &LookupOptions,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        let Some(value) = self.look_up(reads, space, key)? else { return Ok(false) };
        let _pinned = ExternalMemory::borrowed(value.len());
        visit(&value);
        Ok(true)
    }

    fn get_many(
        &self,
        reads: &LookupOptions,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        self.family(space)?;
        for (keys, first) in
            keys.chunks(MULTI_GET_BATCH_SIZE).zip((0..).step_by(MULTI_GET_BATCH_SIZE))
        {
            let mut stored = BatchLookup::start(self, reads, space, keys)?;
            for position in first..first + keys.len() {
                stored.visit_next(|value| visit(position, value))?;
            }
        }
        Ok(())
    }

    fn look_up(
        &self,
        reads: &LookupOptions,
        space: Space,
        key: &[u8],
    ) -> EngineResult<Option<DBPinnableSlice<'_>>> {
        assert_readable(space);
        let family = self.family(space)?;
        let cached = self.db.get_pinned_cf_opt(family, key, &reads.cache_only);
        if !cached.as_ref().is_err_and(is_cache_miss) {
            return cached.map_err(to_engine_error);
        }
        let read =
            || self.disk.measure(|| self.db.get_pinned_cf_opt(family, key, &reads.with_disk));
        if !self.disk.is_slow() {
            return read().map_err(to_engine_error);
        }
        check_may_wait(&[CacheMiss::of_key(space, key)])?;
        self.disk.wait(ValueBound::current(), read).map_err(to_engine_error)
    }

    /// Returns the values of `keys`, in order. Several keys need the options of a snapshot. If some need a slow
    /// disk, only loads them into the cache and returns no values, because a waiting thread must not pin any.
    ///
    /// RocksDB's `MultiGet` reads data blocks from disk even with cache-only options, so it can
    /// neither detect nor avoid a wait. One key of each batch is looked up alone, as a sample.
    fn look_up_batch(
        &self,
        reads: &LookupOptions,
        space: Space,
        keys: &[&[u8]],
    ) -> EngineResult<Vec<Option<DBPinnableSlice<'_>>>> {
        let Some((last, others)) = keys.split_last() else { return Ok(Vec::new()) };
        if !self.disk.needs_prefetching() {
            let sample = self.look_up(reads, space, last)?;
            if !self.disk.needs_prefetching() {
                let found = self.multi_get(self.family(space)?, others, &reads.with_disk);
                let mut values = Vec::with_capacity(keys.len());
                for value in found {
                    values.push(value.map_err(to_engine_error)?);
                }
                values.push(sample);
                return Ok(values);
            }
        }

        let (cached, misses): (Vec<_>, _) =
            cache_only(|| keys.iter().map(|key| self.look_up(reads, space, key)).collect());
        if misses.is_empty() {
            return cached.into_iter().collect();
        }

        drop(cached);
        check_may_wait(&misses)?;
        self.load(&misses);
        Ok(Vec::new())
    }

    /// Runs a `MultiGet` and returns the values in request order. Keys are sorted here because
    /// RocksDB's own sort follows several pointers per comparison.
    fn multi_get(
        &self,
        family: &ColumnFamily,
        keys: &[&[u8]],
        reads: &ReadOptions,
    ) -> Vec<Result<Option<DBPinnableSlice<'_>>, rocksdb::Error>> {
        if keys.is_empty() {
            return Vec::new();
        }
        if keys.is_sorted() {
            return self.db.batched_multi_get_cf_opt(family, keys.iter().copied(), true, reads);
        }
        let mut sorted: Vec<(&[u8], usize)> = keys.iter().copied().zip(0..).collect();
        // Use the stable sort: it is fast on already sorted runs, which index range scans produce.
        sorted.sort();
        let in_order = sorted.iter().map(|(key, _)| *key);
        let found = self.db.batched_multi_get_cf_opt(family, in_order, true, reads);
        let mut values: Vec<_> = keys.iter().map(|_| Ok(None)).collect();
        for ((_, position), value) in sorted.iter().zip(found) {
            if let Some(slot) = values.get_mut(*position) {
                *slot = value;
            }
        }
        values
    }
}

/// The lookup of a batch of keys, whose values are visited in order.
struct BatchLookup<'a> {
    store: &'a Store,
    reads: &'a LookupOptions,
    space: Space,
    keys: slice::Iter<'a, &'a [u8]>,
    /// Empty if each key is looked up when it is visited.
    values: vec::IntoIter<Option<DBPinnableSlice<'a>>>,
    _pinned: Option<ExternalMemory>,
}

impl<'a> BatchLookup<'a> {
    fn start(
        store: &'a Store,
        reads: &'a LookupOptions,
        space: Space,
        keys: &'a [&'a [u8]],
    ) -> EngineResult<BatchLookup<'a>> {
        let values = store.look_up_batch(reads, space, keys)?;
        let bytes = values.iter().flatten().map(|value| value.len()).sum();
        let _pinned = ExternalMemory::borrowed(bytes);
        Ok(BatchLookup {
            store,
            reads,
            space,
            keys: keys.iter(),
            values: values.into_iter(),
            _pinned,
        })
    }

    fn visit_next(&mut self, mut visit: impl FnMut(Option<&[u8]>)) -> EngineResult<()> {
        let Some(key) = self.keys.next() else { return Ok(()) };
        if let Some(value) = self.values.next() {
            visit(value.as_deref());
        } else if !self
            .store
            .get_with(self.reads, self.space, key, &mut |value| visit(Some(value)))?
        {
            visit(None);
        }
        Ok(())
    }
}

pub(super) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl Read for RocksEngine {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        self.store.get_with(&self.store.live_reads, space, key, visit)
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        // Use a snapshot, so that all parts of the lookup see the same state.
        if keys.len() > 1 {
            return Snapshot::take(Arc::clone(&self.store)).get_many(space, keys, visit);
        }
        self.store.get_many(&self.store.live_reads, space, keys, visit)
    }

    fn scan_ranges(
        &self,
        space: Space,
        ranges: &[KeyRange<'_>],
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
        on_progress: &mut ScanProgressVisitor<'_>,
    ) -> EngineResult<()> {
        match ranges {
            [range] => self.scan(space, *range, direction, visit),
            _ => {
                let snapshot = Snapshot::take(Arc::clone(&self.store));
                snapshot.scan_ranges(space, ranges, direction, visit, on_progress)
            }
        }
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        self.store.scan(&self.store.db.snapshot(), space, range, direction, visit)
    }

    fn prefetcher(&self) -> Option<&dyn Prefetcher> {
        self.store.prefetcher()
    }
}

impl Read for Snapshot {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        self.borrow_owner().get_with(self.lookup_options(), space, key, visit)
    }

    fn prefetcher(&self) -> Option<&dyn Prefetcher> {
        self.borrow_owner().prefetcher()
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        let store = self.borrow_owner();
        let now = self.borrow_dependent().snapshot.sequence_number();
        match keys.first().and_then(|key| store.pages.lookup(space, key, now)) {
            Some(lookup) => self.get_many_with_pages(&lookup, space, keys, visit),
            None => store.get_many(self.lookup_options(), space, keys, visit),
        }
    }

    fn scan_ranges(
        &self,
        space: Space,
        ranges: &[KeyRange<'_>],
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
        _: &mut ScanProgressVisitor<'_>,
    ) -> EngineResult<()> {
        let scan_single: &SingleRangeScanner<'_> =
            &|range, visit| self.scan(space, range, direction, visit);
        if let [range] = ranges {
            return scan_single(*range, visit);
        }

        let store = self.borrow_owner();
        store.scan_within_limit(ranges, direction, visit, |rest, visit| {
            store.scan_ranges(|| self.scan_options(), (space, rest, direction), visit, scan_single)
        })
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        let (store, snapshot) = (self.borrow_owner(), &self.borrow_dependent().snapshot);
        match store.pages.walk(space, range, snapshot.sequence_number()) {
            Some(walk) => walk.run(direction, visit, &|range, visit| {
                store.scan(snapshot, space, range, direction, visit)
            }),
            None => store.scan(snapshot, space, range, direction, visit),
        }
    }
}
