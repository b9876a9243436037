//! Cancels running operations when their measured memory exceeds a limit.
//!
//! The victim is the largest operation of the tenant that uses most, so a tenant cannot avoid
//! cancellation by spreading its memory over many connections. A cancelled operation needs a moment to
//! free its memory, which is counted as already free.
//!
//! Small operations are ordinary requests that happen to be many, so those of several tenants may together exceed the limit
//! for operations. They are cancelled if one tenant exceeds it by itself, or if the process is near its limit. They
//! still count for their tenant, whose excess therefore never causes the cancellation of a lighter tenant's operation.

use crate::process::{MemoryPressure, ProcessMemory};
use crate::tenant::Tenant;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

/// The size from which an operation no longer counts as small.
const LARGE_OPERATION_BYTES: usize = 1 << 20;

/// Cancelling small operations cannot help while operations use less than their limit divided by this.
const NEGLIGIBLE_DIVISOR: usize = 16;

/// The number of buffers that are assumed to grow at the same time.
const GROWING_BUFFERS: usize = 16;

/// An operation that frees its memory when it is cancelled.
pub trait MemoryConsumer: Send + Sync {
    fn tenant(&self) -> Tenant;

    /// Returns the operation's memory, or `None` once it has finished.
    fn memory_bytes(&self) -> Option<usize>;

    /// Returns whether the operation has been interrupted, for any reason.
    fn is_ending(&self) -> bool;

    fn cancel(&self);
}

/// The running operations that have used significant memory.
#[derive(Debug)]
pub struct MemoryConsumers {
    bytes_max: usize,
    registered: Mutex<Vec<Weak<dyn MemoryConsumer>>>,
    measured_bytes: AtomicUsize,
    tenant_bytes: Mutex<BTreeMap<Tenant, usize>>,
    cancellations: AtomicU64,
}

struct Measurement {
    consumer: Arc<dyn MemoryConsumer>,
    bytes: usize,
}

struct Candidate {
    victim: Measurement,
    /// The memory of its tenant's operations, without those that would be cancelled before it.
    tenant_bytes: usize,
}

impl MemoryConsumers {
    pub(crate) fn new(bytes_max: usize) -> MemoryConsumers {
        MemoryConsumers {
            bytes_max,
            registered: Mutex::default(),
            measured_bytes: AtomicUsize::new(0),
            tenant_bytes: Mutex::default(),
            cancellations: AtomicU64::new(0),
        }
    }

    /// Registers an operation until it finishes. Call it once for each operation.
    pub fn register(&self, consumer: Weak<dyn MemoryConsumer>) {
        self.registered.lock().push(consumer);
    }

