//! Compares the resident memory of the process and its children with the limit.

use crate::child_memory::ChildProcesses;
use std::fmt;
use std::hint::black_box;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The percentages of the limit at which each reaction begins.
const RESTORE_CACHES_PERCENT: usize = 70;
const SHRINK_CACHES_PERCENT: usize = 75;
const SHORTAGE_PERCENT: usize = 80;
const SPILL_PERCENT: usize = 85;
const CANCEL_PERCENT: usize = 90;

const SCARCE_BYTES: usize = 1 << 30;

/// The caches keep one part in this many, without which reads would almost stop.
const CACHE_PARTS: usize = 4;

/// Reads may pin the limit divided by this in the storage engine.
const READER_DIVISOR: usize = 8;

/// The operating system and the allocator.
pub trait MemoryProbe: fmt::Debug + Send + Sync {
    /// Returns the resident memory of this process, without its children. Must not allocate.
    fn resident_bytes(&self) -> usize;

    /// Makes the allocator return its free pages to the operating system.
    fn release_free_pages(&self);
}

/// How close the process is to its limit. Each level includes the reactions of the lower ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemoryPressure {
    None,
    ShrinkCaches,
    Spill,
    Cancel,
    OverLimit,
}

/// The limit of the process, and its last measurement.
#[derive(Debug)]
pub struct ProcessMemory {
    limit_bytes: usize,
    probe: Option<Box<dyn MemoryProbe>>,
    resident_bytes: AtomicUsize,
    pub children: Arc<ChildProcesses>,
    /// The buffers that [`ProcessMemory::try_allocate`] has yet to make resident.
    pending_bytes: AtomicUsize,
}

impl ProcessMemory {
    pub fn new(limit_bytes: usize, probe: Box<dyn MemoryProbe>) -> ProcessMemory {
        ProcessMemory { limit_bytes, probe: Some(probe), ..ProcessMemory::unlimited() }
    }

    pub(crate) fn unlimited() -> ProcessMemory {
        ProcessMemory {
            limit_bytes: usize::MAX,
            probe: None,
            resident_bytes: AtomicUsize::new(0),
            children: Arc::default(),
            pending_bytes: AtomicUsize::new(0),
        }
    }

    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    /// Returns the memory of the process and its children at the last measurement.
    pub fn used_bytes(&self) -> usize {
        self.resident_bytes.load(Ordering::Relaxed).saturating_add(self.children.bytes())
    }

    pub fn pressure(&self) -> MemoryPressure {
        self.pressure_without(0)
    }

    /// Returns the pressure that would remain if `bytes` were freed.
    pub(crate) fn pressure_without(&self, bytes: usize) -> MemoryPressure {
        match self.used_bytes().saturating_sub(bytes) {
            used if used <= self.part(SHRINK_CACHES_PERCENT) => MemoryPressure::None,
            used if used <= self.part(SPILL_PERCENT) => MemoryPressure::ShrinkCaches,
            used if used <= self.part(CANCEL_PERCENT) => MemoryPressure::Spill,
            used if used <= self.limit_bytes => MemoryPressure::Cancel,
            _ => MemoryPressure::OverLimit,
        }
    }

    /// Returns how much memory a large operation would lack, if the `operation_bytes` of all running ones were freed.
    pub(crate) fn shortage_bytes(&self, operation_bytes: usize) -> usize {
        let other_bytes = self.used_bytes().saturating_sub(operation_bytes);
        other_bytes.saturating_sub(self.part(SHORTAGE_PERCENT))
    }

    /// Measures the process. If `needs_reaction` holds, returns the allocator's free
    /// pages and measures again, so that the caller does not react to memory that is already free.
    pub fn measure(&self, needs_reaction: impl FnOnce(&ProcessMemory) -> bool) {
        let Some(probe) = &self.probe else { return };
        self.resident_bytes.store(probe.resident_bytes(), Ordering::Relaxed);

        if needs_reaction(self) {
            probe.release_free_pages();
            self.resident_bytes.store(probe.resident_bytes(), Ordering::Relaxed);
        }
    }

