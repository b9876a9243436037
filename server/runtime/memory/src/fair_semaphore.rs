//! A semaphore that shares its permits fairly between tenants.
//!
//! A free permit goes to the waiting tenant that holds the fewest. Tenants that hold equally many
//! take turns, and each tenant's requests are served in order. A tenant therefore gains nothing from
//! sending more requests.
//!
//! Equal turns are unfair if one tenant's are much longer, because it takes another tenant's permit in each gap between
//! two turns. The permits of such an *overrunning* tenant therefore do not delay a tenant that holds none. That one gets
//! an extra permit, and the kernel shares the CPUs between their threads. Where the cost of each turn is measured, the
//! tenants can be ordered by [`VirtualTime`] instead.

use crate::tenant::Tenant;
use crate::virtual_time::VirtualTime;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, HashMap};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

/// A tenant counts as overrunning for this long after an overrun was reported or presumed.
const OVERRUN_PERIOD: Duration = Duration::from_secs(5);

/// Each extra permit takes a thread. Beside more overrunning tenants than this, all take turns.
const EXTRA_PERMITS_MAX: usize = 128;

/// How long permits are held, which determines whether one tenant may take all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PermitDuration {
    /// Permits are returned within milliseconds, so none needs to be kept free.
    TimeSlice,
    /// A tenant gets at most three quarters of the permits that the others leave.
    Unbounded,
}

#[derive(Clone)]
pub struct FairSemaphore(Arc<Mutex<State>>);

struct State {
    duration: PermitDuration,
    permits: usize,
    /// The number of permits that one tenant may hold.
    tenant_permits: usize,
    virtual_time: Option<Arc<VirtualTime>>,
    /// Can exceed `permits` after a resize or an overrun.
    held: usize,
    /// The tenants that hold or wait for a permit.
    tenants: HashMap<Tenant, TenantQueue>,
    /// A logical clock, which numbers requests and turns.
    clock: u64,
    /// When the queue last advanced or was empty.
    moved_at: Instant,
    /// The overrunning tenants, and when each stops counting as such.
    overrunning: HashMap<Tenant, Instant>,
}

struct TenantQueue {
    /// The tenant whose virtual time applies to this queue.
    payer: Tenant,
    held: usize,
    /// When the tenant arrived or was last granted a permit.
    last_turn: u64,
    /// The waiting requests in order. A request that is missing here has been granted.
    waiting: BTreeMap<QueuePosition, Waker>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum QueuePosition {
    Front(u64),
    Back(u64),
}

impl FairSemaphore {
    pub fn new(permits: usize, duration: PermitDuration) -> FairSemaphore {
        let state = State {
            duration,
            permits,
            tenant_permits: usize::MAX,
            virtual_time: None,
            held: 0,
            tenants: HashMap::new(),
            clock: 0,
            moved_at: Instant::now(),
            overrunning: HashMap::new(),
        };
        FairSemaphore(Arc::new(Mutex::new(state)))
    }

    /// Returns a semaphore of which each tenant holds at most one permit.
    pub fn one_per_tenant(permits: usize) -> FairSemaphore {
        let semaphore = FairSemaphore::new(permits, PermitDuration::Unbounded);
        semaphore.0.lock().tenant_permits = 1;
        semaphore
    }

    /// Returns a semaphore that serves the tenant with the earliest virtual time first.
    pub fn ordered_by(virtual_time: Arc<VirtualTime>, permits: usize) -> FairSemaphore {
        let semaphore = FairSemaphore::new(permits, PermitDuration::TimeSlice);
        semaphore.0.lock().virtual_time = Some(virtual_time);
        semaphore
    }

    /// Joins the queue at once, and returns a future for the permit. Dropping it leaves the queue.
    pub fn acquire(&self, tenant: Tenant) -> PendingPermit {
        self.acquire_for(tenant, tenant)
    }

    /// Like [`FairSemaphore::acquire`], in one of several queues that share the virtual time of `payer`.
    pub fn acquire_for(&self, payer: Tenant, queue: Tenant) -> PendingPermit {
        self.enqueue(payer, queue, QueuePosition::Back)
    }

