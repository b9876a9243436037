//! Reservations of memory for client requests.
//!
//! A running operation is measured and needs no reservation. Hold a [`MemoryCharge`] only for memory
//! that outlives the operation, or if there is a better reaction to a shortage than cancellation,
//! such as waiting or spilling. Grow it in coarse steps to limit contention.

use crate::consumers::{MemoryConsumer, MemoryConsumers};
use crate::fair_quota::{FairQuota, QuotaClaim};
use crate::process::{MemoryPressure, ProcessMemory};
use crate::spills::SpillCounters;
use crate::tenant::Tenant;
use parking_lot::Mutex;
use quire_errors::CommandError;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// When the process is near its limit, each tenant may still hold the budget divided by this.
const ALLOWANCE_DIVISOR: usize = 16;

/// One tenant can keep its overdraft for as long as it likes, so the others need a second one.
const OVERDRAFTS_MAX: usize = 2;

/// A category of memory use, reported separately in statistics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryUser {
    /// Connection buffers and requests that have been received but not yet executed.
    Connections,
    /// Replies that clients have not read yet.
    Replies,
    /// Pipeline stages that buffer documents, such as `$sort`, `$group` and `$sample`.
    Stages,
    /// Cursor state between batches, excluding pipeline stages.
    Cursors,
    /// Uncommitted transaction writes.
    Transactions,
}

impl MemoryUser {
    pub const ALL: [MemoryUser; 5] = [
        MemoryUser::Connections,
        MemoryUser::Replies,
        MemoryUser::Stages,
        MemoryUser::Cursors,
        MemoryUser::Transactions,
    ];

    pub fn name(self) -> &'static str {
        match self {
            MemoryUser::Connections => "connections",
            MemoryUser::Replies => "replies",
            MemoryUser::Stages => "stages",
            MemoryUser::Cursors => "cursors",
            MemoryUser::Transactions => "transactions",
        }
    }
}

/// The request memory limit and its current use by category.
#[derive(Debug)]
pub struct MemoryBudget {
    bytes_max: usize,
    used: AtomicUsize,
    users: [Share; MemoryUser::ALL.len()],
    quota: FairQuota,
    pub process: ProcessMemory,
    pub consumers: MemoryConsumers,
    pub spilled: SpillCounters,
    /// The tenants that have an [`Overdraft`].
    overdrawn: Mutex<BTreeSet<Tenant>>,
}

/// The bytes in use and the number of rejected reservations for one category of memory use.
#[derive(Debug, Default)]
struct Share {
    used: AtomicUsize,
    rejected: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryShare {
    pub user: MemoryUser,
    pub bytes: usize,
    pub rejected: u64,
}

impl Default for MemoryBudget {
    /// An unlimited budget, for use outside a server.
    fn default() -> MemoryBudget {
        MemoryBudget::new(usize::MAX)
    }
}

impl MemoryBudget {
    /// Returns a budget of `bytes_max` for requests, in a process without a limit.
    pub fn new(bytes_max: usize) -> MemoryBudget {
        MemoryBudget::in_process(bytes_max, ProcessMemory::unlimited())
    }

    pub fn in_process(bytes_max: usize, process: ProcessMemory) -> MemoryBudget {
        MemoryBudget {
            bytes_max,
            used: AtomicUsize::new(0),
            users: Default::default(),
            quota: FairQuota::new(bytes_max).with_minimum_share(),
            process,
            // Stages may reserve the whole budget, and their operations need some memory besides.
            consumers: MemoryConsumers::new(bytes_max.saturating_add(bytes_max / 4)),
            spilled: SpillCounters::default(),
            overdrawn: Mutex::default(),
        }
    }

    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns the reserved bytes of each tenant, up to the whole budget.
    pub fn reserved_by_tenant(&self) -> BTreeMap<Tenant, usize> {
        self.quota.holdings()
    }

    /// Returns true if idle operations should free memory, and running ones should use less.
    pub fn is_tight(&self) -> bool {
        self.used() > self.bytes_max / 2 || self.consumers.is_filling() || self.is_under_pressure()
    }

