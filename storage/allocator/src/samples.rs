//! The table of sampled allocations and their owners.
//!
//! As in heap profilers, an allocation is sampled with a probability proportional to its size, and
//! a sample stands for `PERIOD_BYTES`, so the estimate is unbiased. The decision is a hash of the
//! address. Freeing memory repeats that decision, and so needs neither a header nor a lookup for
//! the allocations that were not sampled.

use crate::account::{MemoryAccount, report_overrun};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

const PERIOD_BITS: u32 = 16;
const PERIOD_BYTES: usize = 1 << PERIOD_BITS;
const SHARDS: usize = 64;

/// The owners of sampled allocations, by address.
type Owners = BTreeMap<usize, MemoryAccount>;

/// Aligned so that two locks never share a cache line.
#[repr(align(64))]
struct Shard(Mutex<Owners>);

static TABLE: [Shard; SHARDS] = [const { Shard(Mutex::new(Owners::new())) }; SHARDS];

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
pub(crate) fn insert(address: usize, size: usize) {
    let Some(owner) = MemoryAccount::current() else { return };
    with_shard(address, |owners| {
        owner.add(size.max(PERIOD_BYTES));
        owners.insert(address, owner)
    });

    if !IN_TABLE.get() {
        report_overrun();
    }
}

/// Credits a sampled allocation to its owner. Call it before the address can be reused.
#[cold]
pub(crate) fn remove(address: usize, size: usize) {
    // The owner is dropped outside the lock, because its own allocation may be in the table.
    if let Some(owner) = with_shard(address, |owners| owners.remove(&address)) {
        owner.subtract(size.max(PERIOD_BYTES));
    }
}

/// Runs `update` on the shard for `address`, unless the table itself is allocating or freeing.
fn with_shard(
    address: usize,
    update: impl FnOnce(&mut Owners) -> Option<MemoryAccount>,
) -> Option<MemoryAccount> {
    if IN_TABLE.get() {
        return None;
    }
    let shard = &TABLE[(hash(address) >> 32) as usize % SHARDS];

    IN_TABLE.set(true);
    let previous_owner = update(&mut shard.0.lock().unwrap_or_else(PoisonError::into_inner));
    IN_TABLE.set(false);
    previous_owner
}
