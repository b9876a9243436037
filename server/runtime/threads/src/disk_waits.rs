//! Keeps reads that wait for a slow disk off the threads that serve connections.
//!
//! A read is synchronous, so its request keeps its thread. The thread's Tokio worker moves to
//! another thread for the wait, and the request gives up its CPU permit.

use crate::compute_threads::without_cpu;
use crate::large_reads::{AdmittedRead, LargeReads, release_retained_read};
use crate::worker_admission::hand_off_worker;
use quire_engine::{DiskScheduler, ValueBound};
use quire_errors::CommandError;
use quire_failpoints::{DiskFault, DiskTarget, FailPoints};
use quire_memory::{FairSemaphore, MemoryBudget, PermitDuration, Tenant};
use quire_query::abort::{abort_if_interrupted, try_abort};
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

/// Maximum number of threads that have left the runtime to wait for one store. Beyond a tenant's share,
/// reads from a local disk block their worker, which stops the server from starting more of them.
const WAITING_MAX: usize = 512;

/// Maximum number of threads that help with one store's parallel loads. Tenants share them like the others.
const HELPERS_MAX: usize = 256;

/// Helpers do not raise a tenant's concurrent reads beyond this number.
const TENANT_READS_MAX: usize = 128;

/// The size of Tokio's blocking pool: its default, plus the threads that wait for the disk.
pub const BLOCKING_THREADS_MAX: usize = 512 + WAITING_MAX;

/// How often a read that the `quireDisk` fail point holds checks whether it is released.
const HANG_POLL: Duration = Duration::from_millis(10);

pub struct DiskWaits {
    thread_slots: FairSemaphore,
    helper_slots: FairSemaphore,
    large_reads: Arc<LargeReads>,
    has_bucket: bool,
    points: Option<Arc<FailPoints>>,
}

impl DiskWaits {
    pub fn new(points: Option<&Arc<FailPoints>>) -> DiskWaits {
        DiskWaits {
            thread_slots: FairSemaphore::new(WAITING_MAX, PermitDuration::Unbounded),
            helper_slots: FairSemaphore::new(HELPERS_MAX, PermitDuration::Unbounded),
            large_reads: LargeReads::new(|| usize::MAX),
            has_bucket: false,
            points: points.cloned(),
        }
    }

    /// Limits the memory that reads in progress hold beyond the cache.
    #[must_use]
    pub fn with_memory(self, memory: Arc<MemoryBudget>) -> DiskWaits {
        let large_reads = LargeReads::new(move || memory.process.reader_bytes_available());
        DiskWaits { large_reads, ..self }
    }

    /// Reads from a bucket can hang for seconds, so they must never block a worker.
    #[must_use]
    pub fn with_bucket(self, has_bucket: bool) -> DiskWaits {
        DiskWaits { has_bucket, ..self }
    }

    fn wait_for_admission(&self, tenant: Tenant, bytes: usize) -> Option<AdmittedRead> {
        (bytes > 0).then(|| self.large_reads.admit(tenant, bytes, abort_if_interrupted))
    }

    /// Reads for a tenant that has used up its threads. The thread keeps its worker, so the operation is aborted
    /// if it would wait for a bucket or in the queue. It waits only if it cannot be aborted.
    fn read_without_slot(&self, tenant: Tenant, bytes: usize, read: &mut dyn FnMut()) {
        let refuse = |awaited: &str| {
            let message = format!("too many operations are waiting for {awaited}; retry later");
            try_abort(CommandError::overloaded(message));
        };
        if self.has_bucket {
            refuse("object storage");
        }

        let admitted = if bytes > 0 { self.large_reads.try_admit(tenant, bytes) } else { None };
        if bytes > 0 && admitted.is_none() {
            refuse("large reads");
        }

        without_cpu(|| {
            let _admitted = admitted.or_else(|| self.wait_for_admission(tenant, bytes));
            read();
        });
    }
}

impl DiskScheduler for DiskWaits {
    fn wait(&self, ValueBound(bytes): ValueBound, read: &mut dyn FnMut()) {
        release_retained_read();
        let tenant = Tenant::current();
        let Some(_slot) = self.thread_slots.try_acquire(tenant) else {
            return self.read_without_slot(tenant, bytes, read);
        };

        let admit_and_read = || {
            let admitted = self.wait_for_admission(tenant, bytes);
            read();
            if let Some(admitted) = admitted {
                admitted.retain();
            }
        };
        without_cpu(|| hand_off_worker(admit_and_read));
    }