    /// Returns true if less than an eighth of the budget remains, or the process is near its limit.
    pub fn is_short(&self) -> bool {
        self.used() > self.bytes_max - self.bytes_max / 8 || self.is_under_pressure()
    }

    /// Returns true if a stage with this much memory should spill, before operations are cancelled.
    pub fn should_spill(&self, stage_bytes: usize) -> bool {
        let is_large = stage_bytes > self.bytes_max / ALLOWANCE_DIVISOR;
        self.consumers.is_filling() && (is_large || self.consumers.risks_cancellation(stage_bytes))
    }

    /// Returns by how much the memory that no cancellation would free exceeds what leaves room for large requests.
    pub fn shortage_bytes(&self) -> usize {
        self.process.shortage_bytes(self.consumers.bytes())
    }

    fn is_under_pressure(&self) -> bool {
        self.process.pressure() >= MemoryPressure::Spill
    }

    /// Measures the process and the running operations, and cancels operations if a limit is exceeded.
    /// `growing` is the operation that has just allocated, if any.
    pub fn enforce(&self, growing: Option<&dyn MemoryConsumer>) {
        self.consumers.enforce(&self.process, growing);
    }

    /// Returns whether `consumer` can allocate `bytes` more. The process must stay within its limit, and the consumer
    /// alone within the limit for all operations. Runs inside the allocator, so it neither allocates nor takes a lock.
    pub fn has_room(&self, consumer: &dyn MemoryConsumer, bytes: usize) -> bool {
        let Some(used_bytes) = consumer.memory_bytes() else { return true };
        let needed_bytes = used_bytes.saturating_add(bytes);
        if needed_bytes > self.consumers.bytes_max() {
            return false;
        }

        // The last measurement may not yet include the consumer's memory. Repeat it only if that matters.
        if !self.process.has_room(needed_bytes) {
            self.process.measure(|_| false);
        }
        self.process.has_room(bytes)
    }

    pub fn shares(&self) -> impl Iterator<Item = MemoryShare> {
        MemoryUser::ALL.into_iter().zip(&self.users).map(|(user, share)| MemoryShare {
            user,
            bytes: share.used.load(Ordering::Relaxed),
            rejected: share.rejected.load(Ordering::Relaxed),
        })
    }

    fn share(&self, user: MemoryUser) -> Option<&Share> {
        self.users.get(user as usize)
    }

    /// Returns how much the tenant may hold, given the memory of the process.
    fn tenant_bytes_max(&self, tenant: Tenant) -> usize {
        match self.process.pressure() {
            MemoryPressure::None | MemoryPressure::ShrinkCaches => usize::MAX,
            MemoryPressure::Spill | MemoryPressure::Cancel => {
                let allowance = self.bytes_max / ALLOWANCE_DIVISOR;
                if self.can_preempt(tenant) {
                    allowance.max(self.process.free_bytes())
                } else {
                    allowance
                }
            }
            MemoryPressure::OverLimit => 0,
        }
    }

    /// Returns whether cancellations would end the pressure before they reach this tenant.
    /// It may then use the free memory. The others could otherwise stay just below the threshold for cancellation, and starve it.
    fn can_preempt(&self, tenant: Tenant) -> bool {
        let preemptible_bytes = self.consumers.preemptible_bytes(tenant);
        self.process.pressure_without(preemptible_bytes) < MemoryPressure::Spill
    }

    /// Allocates a resident buffer for one of the tenant's messages, if the process has room for it.
    pub fn try_allocate(&self, tenant: Tenant, bytes: usize) -> Option<Vec<u8>> {
        self.process.try_allocate(bytes, self.consumers.preemptible_bytes(tenant))
    }

    /// Returns whether unread replies fill the budget, and this tenant holds more than its share.
    pub fn has_reply_backlog(&self, tenant: Tenant) -> bool {
        self.reply_bytes() > self.bytes_max && self.quota.is_exceeded_by(tenant)
    }