    /// Like [`FairSemaphore::acquire`], but overtakes the tenant's ordinary requests. Other tenants keep their turns.
    pub fn acquire_first(&self, tenant: Tenant) -> PendingPermit {
        self.enqueue(tenant, tenant, QueuePosition::Front)
    }

    fn enqueue(
        &self,
        payer: Tenant,
        tenant: Tenant,
        position_at: fn(u64) -> QueuePosition,
    ) -> PendingPermit {
        let mut state = self.0.lock();
        if !state.has_waiters() {
            state.moved_at = Instant::now();
        }

        state.clock += 1;
        let position = position_at(state.clock);
        let empty =
            TenantQueue { payer, held: 0, last_turn: state.clock, waiting: BTreeMap::new() };
        let queue = state.tenants.entry(tenant).or_insert(empty);
        queue.waiting.insert(position, Waker::noop().clone());

        // Only the new request can have become eligible, and it needs no wake-up.
        state.grant_next();
        PendingPermit(Some(FairPermit { semaphore: self.clone(), tenant, position }))
    }

    pub fn try_acquire(&self, tenant: Tenant) -> Option<FairPermit> {
        match Pin::new(&mut self.acquire(tenant)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(permit) => Some(permit),
            Poll::Pending => None,
        }
    }

    pub fn available(&self) -> usize {
        self.0.lock().available()
    }

    /// Changes the number of permits. Those that are held remain valid.
    pub fn resize(&self, permits: usize) {
        let mut state = self.0.lock();
        state.permits = permits;
        grant_and_wake(state);
    }

    /// Reports that `tenant` has kept a permit for much longer than a time slice.
    pub fn report_overrun(&self, tenant: Tenant) {
        let mut state = self.0.lock();
        state.overrunning.insert(tenant, Instant::now() + OVERRUN_PERIOD);
        grant_and_wake(state);
    }

    /// Presumes that all holders are overrunning if the queue has stood still for `patience`. A holder can report its
    /// overrun only when that has ended.
    pub fn presume_overruns(&self, patience: Duration) {
        let mut guard = self.0.lock();
        let state = &mut *guard;
        if !state.has_waiters() || state.moved_at.elapsed() < patience {
            return;
        }

        let expiry = Instant::now() + OVERRUN_PERIOD;
        let holders = state.tenants.iter().filter(|(_, queue)| queue.held > 0);
        state.overrunning.extend(holders.map(|(tenant, _)| (*tenant, expiry)));
        grant_and_wake(guard);
    }

    /// Returns the number of permits that `tenant` holds.
    pub fn held_by(&self, tenant: Tenant) -> usize {
        self.0.lock().tenants.get(&tenant).map_or(0, |queue| queue.held)
    }

    pub fn waiting_count(&self) -> usize {
        self.0.lock().tenants.values().map(|queue| queue.waiting.len()).sum()
    }

    pub fn has_waiters(&self) -> bool {
        self.0.lock().has_waiters()
    }
}

/// Grants the available permits, and wakes their requests after releasing the lock.
fn grant_and_wake(mut state: MutexGuard<'_, State>) {
    state.overrunning.retain(|_, expiry| *expiry > Instant::now());

    let granted: Vec<Waker> = std::iter::from_fn(|| state.grant_next()).collect();
    drop(state);
    granted.into_iter().for_each(Waker::wake);
}

impl State {
    fn available(&self) -> usize {
        self.permits.saturating_sub(self.held)
    }

    fn has_waiters(&self) -> bool {
        self.tenants.values().any(|queue| !queue.waiting.is_empty())
    }

