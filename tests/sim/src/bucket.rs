//! The shared, unreliable bucket, and the backup service with which each node uses it.

use crate::options::Micros;
use crate::random::RunRandom;
use parking_lot::Mutex;
use quire_backup::BackupService;
use quire_consensus::Seeder;
use quire_log::Term;
use quire_object_store::{BucketFault, MemoryBucket};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};

/// The number of steps for which a new member waits until the backup's writer lists it.
const SEEDING_ATTEMPTS: u64 = 8;

#[derive(Default)]
pub struct RunBucket {
    /// A client without faults.
    pub reliable: MemoryBucket,
    /// The cluster times at which the observed gaps begin.
    pub gaps: BTreeSet<u64>,
    pub outage_until: Micros,
    /// Failed requests per thousand.
    pub failure_rate: Arc<AtomicU64>,
}

impl RunBucket {
    pub fn faulty_client(&self, random: RunRandom) -> MemoryBucket {
        let (random, rate) = (Mutex::new(random), self.failure_rate.clone());
        self.reliable.with_faults(move || {
            let mut random = random.lock();
            let fault = random.pick(&[BucketFault::RequestLost, BucketFault::ReplyLost]);
            fault.copied().filter(|_| random.chance(rate.load(Relaxed)))
        })
    }
}

pub struct NodeBackup {
    pub service: BackupService,
    pub clock_millis: Arc<AtomicI64>,
    /// Zero unless the member is seeding.
    pub seeding_attempts: AtomicU64,
}

impl Seeder for NodeBackup {
    fn start(&self, leader: u64, term: Term) -> bool {
        let can_seed = self.service.can_seed(leader, term);
        self.seeding_attempts.store(if can_seed { SEEDING_ATTEMPTS } else { 0 }, Relaxed);
        can_seed
    }
}
