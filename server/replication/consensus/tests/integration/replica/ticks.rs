//! Tests of the replica thread's timer.

use super::fixture::{EntryLedger, open_log, wait_until};
use quire_consensus::{Observer, Replica, ReplicaContext, ReplicaOptions};
use quire_log::MemorySegments;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Counts the ticks, each of which reads the clock.
#[derive(Default)]
struct TickCounter(AtomicU64);

impl Observer for TickCounter {
    fn changed(&self) {}
    fn progressed(&self) {}
    fn gossip(&self, _: u64, _: &[u8]) {}

    fn wall_seconds(&self) -> u32 {
        self.0.fetch_add(1, Ordering::Relaxed);
        0
    }
}

#[test]
fn ticks_start_while_the_replica_thread_goes_to_sleep() {
    let ticks = Arc::new(TickCounter::default());
    let context = ReplicaContext { observer: ticks.clone(), ..ReplicaContext::default() };
    let log = open_log(Arc::new(MemorySegments::default()));
    let ledger = Arc::new(EntryLedger::default());
    let replica = Replica::join(log, ledger, ReplicaOptions::default(), context).unwrap();

    for round in 0..3000 {
        // Vary the pause, so that some rounds enable ticks just after the thread has seen them disabled.
        replica.set_tick(Duration::ZERO);
        let disabled_at = Instant::now();
        while disabled_at.elapsed() < Duration::from_nanos(round % 500 * 100) {}

        let before = ticks.0.load(Ordering::Relaxed);
        replica.set_tick(Duration::from_micros(1));
        wait_until(|| ticks.0.load(Ordering::Relaxed) > before + 4);
    }
}