    /// Grants a permit to the next request, if it may have one, and returns its waker.
    fn grant_next(&mut self) -> Option<Waker> {
        let available = self.available();
        let overrunning = self.overrunning.keys().filter_map(|tenant| self.tenants.get(tenant));
        let held_by_overrunning: usize = overrunning.map(|queue| queue.held).sum();
        let is_at_limit = self.held >= self.permits + EXTRA_PERMITS_MAX;
        if self.held - held_by_overrunning >= self.permits || is_at_limit {
            return None;
        }

        // A tenant gets an extra permit only if it holds none.
        let tenant_permits = if available > 0 { self.tenant_permits } else { 1 };
        let eligible = self
            .tenants
            .values_mut()
            .filter(|queue| !queue.waiting.is_empty() && queue.held < tenant_permits);
        let time_of = |payer| self.virtual_time.as_ref().map(|time| time.time_of(payer));
        let queue =
            eligible.min_by_key(|queue| (time_of(queue.payer), queue.held, queue.last_turn))?;
        if self.duration == PermitDuration::Unbounded && queue.held >= 3 * available {
            return None;
        }

        if let Some(time) = &self.virtual_time {
            time.start_turn(queue.payer);
        }
        self.held += 1;
        self.clock += 1;
        self.moved_at = Instant::now();
        queue.held += 1;
        queue.last_turn = self.clock;
        queue.waiting.pop_first().map(|(_, waker)| waker)
    }
}

/// A permit, which is returned on drop.
pub struct FairPermit {
    semaphore: FairSemaphore,
    tenant: Tenant,
    position: QueuePosition,
}

impl FairPermit {
    /// Returns the tenant to which the permit is charged.
    pub fn tenant(&self) -> Tenant {
        self.tenant
    }
}

impl Drop for FairPermit {
    fn drop(&mut self) {
        let mut guard = self.semaphore.0.lock();
        let state = &mut *guard;
        let Some(queue) = state.tenants.get_mut(&self.tenant) else { return };

        // Inside a `PendingPermit`, the request may still be waiting.
        let waiting = queue.waiting.remove(&self.position);
        if waiting.is_none() {
            queue.held -= 1;
            state.held -= 1;
        }
        if queue.held == 0 && queue.waiting.is_empty() {
            state.tenants.remove(&self.tenant);
        }

        grant_and_wake(guard);
    }
}

/// A place in the queue of a [`FairSemaphore`].
pub struct PendingPermit(Option<FairPermit>);

impl Future for PendingPermit {
    type Output = FairPermit;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<FairPermit> {
        if let Some(request) = &self.0
            && let Some(queue) = request.semaphore.0.lock().tenants.get_mut(&request.tenant)
            && let Some(waker) = queue.waiting.get_mut(&request.position)
        {
            waker.clone_from(cx.waker());
            return Poll::Pending;
        }
        self.0.take().map_or(Poll::Pending, Poll::Ready)
    }
}

#[cfg(test)]
mod tests {
    use super::{FairPermit, FairSemaphore, PendingPermit, PermitDuration};
    use crate::Tenant;
    use std::pin::Pin;
    use std::task::{Context, Waker};

    fn take_all(semaphore: &FairSemaphore, database: &str) -> Vec<FairPermit> {
        std::iter::from_fn(|| semaphore.try_acquire(Tenant::of_database(database))).collect()
    }

    /// Returns the names of the requests in the order in which they are granted.
    fn order_of(mut waiting: Vec<(&str, PendingPermit)>) -> String {
        let mut context = Context::from_waker(Waker::noop());
        let mut order = String::new();
        while let Some(granted) = waiting
            .iter_mut()
            .position(|(_, permit)| Pin::new(permit).poll(&mut context).is_ready())
        {
            order.push_str(waiting.remove(granted).0);
        }
        order
    }

    #[test]
    fn tenants_take_turns_however_many_requests_they_send() {
        let semaphore = FairSemaphore::new(1, PermitDuration::TimeSlice);
        let blocker = take_all(&semaphore, "other");
        let requests = ["a", "a", "a", "a", "a", "b", "b", "c"];
        let waiting = requests.map(|name| (name, semaphore.acquire(Tenant::of_database(name))));
        drop(blocker);

        assert_eq!(order_of(waiting.into()), "abcabaaa");
    }

