//! Limits the memory of the large values that are being read from disk, before any operation owns them.
//!
//! Among the reads of one size, tenants take turns, and each tenant's reads start in order of arrival. One read
//! of each size may always run, so that no size starves. Sizes are rounded up to powers of two, so these
//! together take at most twice the largest.
//!
//! A scan needs many reads in a row, and a turn takes long if only one read fits. One *spare* read may therefore
//! exceed the limit, for a tenant that would otherwise wait for a tenant with at least twice its recent read time.
//! Tenants that keep the queue full have similar read times, and so leave the spare read to the others.
//!
//! After a read, its thread has neither a worker nor a CPU permit, so nothing else limits the number of such threads.
//! Each can hold a value that the memory limit has not seen yet, or load another if the disk appears fast again.
//! A thread therefore *retains* its admission until it waits again or ends its step. A retained admission expires,
//! because its thread can stall, or block on a lock whose holder is in the queue.

use parking_lot::{Condvar, Mutex};
use quire_memory::{FairPermit, FairSemaphore, PermitDuration, Tenant};
use quire_tasks::block_until;
use std::cell::Cell;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often a waiting read checks for interruption, and for the spare read.
const CHECK_EVERY: Duration = Duration::from_millis(100);

const RETAINED_FOR: Duration = Duration::from_millis(100);

const READ_TIME_HALF_LIFE: Duration = Duration::from_secs(5);
const READ_TIME_NEGLIGIBLE: Duration = Duration::from_millis(1);

thread_local! {
    static RETAINED: Cell<Option<AdmittedRead>> = const { Cell::new(None) };
}

/// Releases the admission of this thread's last read. Call it before the thread waits or turns to other work.
#[inline]
pub(crate) fn release_retained_read() {
    RETAINED.set(None);
}

pub(crate) struct LargeReads {
    /// Returns the current limit.
    bytes_max: Box<dyn Fn() -> usize + Send + Sync>,
    by_size: Mutex<SizeClasses>,
    read_ended: Condvar,
    spare: FairSemaphore,
}

type SizeClasses = BTreeMap<usize, SizeClass>;

/// The reads of one size.
struct SizeClass {
    /// The read that starts next holds the only permit.
    queue: FairSemaphore,
    running: Vec<RunningRead>,
    /// The total duration of each tenant's completed reads, which decays exponentially.
    read_times: HashMap<Tenant, Duration>,
    decayed_at: Instant,
}

#[derive(Clone, Copy, PartialEq)]
struct RunningRead {
    tenant: Tenant,
    started: Instant,
    /// Set once the read has ended, if its thread retains the admission.
    expires: Option<Instant>,
}

impl RunningRead {
    fn start(tenant: Tenant) -> RunningRead {
        RunningRead { tenant, started: Instant::now(), expires: None }
    }
}

impl Default for SizeClass {
    fn default() -> SizeClass {
        SizeClass {
            queue: FairSemaphore::new(1, PermitDuration::TimeSlice),
            running: Vec::new(),
            read_times: HashMap::new(),
            decayed_at: Instant::now(),
        }
    }
}

impl SizeClass {
    fn record_read(&mut self, tenant: Tenant, duration: Duration, now: Instant) {
        let half_lives = (now - self.decayed_at).div_duration_f64(READ_TIME_HALF_LIFE);
        if half_lives >= 1.0 {
            for time in self.read_times.values_mut() {
                *time = time.mul_f64((-half_lives).exp2());
            }
            self.read_times.retain(|_, time| *time > READ_TIME_NEGLIGIBLE);
            self.decayed_at = now;
        }

        *self.read_times.entry(tenant).or_default() += duration;
    }

    fn may_use_spare(&self, tenant: Tenant, now: Instant) -> bool {
        let read_time = |tenant| self.read_times.get(&tenant).copied().unwrap_or(Duration::ZERO);
        let is_heavier = |other: &RunningRead| {
            read_time(other.tenant) + (now - other.started) >= 2 * read_time(tenant)
        };
        self.running.iter().all(|read| read.tenant != tenant) && self.running.iter().any(is_heavier)
    }
}

/// Counts as a read in progress until it is dropped.
pub(crate) struct AdmittedRead {
    reads: Arc<LargeReads>,
    read: RunningRead,
    size: usize,
    spare: Option<FairPermit>,
}

impl LargeReads {
    pub(crate) fn new(bytes_max: impl Fn() -> usize + Send + Sync + 'static) -> Arc<LargeReads> {
        Arc::new(LargeReads {
            bytes_max: Box::new(bytes_max),
            by_size: Mutex::default(),
            read_ended: Condvar::new(),
            spare: FairSemaphore::new(1, PermitDuration::TimeSlice),
        })
    }

