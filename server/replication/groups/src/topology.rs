//! The `topologyVersion` counter, with which drivers detect server state changes.
//!
//! It increases whenever the `hello` reply would change: on shutdown, and on a replica set member
//! also when its role, the primary or the configuration changes.

use quire_bson::{Bson, ObjectId, doc};
use quire_execution::wait::Signal;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

/// The server's topology version and shutdown state.
#[derive(Debug)]
pub struct Topology {
    process: ObjectId,
    counter: AtomicI64,
    /// The latest `topologyVersion` counter at which this server reported itself as writable.
    reported_writable: AtomicI64,
    /// The end of the quiesce period, once shutdown has started.
    shutdown_deadline: OnceLock<Instant>,
    pub changed: Signal,
}

impl Topology {
    pub fn new(process: ObjectId) -> Topology {
        Topology {
            process,
            counter: AtomicI64::new(0),
            reported_writable: AtomicI64::new(-1),
            shutdown_deadline: OnceLock::new(),
            changed: Signal::default(),
        }
    }

    pub fn process(&self) -> ObjectId {
        self.process
    }

    pub fn counter(&self) -> i64 {
        self.counter.load(Ordering::Acquire)
    }

    pub fn version(&self, counter: i64) -> Bson {
        Bson::from(doc! { "processId": self.process, "counter": counter })
    }

    /// Records that the server reported itself as writable at this `topologyVersion`.
    pub fn note_writable(&self, counter: i64) {
        self.reported_writable.fetch_max(counter, Ordering::AcqRel);
    }

    /// Returns the `topologyVersion` for a not-primary error. It must be newer than every version
    /// at which this server reported itself as writable. Otherwise drivers treat the error as stale
    /// and retry at once.
    pub fn version_for_error(&self) -> Bson {
        loop {
            let counter = self.counter();
            if counter > self.reported_writable.load(Ordering::Acquire) {
                return self.version(counter);
            }
            self.change();
        }
    }

    /// Increments the topology version and wakes waiting `hello` commands.
    pub fn change(&self) {
        self.counter.fetch_add(1, Ordering::AcqRel);
        self.changed.notify();
    }

    /// Starts reporting shutdown, with a quiesce period of `grace_period`.
    pub fn shut_down(&self, grace_period: Duration) {
        let now = Instant::now();
        let _ = self.shutdown_deadline.set(now.checked_add(grace_period).unwrap_or(now));
        self.change();
    }

    pub fn is_shutting_down(&self) -> bool {
        self.shutdown_deadline.get().is_some()
    }

    /// Returns the remaining quiesce period, if the server is shutting down.
    pub fn time_left(&self) -> Option<Duration> {
        self.shutdown_deadline.get().map(|at| at.saturating_duration_since(Instant::now()))
    }
}

#[cfg(test)]
mod tests {
    use crate::Topology;
    use quire_bson::{Bson, ObjectId};

    #[test]
    fn not_primary_version_exceeds_last_writable_version() {
        let topology = Topology::new(ObjectId::new());
        let counter = |version: Bson| version.as_document().unwrap().get_i64("counter").unwrap();
        assert_eq!(counter(topology.version_for_error()), 0);
        topology.note_writable(topology.counter());
        assert_eq!(counter(topology.version_for_error()), 1);
        assert_eq!(counter(topology.version_for_error()), 1);
        topology.change();
        assert_eq!(counter(topology.version_for_error()), 2);
        assert_eq!(topology.changed.generation(), 2);
    }
}