    #[test]
    fn tenant_at_its_own_limit_does_not_delay_others() {
        let semaphore = FairSemaphore::one_per_tenant(3);
        let first = take_all(&semaphore, "a");
        let waiting = semaphore.acquire(Tenant::of_database("a"));
        assert_eq!((first.len(), take_all(&semaphore, "b").len()), (1, 1));

        drop(first);
        assert_eq!(order_of(vec![("a", waiting)]), "a");
    }

    #[test]
    fn overrunning_tenant_does_not_delay_one_without_a_permit() {
        let (slow, other) = (Tenant::of_database("slow"), Tenant::of_database("other"));
        let semaphore = FairSemaphore::new(2, PermitDuration::TimeSlice);
        let _held = take_all(&semaphore, "slow");
        let _waiting =
            [semaphore.acquire(slow), semaphore.acquire(other), semaphore.acquire(other)];
        assert_eq!(semaphore.held_by(other), 0);

        semaphore.report_overrun(slow);
        assert_eq!((semaphore.held_by(slow), semaphore.held_by(other)), (2, 1));
    }

    #[test]
    fn overrunning_tenants_do_not_delay_each_other_up_to_a_limit() {
        let semaphore = FairSemaphore::new(2, PermitDuration::TimeSlice);
        let overrun_and_acquire = |number: usize| {
            let tenant = Tenant::of_database(&number.to_string());
            semaphore.report_overrun(tenant);
            semaphore.try_acquire(tenant)
        };

        let granted = Vec::from_iter((0..1000).map_while(overrun_and_acquire));
        assert_eq!(granted.len(), 2 + super::EXTRA_PERMITS_MAX);
    }

    #[test]
    fn resize_grants_new_permits_and_keeps_held_ones() {
        let semaphore = FairSemaphore::new(1, PermitDuration::TimeSlice);
        let first = take_all(&semaphore, "a");
        let waiting = semaphore.acquire(Tenant::of_database("b"));

        semaphore.resize(2);
        assert_eq!(semaphore.held_by(Tenant::of_database("b")), 1);

        semaphore.resize(1);
        drop(first);
        assert_eq!(semaphore.available(), 0);
        drop(waiting);
        assert_eq!(semaphore.available(), 1);
    }

    #[test]
    fn first_request_overtakes_only_its_own_tenant() {
        let semaphore = FairSemaphore::new(1, PermitDuration::TimeSlice);
        let blocker = take_all(&semaphore, "a");
        let [a, b] = ["a", "b"].map(Tenant::of_database);
        let waiting = vec![
            ("3", semaphore.acquire(a)),
            ("1", semaphore.acquire_first(a)),
            ("2", semaphore.acquire_first(a)),
            ("b", semaphore.acquire(b)),
            ("b", semaphore.acquire(b)),
        ];
        drop(blocker);

        assert_eq!(order_of(waiting), "1b2b3");
    }

    #[test]
    fn a_tenant_leaves_long_lived_permits_for_others() {
        let semaphore = FairSemaphore::new(64, PermitDuration::Unbounded);
        let held = ["a", "b", "c", "d", "e"].map(|database| take_all(&semaphore, database));
        assert_eq!(held.each_ref().map(Vec::len), [48, 12, 3, 1, 0]);

        let time_slices = FairSemaphore::new(64, PermitDuration::TimeSlice);
        assert_eq!(take_all(&time_slices, "a").len(), 64);
    }

    #[test]
    fn abandoned_requests_leave_nothing_behind() {
        let semaphore = FairSemaphore::new(1, PermitDuration::TimeSlice);
        let held = take_all(&semaphore, "a");
        let granted_later = semaphore.acquire(Tenant::of_database("b"));
        drop(semaphore.acquire(Tenant::of_database("c")));
        assert!(semaphore.has_waiters());

        drop(held);
        assert_eq!((semaphore.available(), semaphore.has_waiters()), (0, false));
        drop(granted_later);
        assert_eq!(semaphore.available(), 1);
        assert!(semaphore.0.lock().tenants.is_empty());
    }
}