    /// Returns the memory of the registered operations when the limits were last enforced.
    pub fn bytes(&self) -> usize {
        self.measured_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    pub fn cancellations(&self) -> u64 {
        self.cancellations.load(Ordering::Relaxed)
    }

    /// Returns whether one more resize could cause a cancellation. A hash table needs three times its
    /// memory while it doubles.
    pub(crate) fn is_filling(&self) -> bool {
        self.bytes() > self.bytes_max / 3
    }

    /// Returns whether the operations are filling their memory, and `tenant` would lose the next one.
    pub fn is_filled_by(&self, tenant: Tenant) -> bool {
        self.is_filling() && self.is_heaviest(tenant)
    }

    /// Returns whether the current tenant would lose an operation if some more of its buffers reached
    /// this size.
    pub(crate) fn risks_cancellation(&self, buffer_bytes: usize) -> bool {
        let free_bytes = self.bytes_max.saturating_sub(self.bytes());
        buffer_bytes > free_bytes / GROWING_BUFFERS && self.is_heaviest(Tenant::current())
    }

    fn is_heaviest(&self, tenant: Tenant) -> bool {
        let tenant_bytes = self.tenant_bytes.lock();
        let heaviest = tenant_bytes.iter().max_by_key(|(_, bytes)| **bytes);
        heaviest.is_some_and(|(heaviest, _)| *heaviest == tenant)
    }

    /// Returns how much the operations of other tenants use beyond those of `tenant`. Cancellations free that first.
    pub(crate) fn preemptible_bytes(&self, tenant: Tenant) -> usize {
        let tenant_bytes = self.tenant_bytes.lock();
        let own_bytes = tenant_bytes.get(&tenant).copied().unwrap_or(0);
        tenant_bytes.values().map(|bytes| bytes.saturating_sub(own_bytes)).sum()
    }

    /// Cancels operations until the remaining ones fit. `growing` is the operation that has just
    /// allocated, if any.
    pub(crate) fn enforce(&self, process: &ProcessMemory, growing: Option<&dyn MemoryConsumer>) {
        // The lock is held throughout, so that two threads do not each choose a victim.
        let mut registered = self.registered.lock();
        let mut running = Vec::with_capacity(registered.len());
        registered.retain(|consumer| {
            let Some(consumer) = consumer.upgrade() else { return false };
            let Some(bytes) = consumer.memory_bytes() else { return false };
            running.push(Measurement { consumer, bytes });
            true
        });
        let total: usize = running.iter().map(|measured| measured.bytes).sum();
        self.measured_bytes.store(total, Ordering::Relaxed);
        *self.tenant_bytes.lock() = bytes_by_tenant(&running);

        // Measure the process second. Otherwise memory that an earlier victim frees in between would
        // count as used, but no longer as ending.
        let largest = running.iter().map(|measured| measured.bytes).max().unwrap_or(0);
        process.measure(|process| {
            process.pressure() >= MemoryPressure::Spill || process.bytes_to_cancel(largest) > 0
        });

        self.cancel_excess(running, total, process.bytes_to_cancel(largest));

        if let Some(growing) = growing
            && !growing.is_ending()
            && !self.may_grow(growing, process.pressure(), total - largest > self.bytes_max)
        {
            self.cancel(growing);
        }
    }

    /// Returns whether an operation that has just allocated may continue. A waiting victim frees its memory only when it runs
    /// again, which can be after thousands of new requests. During such a backlog, those must therefore end at once.
    fn may_grow(
        &self,
        growing: &dyn MemoryConsumer,
        pressure: MemoryPressure,
        has_backlog: bool,
    ) -> bool {
        let is_large = growing.memory_bytes() >= Some(LARGE_OPERATION_BYTES);
        let own_bytes = self.tenant_bytes.lock().get(&growing.tenant()).copied().unwrap_or(0);
        if pressure == MemoryPressure::OverLimit
            && (is_large || own_bytes > self.negligible_bytes())
        {
            return false;
        }

        let is_spared =
            !is_large && own_bytes <= self.bytes_max && pressure < MemoryPressure::Spill;
        !has_backlog || is_spared || self.is_within_fair_share(growing.tenant())
    }

    /// Max-min fairness: returns whether the operations would fit if no tenant used more than this one.
    fn is_within_fair_share(&self, tenant: Tenant) -> bool {
        self.bytes() - self.preemptible_bytes(tenant) <= self.bytes_max
    }

    /// Cancels operations until the rest fit their limit, and `process_excess` bytes will be freed.
    fn cancel_excess(&self, mut running: Vec<Measurement>, total: usize, process_excess: usize) {
        let ending = running.extract_if(.., |measured| measured.consumer.is_ending());
        let mut freed: usize = ending.map(|measured| measured.bytes).sum();

        // Small operations count as visited even if they are spared.
        let mut unvisited = total - freed;
        if freed >= process_excess && unvisited <= self.bytes_max {
            return;
        }

        for Candidate { victim, tenant_bytes } in cancellation_order(running) {
            let is_needed = if victim.bytes >= LARGE_OPERATION_BYTES {
                unvisited > self.bytes_max || freed < process_excess
            } else {
                let can_help = total - freed > self.negligible_bytes();
                tenant_bytes > self.bytes_max || (freed < process_excess && can_help)
            };
            if is_needed {
                self.cancel(victim.consumer.as_ref());
                freed += victim.bytes;
            }
            unvisited -= victim.bytes;
        }
    }

    fn negligible_bytes(&self) -> usize {
        self.bytes_max / NEGLIGIBLE_DIVISOR
    }

    /// Cancels an operation, and counts it.
    pub fn cancel(&self, consumer: &dyn MemoryConsumer) {
        self.cancellations.fetch_add(1, Ordering::Relaxed);
        consumer.cancel();
    }
}

fn bytes_by_tenant(running: &[Measurement]) -> BTreeMap<Tenant, usize> {
    let mut tenant_bytes = BTreeMap::new();
    for measured in running {
        *tenant_bytes.entry(measured.consumer.tenant()).or_default() += measured.bytes;
    }
    tenant_bytes
}

/// Orders operations so that each is the largest of the tenant that uses most without the earlier ones.
fn cancellation_order(mut running: Vec<Measurement>) -> Vec<Candidate> {
    // Of equal operations, the newest goes first. It has done the least work, and is usually running, so it ends at once.
    running.sort_by_key(|measured| measured.bytes);

    let mut running_totals = BTreeMap::<Tenant, usize>::new();
    let mut candidates = Vec::with_capacity(running.len());
    for victim in running {
        let tenant_bytes = running_totals.entry(victim.consumer.tenant()).or_default();
        *tenant_bytes += victim.bytes;
        candidates.push(Candidate { victim, tenant_bytes: *tenant_bytes });
    }

    candidates.sort_unstable_by_key(|next| Reverse((next.tenant_bytes, next.victim.bytes)));
    candidates
}

#[cfg(test)]
pub(crate) mod tests {
    use super::{MemoryConsumer, MemoryConsumers};
    use crate::process::tests::measured;
    use crate::{ProcessMemory, Tenant};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    const MIB: usize = 1 << 20;

    pub(crate) struct FakeOperation {
        database: &'static str,
        bytes: usize,
        is_cancelled: AtomicBool,
    }

    impl MemoryConsumer for FakeOperation {
        fn tenant(&self) -> Tenant {
            Tenant::of_database(self.database)
        }

        fn memory_bytes(&self) -> Option<usize> {
            Some(self.bytes)
        }

        fn is_ending(&self) -> bool {
            self.is_cancelled.load(Ordering::Relaxed)
        }

