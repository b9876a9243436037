//! Per-connection state for generating benchmark requests, and the distributions from which
//! document `_id`s are drawn.
//!
//! `_id`s are allocated so that no two connections insert the same one.

use crate::zipf::Zipf;
use quire_harness::Random;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Readers stay this many documents below the newest `_id`, since newer inserts may still be in
/// flight.
const IN_FLIGHT_MAX: u64 = 1000;

/// The state for generating one connection's requests during one measurement.
#[derive(Clone)]
pub(crate) struct Stream {
    pub(crate) window: u32,
    pub(crate) connection: u16,
    pub(crate) store: Arc<Store>,
}

/// Tracks which `_id`s exist in one benchmarked server or baseline store.
pub(crate) struct Store {
    pub(crate) records: u64,
    tail: AtomicU64,
    /// The next order `_id`. Orders have their own counter so that other `_id`s have no gaps.
    orders_tail: AtomicU64,
    zipf: Arc<Zipf>,
}

impl Store {
    pub(crate) fn new(records: u64, zipf: Arc<Zipf>) -> Arc<Store> {
        let (tail, orders_tail) = (AtomicU64::new(records), AtomicU64::new(records));
        Arc::new(Store { records, tail, orders_tail, zipf })
    }

    pub(crate) fn next_number(&self) -> i64 {
        self.tail.fetch_add(1, Ordering::Relaxed).cast_signed()
    }

    pub(crate) fn next_order(&self) -> i64 {
        self.orders_tail.fetch_add(1, Ordering::Relaxed).cast_signed()
    }

    /// Returns a uniformly chosen loaded `_id`.
    pub(crate) fn uniform(&self, random: &mut Random) -> i64 {
        random.below_u64(self.records).cast_signed()
    }

    /// Returns an existing `_id` from a scrambled Zipfian distribution.
    pub(crate) fn popular(&self, random: &mut Random) -> i64 {
        let rank = self.zipf.rank(random);
        let spread = rank.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let mixed = (spread ^ (spread >> 31)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        (mixed ^ (mixed >> 29)).checked_rem(self.records).unwrap_or(0).cast_signed()
    }

    /// Returns an `_id` from a Zipfian distribution that favours the latest inserts.
    pub(crate) fn recent(&self, random: &mut Random) -> i64 {
        let newest = self.tail.load(Ordering::Relaxed).saturating_sub(IN_FLIGHT_MAX);
        newest.saturating_sub(self.zipf.rank(random).saturating_add(1)).cast_signed()
    }
}

impl Stream {
    pub(crate) fn random(&self) -> Random {
        Random::new(u64::from(self.window) << 16 | u64::from(self.connection))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_distributions_return_existing_ids() {
        let store = Store::new(5000, Arc::new(Zipf::new(5000)));
        let mut random = Random::new(1);
        for _ in 0..1000 {
            store.next_number();
            store.next_order();
            let below = |id: i64, bound: i64| (0..bound).contains(&id);
            assert!(below(store.uniform(&mut random), 5000));
            assert!(below(store.popular(&mut random), 5000));
            assert!(below(store.recent(&mut random), 5000));
        }
        assert_eq!(store.next_number(), 6000);
    }
}