    /// Returns whether a reply that exceeds its tenant's share may still be kept. There is room for the writes
    /// that were running when the [backlog](MemoryBudget::has_reply_backlog) began, but not for thousands that were waiting.
    pub fn has_room_for_forced_replies(&self) -> bool {
        self.reply_bytes() <= self.bytes_max.saturating_mul(2)
    }

    fn reply_bytes(&self) -> usize {
        self.share(MemoryUser::Replies).map_or(0, |replies| replies.used.load(Ordering::Relaxed))
    }

    fn record(&self, user: MemoryUser, bytes: usize) {
        if bytes == 0 {
            return;
        }
        self.used.fetch_add(bytes, Ordering::Relaxed);
        self.share(user).map(|share| share.used.fetch_add(bytes, Ordering::Relaxed));
    }

    fn release(&self, user: MemoryUser, bytes: usize) {
        if bytes == 0 {
            return;
        }
        // Decrement the per-category usage first, so that its sum never exceeds the total.
        self.share(user).map(|share| share.used.fetch_sub(bytes, Ordering::AcqRel));
        self.used.fetch_sub(bytes, Ordering::AcqRel);
    }

    /// Lets one of the tenant's messages exceed the budget. This prevents a deadlock between messages
    /// that each hold part of the memory they need. Fails if the tenant already has an overdraft, too many
    /// others do, or the process is near its limit. Clients without a database get none: they need none, and could keep it from others.
    pub fn overdraw(self: &Arc<Self>, tenant: Tenant) -> Option<Overdraft> {
        let mut overdrawn = self.overdrawn.lock();
        if tenant.is_anonymous()
            || tenant == Tenant::WITHOUT_DATABASE
            || self.is_under_pressure()
            || overdrawn.len() >= OVERDRAFTS_MAX
            || overdrawn.contains(&tenant)
        {
            return None;
        }
        overdrawn.insert(tenant);
        Some(Overdraft { budget: self.clone(), tenant, bytes: 0 })
    }
}

/// A reservation for one message, released on drop. It is outside the tenant's share, so that it does not
/// make the tenant's smaller requests fail.
#[derive(Debug)]
pub struct Overdraft {
    budget: Arc<MemoryBudget>,
    tenant: Tenant,
    bytes: usize,
}

impl Overdraft {
    /// Moves the reservation to `tenant`, and raises it to `bytes`. Fails if that tenant has another one, or if the process
    /// has filled up since the overdraft was granted.
    #[must_use]
    pub fn try_hold(&mut self, tenant: Tenant, bytes: usize) -> bool {
        let preemptible_bytes = self.budget.consumers.preemptible_bytes(tenant);
        if !self.budget.process.has_room_for_messages(0, preemptible_bytes) {
            return false;
        }

        if tenant != self.tenant {
            let mut overdrawn = self.budget.overdrawn.lock();
            if overdrawn.contains(&tenant) {
                return false;
            }
            overdrawn.remove(&self.tenant);
            overdrawn.insert(tenant);
            self.tenant = tenant;
        }

        self.budget.record(MemoryUser::Connections, bytes.saturating_sub(self.bytes));
        self.bytes = self.bytes.max(bytes);
        true
    }
}

impl Drop for Overdraft {
    fn drop(&mut self) {
        self.budget.release(MemoryUser::Connections, self.bytes);
        self.budget.overdrawn.lock().remove(&self.tenant);
    }
}

/// A reservation from the memory budget, released on drop.
#[derive(Debug)]
pub struct MemoryCharge {
    budget: Arc<MemoryBudget>,
    user: MemoryUser,
    claim: QuotaClaim,
}

impl MemoryCharge {
    /// Returns an empty reservation for the current tenant.
    pub fn new(budget: &Arc<MemoryBudget>, user: MemoryUser) -> MemoryCharge {
        MemoryCharge { budget: budget.clone(), user, claim: budget.quota.empty_claim() }
    }

    pub fn budget(&self) -> &Arc<MemoryBudget> {
        &self.budget
    }