    /// A tenant's readers divide its threads evenly. Otherwise many readers would start and end helpers at a
    /// high rate, and everyone would queue on the process-wide locks that this takes.
    fn reserve_helper(
        &self,
        ValueBound(bytes): ValueBound,
        threads: usize,
    ) -> Option<Box<dyn Send>> {
        let tenant = Tenant::current();
        let readers = self.thread_slots.held_by(tenant);
        if (threads + 1) * readers > TENANT_READS_MAX {
            return None;
        }

        let slot = self.helper_slots.try_acquire(tenant)?;
        let admitted =
            if bytes > 0 { Some(self.large_reads.try_admit(tenant, bytes)?) } else { None };
        Some(Box::new((slot, admitted)))
    }

    fn before_read(&self) {
        let Some(point) = self.points.as_ref().map(|points| &points.quire_disk) else { return };
        match point.enter_if(|disk| disk.affects(DiskTarget::Reads)).map(|disk| disk.fault) {
            Some(DiskFault::Delay(delay)) => sleep(delay),
            Some(DiskFault::Hang) => {
                while point.is_on() {
                    sleep(HANG_POLL);
                }
            }
            Some(DiskFault::Fail | DiskFault::Full) | None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{DiskWaits, LargeReads};
    use quire_engine::{DiskScheduler, ValueBound};
    use quire_memory::{MemoryAccount, Tenant};
    use quire_query::abort::catch_abort;

    fn with_reads_of_64_bytes() -> DiskWaits {
        DiskWaits { large_reads: LargeReads::new(|| 64), ..DiskWaits::new(None) }
    }

    #[test]
    fn helpers_share_the_memory_limit_with_their_reader() {
        let waits = with_reads_of_64_bytes();
        waits.wait(ValueBound(4), &mut || {
            let helpers = std::iter::from_fn(|| waits.reserve_helper(ValueBound(4), 1));
            assert_eq!(Vec::from_iter(helpers).len(), 14);
        });
    }

    #[test]
    fn one_tenant_cannot_take_all_helpers() {
        let waits = DiskWaits::new(None);
        let take_all = |database| {
            let helpers = std::iter::from_fn(|| waits.reserve_helper(ValueBound(0), 1));
            Tenant::of_database(database).enter(|| Vec::from_iter(helpers))
        };

        let _held = take_all("hostile");
        assert!(take_all("other").len() >= 32);
    }

    #[test]
    fn readers_divide_the_threads_of_their_tenant() {
        let waits = DiskWaits::new(None);
        let [hostile, other] = ["a", "b"].map(Tenant::of_database);
        let _readers = Vec::from_iter((0..32).map(|_| waits.thread_slots.try_acquire(hostile)));

        let threads_of_one_load =
            || (1..64).find(|threads| waits.reserve_helper(ValueBound(0), *threads).is_none());
        assert_eq!(hostile.enter(threads_of_one_load), Some(4));
        assert_eq!(other.enter(threads_of_one_load), None);
    }

    #[test]
    fn large_read_beyond_the_share_of_threads_does_not_queue() {
        let waits = with_reads_of_64_bytes();
        let tenant = Tenant::current();
        let _held = Vec::from_iter(std::iter::from_fn(|| waits.thread_slots.try_acquire(tenant)));
        let read = || {
            MemoryAccount::default()
                .enter(|| catch_abort(|| waits.wait(ValueBound(64), &mut || ())))
        };
        assert!(read().is_ok());

        let _running = waits.large_reads.try_admit(tenant, 64).unwrap();
        assert!(read().is_err());
    }

    #[test]
    fn bucket_read_beyond_the_share_of_threads_fails() {
        let [hostile, other] = ["a", "b"].map(Tenant::of_database);
        for has_bucket in [false, true] {
            let waits = DiskWaits::new(None).with_bucket(has_bucket);
            let _held: Vec<_> =
                std::iter::from_fn(|| waits.thread_slots.try_acquire(hostile)).collect();
            let read = || {
                MemoryAccount::default()
                    .enter(|| catch_abort(|| waits.wait(ValueBound(0), &mut || ())))
            };

            assert_eq!(hostile.enter(read).is_err(), has_bucket);
            assert!(other.enter(read).is_ok());
        }
    }
}