    /// Returns the next capacity of a cache that has `current` of its `configured` bytes. Called
    /// repeatedly, it shrinks the cache by the excess, and restores it by 1 % of the limit at a time.
    pub fn next_cache_capacity(&self, current: usize, configured: usize) -> usize {
        let used = self.used_bytes();
        if used <= self.part(RESTORE_CACHES_PERCENT) {
            return current.saturating_add(self.part(1)).min(configured);
        }

        let excess = used.saturating_sub(self.part(SHRINK_CACHES_PERCENT));
        let minimum = configured.min(self.limit_bytes / 2) / CACHE_PARTS;
        current.min(self.limit_bytes).saturating_sub(excess).max(minimum)
    }

    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.used_bytes().saturating_add(bytes) <= self.limit_bytes
    }

    /// Returns whether messages can take `bytes` more, if cancellations can free `preemptible_bytes`. Messages cannot be
    /// cancelled, so they must leave the last part of the limit to short requests, which reserve nothing.
    pub(crate) fn has_room_for_messages(&self, bytes: usize, preemptible_bytes: usize) -> bool {
        let remaining_bytes = self.used_bytes().saturating_sub(preemptible_bytes);
        self.has_room(bytes) && remaining_bytes.saturating_add(bytes) <= self.part(CANCEL_PERCENT)
    }

    /// Allocates the buffer of a message and makes it resident, so that all later decisions see it. Fails unless there is
    /// room for it, and for those that other threads are allocating in this way.
    pub(crate) fn try_allocate(&self, bytes: usize, preemptible_bytes: usize) -> Option<Vec<u8>> {
        let needed_bytes = self.pending_bytes.fetch_add(bytes, Ordering::SeqCst) + bytes;

        // Measure second, so that an allocation which has just ended is not missed by both counts.
        let has_room =
            |process: &Self| process.has_room_for_messages(needed_bytes, preemptible_bytes);
        self.measure(|process| !has_room(process));

        let buffer = has_room(self).then(|| {
            // The kernel would map zeroed pages only when they are written.
            let buffer = black_box(vec![u8::MAX; bytes]);
            self.measure(|_| false);
            buffer
        });
        self.pending_bytes.fetch_sub(bytes, Ordering::SeqCst);
        buffer
    }

    pub(crate) fn free_bytes(&self) -> usize {
        self.limit_bytes.saturating_sub(self.used_bytes())
    }

    /// Returns the memory that reads may pin in the storage engine, beyond its cache.
    pub fn reader_bytes_max(&self) -> usize {
        self.limit_bytes / READER_DIVISOR
    }

    /// Like [`ProcessMemory::reader_bytes_max`], but leaves room to copy each value that is read.
    pub fn reader_bytes_available(&self) -> usize {
        self.reader_bytes_max().min(self.free_bytes() / 2)
    }

    /// Returns whether a few operations could exhaust the remaining memory between two checks.
    pub fn is_scarce(&self) -> bool {
        self.free_bytes() < SCARCE_BYTES
    }

    /// Returns how much memory cancellations must free. The largest operation must have room to
    /// double, which it can do between two checks by copying its data.
    pub(crate) fn bytes_to_cancel(&self, largest_bytes: usize) -> usize {
        let bytes_max =
            self.part(CANCEL_PERCENT).min(self.limit_bytes.saturating_sub(largest_bytes));
        self.used_bytes().saturating_sub(bytes_max)
    }

    fn part(&self, percent: usize) -> usize {
        self.limit_bytes / 100 * percent
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::{MemoryPressure, MemoryProbe, ProcessMemory};
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[derive(Debug)]
    struct FakeProbe {
        live: usize,
        free: AtomicUsize,
    }

    impl MemoryProbe for FakeProbe {
        fn resident_bytes(&self) -> usize {
            self.live + self.free.load(Ordering::Relaxed)
        }

        fn release_free_pages(&self) {
            self.free.store(0, Ordering::Relaxed);
        }
    }

    pub(crate) fn measured(limit: usize, live: usize, free: usize) -> ProcessMemory {
        let process = ProcessMemory::new(limit, Box::new(FakeProbe { live, free: free.into() }));
        process.measure(|process| process.pressure() >= MemoryPressure::ShrinkCaches);
        process
    }

    #[test]
    fn free_pages_are_released_only_under_pressure() {
        assert_eq!(measured(1000, 100, 600).used_bytes(), 700);
        assert_eq!(measured(1000, 100, 900).used_bytes(), 100);
    }

    #[test]
    fn concurrent_buffers_share_the_free_memory() {
        // The process has not been measured yet, and its free pages must not count.
        let process = ProcessMemory::new(1000, Box::new(FakeProbe { live: 700, free: 250.into() }));
        let fits = |bytes, preemptible| process.try_allocate(bytes, preemptible).is_some();
        assert!(fits(200, 0) && !fits(201, 0));
        assert!(fits(300, 500) && !fits(301, 500));

        process.pending_bytes.fetch_add(150, Ordering::SeqCst);
        assert!(fits(50, 0) && !fits(51, 0));
    }

    #[test]
    fn readers_get_less_near_the_limit() {
        let available = |used| measured(800, used, 0).reader_bytes_available();
        assert_eq!([0, 600, 700, 900].map(available), [100, 100, 50, 0]);
    }

    #[test]
    fn cache_yields_to_other_memory_and_recovers() {
        let mut cache = 600;
        let mut settle = |other: usize| {
            for _ in 0..100 {
                cache = measured(1000, other + cache, 0).next_cache_capacity(cache, 600);
            }
            cache
        };

        assert_eq!(settle(100), 600);
        assert_eq!(settle(400), 350);
        assert_eq!(settle(900), 125);
        assert_eq!(settle(50), 600);
    }
}