    pub fn bytes(&self) -> usize {
        self.claim.amount()
    }

    /// Resizes the memory reservation to `bytes`. If the budget is exhausted, returns false without
    /// changing it or counting a rejection, so the caller can fall back.
    #[must_use]
    pub fn try_hold(&mut self, bytes: usize) -> bool {
        self.try_hold_within(bytes, |share| share)
    }

    /// Like [`MemoryCharge::try_hold`], for a caller that can do with less, such as a batch. It leaves
    /// half of the tenant's share to those that cannot.
    #[must_use]
    pub fn try_hold_optional(&mut self, bytes: usize) -> bool {
        self.try_hold_within(bytes, |share| share / 2)
    }

    /// Like [`MemoryCharge::try_hold`], for a caller that can wait or spill. It leaves
    /// a quarter of the tenant's share to those that cannot.
    #[must_use]
    pub fn try_hold_deferrable(&mut self, bytes: usize) -> bool {
        self.try_hold_within(bytes, |share| share - share / 4)
    }

    /// Reserves from a small allowance that each tenant has even above the limit, so that an operator's
    /// short requests still run.
    #[must_use]
    pub fn try_hold_guaranteed(&mut self, bytes: usize) -> bool {
        const GUARANTEED_DIVISOR: usize = 128;
        let guaranteed = self.budget.bytes_max / GUARANTEED_DIVISOR;
        self.try_hold_within(bytes, |_| guaranteed)
    }

    fn try_hold_within(&mut self, bytes: usize, usable: impl FnOnce(usize) -> usize) -> bool {
        if bytes <= self.bytes() {
            self.hold_anyway(bytes);
            return true;
        }

        let more = bytes - self.bytes();
        let bytes_max = self.budget.tenant_bytes_max(self.claim.tenant());
        let is_granted = self.claim.try_grow(more, |share| usable(share.min(bytes_max)));
        if is_granted {
            self.budget.record(self.user, more);
        }
        is_granted
    }

    /// Resizes the memory reservation to `bytes`, or fails and counts a rejection.
    pub fn hold(&mut self, bytes: usize) -> Result<(), MemoryExhausted> {
        if self.try_hold(bytes) { Ok(()) } else { Err(self.reject()) }
    }

    /// Counts a rejection and returns its error.
    pub fn reject(&self) -> MemoryExhausted {
        let budget = &self.budget;
        budget.share(self.user).map(|share| share.rejected.fetch_add(1, Ordering::Relaxed));
        if budget.is_under_pressure() {
            let process = &budget.process;
            return MemoryExhausted::Process {
                used: process.used_bytes(),
                bytes_max: process.limit_bytes(),
            };
        }
        MemoryExhausted::Requests { used: budget.used(), bytes_max: budget.bytes_max }
    }

    /// Resizes the reservation even beyond the limit. Use for memory that is already allocated, or
    /// for tiny amounts that administrative commands need.
    pub fn hold_anyway(&mut self, bytes: usize) {
        self.budget.record(self.user, bytes.saturating_sub(self.bytes()));
        self.budget.release(self.user, self.bytes().saturating_sub(bytes));
        self.claim.resize(bytes);
    }
}

impl Drop for MemoryCharge {
    fn drop(&mut self) {
        self.hold_anyway(0);
    }
}

/// The limit that refused a reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryExhausted {
    Requests { used: usize, bytes_max: usize },
    Process { used: usize, bytes_max: usize },
}

impl fmt::Display for MemoryExhausted {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MemoryExhausted::Requests { used, bytes_max } => write!(
                out,
                "request memory limit reached: {used} of {bytes_max} bytes in use \
                 (memory.requestsGB); try again later"
            ),
            MemoryExhausted::Process { used, bytes_max } => write!(
                out,
                "the server is near its memory limit: {used} of {bytes_max} bytes in use \
                 (memory.limitGB); try again later"
            ),
        }
    }
}

