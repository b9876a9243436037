//! What queries leave to chance: `$sample`, `$rand`, `$sampleRate`.
//!
//! Owns where its seeds come from: random bits, unless a test gave a number. From then on each command that evaluates
//! something gets the next one of a series, so the same commands in the same order choose the same documents again.
//! Ids of cursors and sessions, salts and nonces have nothing to do with it: nobody may foresee those.

use crate::host::Host;
use parking_lot::Mutex;
use quire_query::RandomStream;
use std::sync::atomic::{AtomicBool, Ordering};

/// See the module.
#[derive(Debug, Default)]
pub struct QueryChance {
    is_seeded: AtomicBool,
    series: Mutex<RandomStream>,
}

impl QueryChance {
    /// What one command leaves to chance.
    pub fn of_command(&self, host: &dyn Host) -> RandomStream {
        match self.is_seeded.load(Ordering::Acquire) {
            // A copy is a stream of its own, and moves the series on.
            true => self.series.lock().clone(),
            false => RandomStream::new(host.random()),
        }
    }

    /// Begins a series; without a seed nobody can tell any more what comes.
    pub fn seed(&self, seed: Option<u64>) {
        let mut series = self.series.lock();
        if let Some(seed) = seed {
            *series = RandomStream::new(seed);
        }
        self.is_seeded.store(seed.is_some(), Ordering::Release);
    }
}