        fn cancel(&self) {
            self.is_cancelled.store(true, Ordering::Relaxed);
        }
    }

    /// Registers an operation for each database and size in MiB.
    pub(crate) fn start_operations(
        consumers: &MemoryConsumers,
        sizes: &[(&'static str, usize)],
    ) -> Vec<Arc<FakeOperation>> {
        let mut operations = Vec::new();
        for &(database, size) in sizes {
            let operation =
                FakeOperation { database, bytes: size * MIB, is_cancelled: false.into() };
            let operation = Arc::new(operation);
            consumers.register(Arc::<FakeOperation>::downgrade(&operation));
            operations.push(operation);
        }
        operations
    }

    /// Returns the sizes in MiB of the operations that a limit of 100 MiB cancels. The first
    /// operation is the one that grows.
    fn victims(process: &ProcessMemory, sizes: &[(&'static str, usize)]) -> Vec<usize> {
        let consumers = MemoryConsumers::new(100 * MIB);
        let mut operations = start_operations(&consumers, sizes);

        // The victims still hold their memory at the second check.
        for _ in 0..2 {
            consumers.enforce(process, Some(operations[0].as_ref()));
        }

        operations.retain(|operation| operation.is_ending());
        assert_eq!(consumers.cancellations(), operations.len() as u64);
        operations.iter().map(|operation| operation.bytes / MIB).collect()
    }

    #[test]
    fn cancels_the_largest_operations_and_no_more_than_needed() {
        let process = ProcessMemory::unlimited();
        assert!(victims(&process, &[("a", 40), ("a", 60)]).is_empty());
        assert_eq!(victims(&process, &[("a", 5), ("a", 70), ("a", 30)]), [70]);
        assert_eq!(victims(&process, &[("a", 60), ("a", 70), ("a", 50)]), [60, 70]);
    }

    #[test]
    fn many_small_operations_do_not_displace_another_tenant() {
        let sizes = [("b", 40), ("a", 20), ("a", 22), ("a", 21)];
        assert_eq!(victims(&ProcessMemory::unlimited(), &sizes), [22]);
    }

    /// Starts 400 operations of 512 KiB in this many databases, beside a larger one. Returns how many are cancelled. With
    /// `each_grows`, each checks the limit when it starts, and no victim frees its memory.
    fn small_victims(used_mib: usize, databases: usize, each_grows: bool) -> usize {
        let process = measured(1000 * MIB, used_mib * MIB, 0);
        let consumers = MemoryConsumers::new(100 * MIB);
        let bystander = start_operations(&consumers, &[("bystander", 2)]);
        let mut small = Vec::new();
        for number in 0..400 {
            let database = format!("busy{}", number % databases).leak();
            let operation =
                Arc::new(FakeOperation { database, bytes: MIB / 2, is_cancelled: false.into() });
            consumers.register(Arc::<FakeOperation>::downgrade(&operation));
            if each_grows {
                consumers.enforce(&process, Some(operation.as_ref()));
            }
            small.push(operation);
        }

        consumers.enforce(&process, Some(bystander[0].as_ref()));
        assert!(!bystander[0].is_ending());
        small.iter().filter(|operation| operation.is_ending()).count()
    }

    #[test]
    fn small_operations_of_many_tenants_are_cancelled_only_near_the_process_limit() {
        assert_eq!(small_victims(840, 40, true), 0);
        assert_eq!(small_victims(930, 40, false), 60);
    }

    #[test]
    fn small_operations_of_many_tenants_stop_growing_under_pressure() {
        assert_eq!(small_victims(860, 40, true), 200);
    }

    #[test]
    fn small_operations_of_one_tenant_obey_the_limit() {
        assert_eq!(small_victims(500, 1, false), 200);
    }

    #[test]
    fn tenant_cannot_grow_while_its_victims_hold_their_memory() {
        let process = ProcessMemory::unlimited();
        assert_eq!(victims(&process, &[("a", 5), ("a", 50), ("a", 60), ("a", 70)]), [5, 60, 70]);
        assert_eq!(victims(&process, &[("b", 5), ("a", 50), ("a", 60), ("a", 70)]), [60, 70]);
    }

    #[test]
    fn process_limit_applies_to_live_memory_only() {
        let sizes = [("a", 5), ("a", 30)];
        assert_eq!(victims(&measured(1000 * MIB, 920 * MIB, 0), &sizes), [30]);
        assert!(victims(&measured(1000 * MIB, 800 * MIB, 300 * MIB), &sizes).is_empty());
    }

    #[test]
    fn largest_operation_needs_room_to_double() {
        let process = measured(300 * MIB, 220 * MIB, 0);
        assert_eq!(victims(&process, &[("a", 5), ("a", 90)]), [90]);
        assert!(victims(&process, &[("a", 25), ("a", 70)]).is_empty());
    }

    #[test]
    fn no_operation_grows_beyond_the_process_limit() {
        let sizes = [("b", 2), ("b", 3), ("a", 50), ("a", 60), ("a", 0)];
        assert_eq!(victims(&measured(590 * MIB, 591 * MIB, 0), &sizes), [2, 50, 60]);
    }
}