impl From<MemoryExhausted> for CommandError {
    fn from(rejected: MemoryExhausted) -> CommandError {
        CommandError::overloaded(rejected.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::{MemoryBudget, MemoryCharge, MemoryExhausted, MemoryUser};
    use crate::consumers::tests::start_operations;
    use crate::process::tests::measured;
    use crate::{ChildMemory, Tenant};
    use std::sync::Arc;

    fn bytes_of(budget: &MemoryBudget, user: MemoryUser) -> usize {
        budget.shares().find(|share| share.user == user).expect("the category should exist").bytes
    }

    #[test]
    fn each_tenant_leaves_a_share_for_the_others() {
        let budget = Arc::new(MemoryBudget::new(1600));
        let fill = |database: &str| {
            let mut charge = Tenant::of_database(database)
                .enter(|| MemoryCharge::new(&budget, MemoryUser::Cursors));
            while charge.try_hold(charge.bytes() + 5) {}
            charge
        };

        let mut charges = ["a", "a", "b", "c"].map(fill);
        assert_eq!(charges.each_ref().map(MemoryCharge::bytes), [1600, 0, 400, 265]);

        charges[0].hold_anyway(5000);
        assert_eq!(fill("d").bytes(), 200, "a forced charge must not affect other tenants");

        charges[2].hold_anyway(0);
        assert_eq!(fill("b").bytes(), 265);

        drop(charges);
        assert_eq!(budget.used(), 0);
        assert_eq!(fill("a").bytes(), 1600);
    }

    #[test]
    fn process_near_its_limit_refuses_reservations() {
        let budget = Arc::new(MemoryBudget::in_process(250, measured(1000, 870, 0)));
        let refused = MemoryCharge::new(&budget, MemoryUser::Stages).hold(50);

        assert_eq!(refused, Err(MemoryExhausted::Process { used: 870, bytes_max: 1000 }));
        assert!(budget.is_tight() && budget.overdraw(Tenant::of_database("a")).is_none());
    }

    #[test]
    fn operations_of_a_heavier_tenant_do_not_refuse_reservations() {
        const MIB: usize = 1 << 20;
        let can_reserve = |used_mib: usize, operations: &[(&'static str, usize)]| {
            let process = measured(1000 * MIB, used_mib * MIB, 0);
            let budget = Arc::new(MemoryBudget::in_process(250 * MIB, process));
            let _running = start_operations(&budget.consumers, operations);
            budget.enforce(None);

            let own = Tenant::of_database("own");
            let mut charge = own.enter(|| MemoryCharge::new(&budget, MemoryUser::Cursors));
            assert!(budget.overdraw(own).is_none());
            charge.try_hold(50 * MIB)
        };

        assert!(can_reserve(890, &[("other", 50), ("other", 50), ("own", 30)]));
        assert!(!can_reserve(890, &[("other", 50), ("other", 50), ("own", 70)]));
        assert!(!can_reserve(890, &[("own", 100)]));
        assert!(can_reserve(890, &[("a", 15), ("b", 15), ("c", 15), ("d", 15)]));
        assert!(!can_reserve(960, &[("other", 300)]));
        assert!(!can_reserve(1010, &[("other", 300)]));
    }

    #[test]
    fn idle_tenant_is_refused_only_in_a_shortage() {
        const MIB: usize = 1 << 20;
        for used_mib in 750..950 {
            for operation_mib in [0, 1, 10, 19, 20, 50, 150] {
                let process = measured(1000 * MIB, used_mib * MIB, 0);
                let budget = Arc::new(MemoryBudget::in_process(250 * MIB, process));
                let sizes = ["a", "b", "c", "d", "e", "f"].map(|name| (name, operation_mib));
                let _running = start_operations(&budget.consumers, &sizes);
                budget.enforce(None);

                let is_granted = MemoryCharge::new(&budget, MemoryUser::Cursors).try_hold(50 * MIB);
                let has_shortage = budget.shortage_bytes() > 0;
                assert!(is_granted || has_shortage, "{used_mib} MiB with {sizes:?}");
            }
        }
    }

    #[test]
    fn charge_counts_until_dropped() {
        let budget = Arc::new(MemoryBudget::new(100));
        let mut sort = MemoryCharge::new(&budget, MemoryUser::Stages);
        let mut cursor = MemoryCharge::new(&budget, MemoryUser::Cursors);
        assert!(sort.try_hold(40) && cursor.try_hold(50));
        assert_eq!((budget.used(), bytes_of(&budget, MemoryUser::Stages)), (90, 40));
        assert!(sort.try_hold(10));
        assert_eq!((budget.used(), bytes_of(&budget, MemoryUser::Stages)), (60, 10));
        drop(cursor);
        assert_eq!((budget.used(), bytes_of(&budget, MemoryUser::Cursors)), (10, 0));
        drop(sort);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn rejected_charge_keeps_its_size() {
        let budget = Arc::new(MemoryBudget::new(100));
        let mut old = MemoryCharge::new(&budget, MemoryUser::Stages);
        let mut new = MemoryCharge::new(&budget, MemoryUser::Replies);
        assert!(old.try_hold(90) && new.try_hold(10));
        assert!(!new.try_hold(11));
        let error = quire_errors::CommandError::from(new.hold(usize::MAX).unwrap_err());
        assert_eq!(error.labels(), ["SystemOverloadedError", "RetryableError"]);
        assert_eq!((new.bytes(), budget.used()), (10, 100));
        let rejected: Vec<u64> = budget.shares().map(|share| share.rejected).collect();
        assert_eq!(rejected, [0, 1, 0, 0, 0]);
        new.hold_anyway(50);
        assert_eq!(budget.used(), 140, "a forced charge must count beyond the limit");
        assert!(!old.try_hold(91) && old.try_hold(80), "shrinking must always succeed");
    }

    #[test]
    fn two_tenants_can_each_have_one_overdraft() {
        let budget = Arc::new(MemoryBudget::new(100));
        let [a, b, c] = ["a", "b", "c"].map(Tenant::of_database);
        assert!(budget.overdraw(Tenant::ANONYMOUS).is_none());
        assert!(budget.overdraw(Tenant::ANONYMOUS_EXPENSIVE).is_none());
        assert!(budget.overdraw(Tenant::WITHOUT_DATABASE).is_none());

        let mut first = budget.overdraw(a).unwrap();
        assert!(first.try_hold(a, 500) && budget.overdraw(a).is_none());
        assert!(a.enter(|| MemoryCharge::new(&budget, MemoryUser::Cursors)).try_hold(100));

        let mut second = budget.overdraw(b).unwrap();
        assert!(budget.overdraw(c).is_none() && !second.try_hold(a, 300));

        drop(first);
        assert!(second.try_hold(a, 300) && budget.overdraw(b).is_some());
        assert_eq!(budget.used(), 300);
    }

    #[test]
    fn overdraft_stops_growing_in_a_full_process() {
        let budget = Arc::new(MemoryBudget::in_process(250, measured(1000, 500, 0)));
        let tenant = Tenant::of_database("a");
        let mut overdraft = budget.overdraw(tenant).unwrap();

        let _large_child = ChildMemory::new(&budget.process.children, || 400);
        assert!(overdraft.try_hold(tenant, 300));
        let _small_child = ChildMemory::new(&budget.process.children, || 1);
        assert!(!overdraft.try_hold(tenant, 310));
    }

    #[test]
    fn concurrent_charges_respect_limit_and_release() {
        let budget = Arc::new(MemoryBudget::new(1000));
        std::thread::scope(|scope| {
            for thread in 1..=4 {
                let budget = &budget;
                scope.spawn(move || {
                    for round in 0..1000 {
                        let mut charge = MemoryCharge::new(budget, MemoryUser::Stages);
                        if charge.try_hold(thread * 100 + round % 100) {
                            assert!(bytes_of(budget, MemoryUser::Stages) <= 1000);
                        }
                    }
                });
            }
        });
        assert_eq!(budget.used(), 0);
    }
}
