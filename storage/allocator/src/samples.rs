//! The table of sampled allocations and their owners.
//!
//! As in heap profilers, an allocation is sampled with a probability proportional to its size, and
//! a sample stands for `PERIOD_BYTES`, so the estimate is unbiased. The decision is a hash of the
//! address. Freeing memory repeats that decision, and so needs neither a header nor a lookup for
//! the allocations that were not sampled.

use crate::account::MemoryAccount;
use crate::slabs::SlabOccupancy;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

const PERIOD_BITS: u32 = 16;
const PERIOD_BYTES: usize = 1 << PERIOD_BITS;
const SHARDS: usize = 64;

/// [`crate::slabs::SlabAllocator::occupancy`] of the allocator that made an allocation.
type OccupancyQuery = unsafe fn(usize) -> SlabOccupancy;

struct Sample {
    owner: MemoryAccount,
    /// The memory that the sample stands for.
    bytes: usize,
    occupancy: OccupancyQuery,
    /// The fragmentation for which the owner is charged.
    pinned_bytes: usize,
}

impl Sample {
    fn set_pinned_bytes(&mut self, bytes: usize) {
        if bytes != self.pinned_bytes {
            self.owner.replace_pinned(self.pinned_bytes, bytes);
            self.pinned_bytes = bytes;
        }
    }
}

/// Sampled allocations by address.
type Samples = BTreeMap<usize, Sample>;

/// Aligned so that two locks never share a cache line.
#[repr(align(64))]
struct Shard(Mutex<Samples>);

static TABLE: [Shard; SHARDS] = [const { Shard(Mutex::new(Samples::new())) }; SHARDS];

thread_local! {
    /// Set while this thread holds a shard's lock. The table's own nodes are not sampled.
    static IN_TABLE: Cell<bool> = const { Cell::new(false) };
}

/// Fibonacci hashing, which spreads the equally spaced addresses of a size class evenly.
#[inline]
fn hash(address: usize) -> u64 {
    (address as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15)
}

#[inline]
pub(crate) fn is_sampled(address: usize, size: usize) -> bool {
    hash(address) >> (u64::BITS - PERIOD_BITS) < size as u64
}

/// Charges a sampled allocation to this thread's account, if it has one.
#[cold]
pub(crate) fn insert(address: usize, size: usize, occupancy: OccupancyQuery) {
    let Some(owner) = MemoryAccount::current() else { return };
    let bytes = size.max(PERIOD_BYTES);
    Shard::of(address).update(|samples| {
        owner.add(bytes);
        samples.insert(address, Sample { owner, bytes, occupancy, pinned_bytes: 0 })
    });
}

/// Returns whether the table itself is allocating on this thread.
pub(crate) fn is_in_table() -> bool {
    IN_TABLE.get()
}

/// Credits a sampled allocation to its owner. Call it before the allocation is freed.
#[cold]
pub(crate) fn remove(address: usize) {
    // The owner is dropped outside the lock, because its own allocation may be in the table.
    let removed = Shard::of(address).update(|samples| samples.remove(&address));
    if let Some(mut sample) = removed.flatten() {
        sample.set_pinned_bytes(0);
        sample.owner.subtract(sample.bytes);
    }
}

/// Stops charging any account for `buffer`, which must begin its allocation. Use it when a shared cache that has its
/// own limit takes over a buffer.
pub fn disown(buffer: &[u8]) {
    remove(buffer.as_ptr().addr());
}

impl Shard {
    fn of(address: usize) -> &'static Shard {
        &TABLE[(hash(address) >> 32) as usize % SHARDS]
    }

    /// Runs `change` under the lock, unless the table itself is allocating or freeing.
    fn update<T>(&self, change: impl FnOnce(&mut Samples) -> T) -> Option<T> {
        if IN_TABLE.get() {
            return None;
        }

        IN_TABLE.set(true);
        let result = change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner));
        IN_TABLE.set(false);
        Some(result)
    }
}

/// Charges accounts for the free memory that their allocations pin. The live allocations of a slab
/// share its free slots equally. The scan is cyclic, and each step visits a part of the samples.
#[derive(Debug, Default)]
pub struct FragmentationScan {
    step: usize,
}

impl FragmentationScan {
    /// The number of steps that visit every sample once.
    pub const STEPS: usize = 16;

    /// Updates the charges of the next part. Those of accounts outside `scope` are removed.
    pub fn advance(&mut self, scope: ScanScope) {
        for shard in TABLE.iter().skip(self.step).step_by(Self::STEPS) {
            shard.update(|samples| measure_fragmentation(samples, scope));
        }
        self.step = (self.step + 1) % Self::STEPS;
    }
}

/// The accounts that a [`FragmentationScan`] charges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanScope {
    All,
    Unevictable,
}

fn measure_fragmentation(samples: &mut Samples, scope: ScanScope) {
    for (address, sample) in samples {
        if scope == ScanScope::Unevictable && !sample.owner.is_unevictable() {
            sample.set_pinned_bytes(0);
            continue;
        }

        // SAFETY: the query belongs to the allocator of this address. The allocation is live, because
        // `remove` precedes its deallocation, and needs the lock through which `samples` is borrowed.
        let occupancy = unsafe { (sample.occupancy)(*address) };

        // Allocations above the sampling period are too large for a slab, and pin nothing.
        sample.set_pinned_bytes(occupancy.pinned_bytes(PERIOD_BYTES));
    }
}