    /// Blocks until a read of this size may start. Calls `on_wait` regularly, which may unwind to end the wait.
    pub(crate) fn admit(
        self: &Arc<Self>,
        tenant: Tenant,
        bytes: usize,
        on_wait: impl Fn(),
    ) -> AdmittedRead {
        let size = bytes.next_power_of_two();
        if let Some(admitted) = self.try_admit(tenant, size) {
            return admitted;
        }

        let mut pending = self.by_size.lock().entry(size).or_default().queue.acquire(tenant);
        let _first_in_queue = loop {
            if let Some(admitted) = self.try_spare(tenant, size) {
                return admitted;
            }
            match block_until(&mut pending, Some(CHECK_EVERY)) {
                Some(permit) => break permit,
                None => on_wait(),
            }
        };

        loop {
            let mut by_size = self.by_size.lock();
            if let Some(admitted) = self.try_start(&mut by_size, tenant, size) {
                return admitted;
            }
            self.read_ended.wait_for(&mut by_size, CHECK_EVERY);
            drop(by_size);

            if let Some(admitted) = self.try_spare(tenant, size) {
                return admitted;
            }
            on_wait();
        }
    }

    /// Starts a read if there is room, and no other read of its size waits.
    pub(crate) fn try_admit(
        self: &Arc<Self>,
        tenant: Tenant,
        bytes: usize,
    ) -> Option<AdmittedRead> {
        let size = bytes.next_power_of_two();
        let mut by_size = self.by_size.lock();
        if by_size.entry(size).or_default().queue.available() == 0 {
            return None;
        }
        self.try_start(&mut by_size, tenant, size)
    }

    fn try_spare(self: &Arc<Self>, tenant: Tenant, size: usize) -> Option<AdmittedRead> {
        let read = RunningRead::start(tenant);
        if !self.by_size.lock().get(&size)?.may_use_spare(tenant, read.started) {
            return None;
        }

        let spare = Some(self.spare.try_acquire(tenant)?);
        Some(AdmittedRead { reads: self.clone(), read, size, spare })
    }

    /// A read must fit twice, to leave room for smaller ones.
    fn try_start(
        self: &Arc<Self>,
        by_size: &mut SizeClasses,
        tenant: Tenant,
        size: usize,
    ) -> Option<AdmittedRead> {
        let read = RunningRead::start(tenant);
        for class in by_size.values_mut() {
            class.running.retain(|other| other.expires.is_none_or(|end| end > read.started));
        }

        let total: usize = by_size.iter().map(|(size, class)| size * class.running.len()).sum();
        let class = by_size.entry(size).or_default();
        if !class.running.is_empty() && total + 2 * size > (self.bytes_max)() {
            return None;
        }

        class.running.push(read);
        Some(AdmittedRead { reads: self.clone(), read, size, spare: None })
    }
}

impl AdmittedRead {
    /// Keeps the admission until [`release_retained_read`], or until it expires. The spare read is released at once.
    pub(crate) fn retain(mut self) {
        let mut by_size = self.reads.by_size.lock();
        let running = &mut by_size.entry(self.size).or_default().running;
        let Some(read) = running.iter_mut().find(|read| **read == self.read) else { return };
        read.expires = Some(Instant::now() + RETAINED_FOR);
        self.read = *read;
        drop(by_size);

        RETAINED.set(Some(self));
    }
}

