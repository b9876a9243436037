//! Randomness for `$sample`, `$rand` and `$sampleRate`.
//!
//! Seeds are random unless a test sets one. Each command then draws its seed from a deterministic
//! sequence, so the same commands in the same order select the same documents. Cursor ids, session
//! ids, salts and nonces do not use this source and stay unpredictable.

use crate::host::Host;
use parking_lot::Mutex;
use quire_query::RandomStream;
use std::sync::atomic::{AtomicBool, Ordering};

/// The source of random seeds for queries; tests can make it deterministic.
#[derive(Debug, Default)]
pub struct QueryRandomness {
    is_seeded: AtomicBool,
    series: Mutex<RandomStream>,
}

impl QueryRandomness {
    /// Returns the random number stream for one command.
    pub fn for_command(&self, host: &dyn Host) -> RandomStream {
        match self.is_seeded() {
            // Cloning the seeded generator creates an independent random stream and also advances
            // the generator.
            true => self.series.lock().clone(),
            false => RandomStream::new(host.random()),
        }
    }

    pub fn is_seeded(&self) -> bool {
        self.is_seeded.load(Ordering::Acquire)
    }

    /// Starts a deterministic sequence from `seed`, or returns to random seeds if it is `None`.
    pub fn seed(&self, seed: Option<u64>) {
        let mut series = self.series.lock();
        if let Some(seed) = seed {
            *series = RandomStream::new(seed);
        }
        self.is_seeded.store(seed.is_some(), Ordering::Release);
    }
}
