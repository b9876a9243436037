//! Virtual time, which orders tenants by their recent CPU time (start-time fair queueing).
//!
//! Each tenant has a time, which advances by the CPU time that it uses. The waiting tenant with the earliest time has the
//! next turn, and the shared time then advances to its own. Tenants that keep waiting therefore get equal CPU time,
//! whatever the length and the number of their steps.
//!
//! A tenant that uses less falls behind the shared time, but only by a small credit. It needs no turn while it is behind.
//!
//! The clients of all databases depend on handshakes, so an equal share is too little for those. Whatever another tenant
//! is charged, a fraction of it is refunded to them. Their share then has a lower bound, however many tenants wait.

use crate::tenant::Tenant;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The CPU time that an idle tenant can save.
const CREDIT_MICROS: u64 = 5000;

/// The cost of waiting for a turn and granting it, which is not part of any step.
const TURN_MICROS: u64 = 20;

/// The tenants that serve ordinary handshakes, which include the drivers' monitoring.
const HANDSHAKE_TENANTS: [Tenant; 2] = [Tenant::CONNECTING, Tenant::ANONYMOUS];

/// Beyond an equal share, each of them may use one part of CPU time for this many parts that the other tenants use.
const HANDSHAKE_DIVISOR: u64 = 4;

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
        let micros = cpu_time.as_micros() as u64;
        let shared = self.shared.load(Ordering::Relaxed);
        let advance = |own: u64| {
            let charged = own.max(shared - CREDIT_MICROS) + micros;
            let limited = charged.min(shared + lead_max.as_micros() as u64);
            limited.max(own)
        };
        self.slot(tenant).update(Ordering::Relaxed, Ordering::Relaxed, advance);
        self.refund_handshakes(tenant, micros);
    }

    pub(crate) fn time_of(&self, tenant: Tenant) -> u64 {
        self.slot(tenant).load(Ordering::Relaxed)
    }

    /// Records that the tenant, which is the earliest of those that wait, has been given a turn.
    pub(crate) fn start_turn(&self, tenant: Tenant) {
        let start = self.slot(tenant).fetch_add(TURN_MICROS, Ordering::Relaxed);
        self.shared.fetch_max(start, Ordering::Relaxed);
        self.refund_handshakes(tenant, TURN_MICROS);
    }

    /// Moves the handshake tenants back by their part of the time that `charged` has used, up to their credit.
    fn refund_handshakes(&self, charged: Tenant, micros: u64) {
        if HANDSHAKE_TENANTS.contains(&charged) {
            return;
        }

        let earliest = self.shared.load(Ordering::Relaxed) - CREDIT_MICROS;
        let refund = |own: u64| own.saturating_sub(micros / HANDSHAKE_DIVISOR).max(earliest);
        for tenant in HANDSHAKE_TENANTS {
            self.slot(tenant).update(Ordering::Relaxed, Ordering::Relaxed, refund);
        }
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

    /// A tenant that always has requests waiting.
    struct Load {
        tenant: Tenant,
        step_micros: u64,
        requests: usize,
        queues: usize,
    }

    impl Load {
        fn of_database(number: usize, step_micros: u64) -> Load {
            let tenant = Tenant::of_database(&number.to_string());
            Load { tenant, step_micros, requests: 3, queues: 1 }
        }
    }

    /// Simulates two workers, and returns each load's fraction of the CPU time.
    fn shares(loads: &[Load], duration: Duration) -> Vec<f64> {
        let time = Arc::new(VirtualTime::default());
        let turns = FairSemaphore::ordered_by(time.clone(), 2);
        let join = |load: usize, request: usize| {
            let Load { tenant, queues, .. } = loads[load];
            turns.acquire_for(tenant, tenant.part(&(request % queues).to_string()))
        };

        let mut waiting = Vec::new();
        for (number, load) in loads.iter().enumerate() {
            waiting
                .extend((0..load.requests).map(|request| (number, request, join(number, request))));
        }

        let mut used = vec![Duration::ZERO; loads.len()];
        while used.iter().sum::<Duration>() < duration {
            for (load, request, pending) in &mut waiting {
                let context = &mut Context::from_waker(Waker::noop());
                let Poll::Ready(turn) = Pin::new(&mut *pending).poll(context) else { continue };

                let step = Duration::from_micros(loads[*load].step_micros);
                time.charge(loads[*load].tenant, step, LEAD_MAX);
                used[*load] += step;
                *pending = join(*load, *request);
                drop(turn);
            }
        }
        used.iter().map(|used| used.div_duration_f64(duration)).collect()
    }

    #[test]
    fn waiting_tenants_get_equal_cpu_time() {
        // A tenant gains nothing from longer steps, more requests or more queues.
        let loads = [
            Load::of_database(0, 250),
            Load { requests: 40, ..Load::of_database(1, 4000) },
            Load { requests: 9, queues: 9, ..Load::of_database(2, 90_000) },
        ];

        let shares = shares(&loads, Duration::from_secs(6));
        assert!(shares.iter().all(|share| (0.28..0.4).contains(share)), "{shares:?}");
    }

    #[test]
    fn share_of_handshakes_is_bounded_beside_any_number_of_databases() {
        for (databases, step_micros) in [(1, 4000), (16, 4000), (16, 100), (200, 1000)] {
            let flood =
                Load { tenant: Tenant::ANONYMOUS, step_micros: 60, requests: 64, queues: 64 };
            let others = (0..databases).map(|number| Load::of_database(number, step_micros));
            let loads = Vec::from_iter([flood].into_iter().chain(others));

            let share = shares(&loads, Duration::from_secs(3))[0];
            assert!((0.14..0.55).contains(&share), "{share} beside {databases} databases");
        }
    }

    #[test]
    fn no_database_shares_the_time_of_handshakes() {
        let time = VirtualTime::default();
        for number in 0..50_000 {
            time.charge(Tenant::of_database(&number.to_string()), 2 * CREDIT, LEAD_MAX);
            assert!(!time.is_ahead(Tenant::ANONYMOUS) && !time.is_ahead(Tenant::CONNECTING));
        }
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