impl Drop for AdmittedRead {
    fn drop(&mut self) {
        let now = Instant::now();
        let mut by_size = self.reads.by_size.lock();
        let class = by_size.entry(self.size).or_default();
        let ended = self.read.expires.map_or(now, |expires| expires.min(now));
        class.record_read(self.read.tenant, ended - self.read.started, now);
        if self.spare.is_some() {
            return;
        }

        if let Some(position) = class.running.iter().position(|read| *read == self.read) {
            class.running.swap_remove(position);
        }
        self.reads.read_ended.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::{LargeReads, RETAINED_FOR, RunningRead, SizeClass, Tenant, release_retained_read};
    use parking_lot::Mutex;
    use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
    use std::sync::{Barrier, Once};
    use std::thread;
    use std::time::{Duration, Instant};

    const HOUR: Duration = Duration::from_secs(3600);

    fn record_long_read(reads: &LargeReads, tenant: Tenant) {
        reads.by_size.lock().entry(16).or_default().record_read(tenant, HOUR, Instant::now());
    }

    /// Queues one read for each of the databases, and returns their positions in the order in which they start.
    fn start_order(databases: &[&str]) -> Vec<usize> {
        let reads = LargeReads::new(|| 16);
        let order = Mutex::new(Vec::new());
        let queued = Barrier::new(2);
        let read = |position: usize| {
            let once = Once::new();
            let report_queued = || {
                once.call_once(|| {
                    queued.wait();
                });
            };
            let _admitted =
                reads.admit(Tenant::of_database(databases[position]), 16, report_queued);
            order.lock().push(position);
        };

        let first = reads.try_admit(Tenant::ANONYMOUS, 16).unwrap();
        let _spare = reads.try_spare(Tenant::of_database("spare"), 16).unwrap();
        thread::scope(|scope| {
            for position in 0..databases.len() {
                scope.spawn(move || read(position));
                queued.wait();
            }

            let _no_read_ends = order.lock();
            drop(first);
            assert!(
                reads.try_admit(Tenant::ANONYMOUS, 16).is_none(),
                "a new read overtook the waiting ones"
            );
        });
        order.into_inner()
    }

    #[test]
    fn retained_admission_lasts_until_it_is_released() {
        let reads = LargeReads::new(|| 16);
        let admit = || reads.try_admit(Tenant::ANONYMOUS, 16);

        let started = Instant::now();
        admit().unwrap().retain();
        assert!(admit().is_none() || started.elapsed() >= RETAINED_FOR);

        release_retained_read();
        assert!(admit().is_some());
    }

    #[test]
    fn retained_admission_expires() {
        let reads = LargeReads::new(|| 16);
        reads.try_admit(Tenant::ANONYMOUS, 16).unwrap().retain();
        let _next = reads.admit(Tenant::ANONYMOUS, 16, || ());

        release_retained_read();
        assert!(reads.try_admit(Tenant::ANONYMOUS, 16).is_none());
    }

    #[test]
    fn only_one_read_of_another_tenant_exceeds_the_limit() {
        let [hostile, other, third] = ["a", "b", "c"].map(Tenant::of_database);
        let reads = LargeReads::new(|| 16);
        let _running = reads.try_admit(hostile, 16).unwrap();
        assert!(reads.try_spare(hostile, 16).is_none());
        record_long_read(&reads, hostile);

        for _ in 0..3 {
            let _spare = reads.admit(other, 16, || unreachable!("the read had to wait"));
            assert!(reads.try_spare(third, 16).is_none());
        }
    }

    #[test]
    fn heavy_tenants_leave_the_spare_read_to_a_light_one() {
        let [first, second, light] = ["a", "b", "c"].map(Tenant::of_database);
        let mut class = SizeClass::default();
        let now = class.decayed_at;
        class.running.push(RunningRead { tenant: first, started: now, expires: None });
        for (tenant, millis) in [(first, 900), (second, 700), (light, 30), (light, 40)] {
            class.record_read(tenant, Duration::from_millis(millis), now);
        }
        assert!(!class.may_use_spare(second, now));
        assert!(class.may_use_spare(light, now));

        // A read counts before it ends.
        assert!(class.may_use_spare(second, now + Duration::from_secs(1)));

        // Old reads are forgotten.
        class.record_read(first, Duration::from_millis(100), now + HOUR);
        assert!(class.may_use_spare(second, now));
        assert_eq!(class.read_times.len(), 1);
    }

    #[test]
    fn queued_read_takes_the_spare_one_when_it_is_free() {
        let [hostile, other] = ["a", "b"].map(Tenant::of_database);
        let reads = LargeReads::new(|| 16);
        let _running = reads.try_admit(hostile, 16).unwrap();
        record_long_read(&reads, hostile);

        let spare = Mutex::new(reads.try_spare(other, 16));
        let end_spare = || drop(spare.lock().take().expect("the read continued to wait"));
        assert!(reads.admit(other, 16, end_spare).spare.is_some());
    }

    #[test]
    fn tenants_take_turns() {
        assert_eq!(start_order(&["a", "a", "a", "a", "b", "b", "c"]), [0, 1, 4, 6, 2, 5, 3]);
    }

    #[test]
    fn small_reads_do_not_starve_a_large_one() {
        let reads = LargeReads::new(|| 64);
        let small = Vec::from_iter(std::iter::from_fn(|| reads.try_admit(Tenant::ANONYMOUS, 4)));
        assert_eq!(small.len(), 15);
        assert!(reads.try_admit(Tenant::ANONYMOUS, 16).is_some());
    }

    #[test]
    fn aborted_reads_leave_the_queue() {
        let reads = LargeReads::new(|| 16);
        let running = reads.try_admit(Tenant::ANONYMOUS, 16).unwrap();

        // The second read waits behind the first, and its abort ends both.
        let second = || drop(reads.admit(Tenant::ANONYMOUS, 16, || resume_unwind(Box::new(()))));
        let first = || reads.admit(Tenant::ANONYMOUS, 16, second);
        assert!(catch_unwind(AssertUnwindSafe(first)).is_err());

        drop(running);
        assert!(reads.try_admit(Tenant::ANONYMOUS, 16).is_some());
    }
}
