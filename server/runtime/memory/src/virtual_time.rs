//! Virtual time, which orders tenants by their recent CPU time (start-time fair queueing).
//!
//! Each tenant has a time, which advances by the CPU time that it uses. The waiting tenant with the earliest time has the
//! next turn, and the shared time then advances to its own. Tenants that keep waiting therefore get equal CPU time,
//! whatever the length and the number of their steps.
//!
//! A tenant that uses less falls behind the shared time, but only by a small credit. It needs no turn while it is behind.

use crate::tenant::Tenant;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The CPU time that an idle tenant can save.
const CREDIT_MICROS: u64 = 5000;

/// The cost of a turn itself. A tenant therefore cannot stay first with steps that are too short to be charged.
const TURN_MICROS: u64 = 20;

/// Tenants that share a slot share their CPU time.
const SLOTS: usize = 4096;

/// All times are in microseconds.
pub struct VirtualTime {
    shared: AtomicU64,
    tenants: [AtomicU64; SLOTS],
}

impl Default for VirtualTime {
    fn default() -> VirtualTime {
        let tenants = [const { AtomicU64::new(0) }; SLOTS];
        VirtualTime { shared: AtomicU64::new(CREDIT_MICROS), tenants }
    }
}

impl VirtualTime {
    /// Returns whether the tenant has used more than its share.
    pub fn is_ahead(&self, tenant: Tenant) -> bool {
        self.time_of(tenant) > self.shared.load(Ordering::Relaxed)
    }

    /// Advances the tenant's time by `cpu_time`, but not beyond `lead_max` after the shared time.
    pub fn charge(&self, tenant: Tenant, cpu_time: Duration, lead_max: Duration) {
        let shared = self.shared.load(Ordering::Relaxed);
        let advance = |own: u64| {
            let charged = own.max(shared - CREDIT_MICROS) + cpu_time.as_micros() as u64;
            let limited = charged.min(shared + lead_max.as_micros() as u64);
            limited.max(own)
        };
        self.slot(tenant).update(Ordering::Relaxed, Ordering::Relaxed, advance);
    }

    pub(crate) fn time_of(&self, tenant: Tenant) -> u64 {
        self.slot(tenant).load(Ordering::Relaxed)
    }

    /// Records that the tenant, which is the earliest of those that wait, has been given a turn.
    pub(crate) fn start_turn(&self, tenant: Tenant) {
        let start = self.slot(tenant).fetch_add(TURN_MICROS, Ordering::Relaxed);
        self.shared.fetch_max(start, Ordering::Relaxed);
    }

    fn slot(&self, tenant: Tenant) -> &AtomicU64 {
        &self.tenants[tenant.slot(SLOTS)]
    }
}

#[cfg(test)]
mod tests {
    use super::{CREDIT_MICROS, VirtualTime};
    use crate::{FairSemaphore, Tenant};
    use std::pin::Pin;
    use std::sync::Arc;
    use std::task::{Context, Poll, Waker};
    use std::time::Duration;

    const LEAD_MAX: Duration = Duration::from_secs(1);
    const CREDIT: Duration = Duration::from_micros(CREDIT_MICROS);

    #[test]
    fn waiting_tenants_get_equal_cpu_time() {
        let time = Arc::new(VirtualTime::default());
        let turns = FairSemaphore::ordered_by(time.clone(), 2);

        // A tenant gains nothing from longer steps, more requests or more queues.
        let steps = [250, 4000, 90_000].map(Duration::from_micros);
        let tenant = |number: usize| Tenant::of_database(&number.to_string());
        let join = |number: usize, queue: usize| {
            turns.acquire_for(tenant(number), tenant(number).part(&queue.to_string()))
        };
        let requests = [(0, 0); 5].into_iter().chain([(1, 0); 40]).chain((0..9).map(|n| (2, n)));
        let mut waiting =
            Vec::from_iter(requests.map(|(number, queue)| (number, queue, join(number, queue))));

        let mut used = [Duration::ZERO; 3];
        while used.iter().sum::<Duration>() < Duration::from_secs(6) {
            for (number, queue, pending) in &mut waiting {
                let context = &mut Context::from_waker(Waker::noop());
                let Poll::Ready(turn) = Pin::new(&mut *pending).poll(context) else { continue };
                drop(turn);
                time.charge(tenant(*number), steps[*number], LEAD_MAX);
                used[*number] += steps[*number];
                *pending = join(*number, *queue);
            }
        }

        assert!(used.iter().all(|used| (1700..2400).contains(&used.as_millis())), "{used:?}");
    }

    #[test]
    fn credit_and_lead_are_limited() {
        let time = VirtualTime::default();
        let [busy, idle] = ["busy", "idle"].map(Tenant::of_database);
        time.charge(busy, 100 * LEAD_MAX, LEAD_MAX);
        assert_eq!(time.time_of(busy), (CREDIT + LEAD_MAX).as_micros() as u64);

        time.start_turn(busy);
        assert!(time.is_ahead(busy));

        time.charge(idle, CREDIT, LEAD_MAX);
        assert!(!time.is_ahead(idle));
        time.charge(idle, CREDIT, LEAD_MAX);
        assert!(time.is_ahead(idle));
    }
}
