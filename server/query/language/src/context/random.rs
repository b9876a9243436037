//! The seeded random numbers of `$rand`, `$sample` and `$sampleRate`.

use std::sync::atomic::{AtomicU64, Ordering};

/// A lock-free SplitMix64 generator, good enough for sampling. A clone yields an independent
/// stream.
#[derive(Debug, Default)]
pub struct RandomStream {
    state: AtomicU64,
}

impl Clone for RandomStream {
    fn clone(&self) -> RandomStream {
        RandomStream::new(self.next_u64())
    }
}

const STEP: u64 = 0x9E37_79B9_7F4A_7C15;

impl RandomStream {
    pub fn new(seed: u64) -> RandomStream {
        RandomStream { state: AtomicU64::new(seed) }
    }

    pub fn next_u64(&self) -> u64 {
        let mut z = self.state.fetch_add(STEP, Ordering::Relaxed).wrapping_add(STEP);
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }

    /// Returns a number in `[0, 1)`.
    pub fn next_f64(&self) -> f64 {
        RandomStream::fraction(self.next_u64())
    }

    /// Maps a random `u64` to `[0, 1)`.
    pub(crate) fn fraction(number: u64) -> f64 {
        (number >> 11) as f64 / (1_u64 << 53) as f64
    }
}
