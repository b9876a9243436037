//! Helper threads, which run parts of a long computation on idle CPUs.
//!
//! Helpers are scoped threads, so they borrow the computation's data and never outlive the call
//! that started them. They work in short steps, and exit when other requests need their CPUs. The
//! computation's own thread must therefore be able to finish all the work alone.

use super::interruption::{CpuLease, Supervisor, current_supervisor, supervised};
use quire_errors::{Code, CommandError, Result};
use quire_memory::{MemoryAccount, MemoryBudget, Tenant};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::{self, Scope};

/// The number of timer ticks after which a recalled helper abandons its step.
const STEP_TICKS_MAX: u32 = 20;

/// An idle CPU that the current request has borrowed.
pub struct IdleCpu {
    lease: Box<dyn CpuLease>,
    request: Arc<dyn Supervisor>,
}

impl IdleCpu {
    /// Returns `None` if no CPU is idle, or the computation on this thread is too short or is
    /// itself a helper.
    pub fn borrow() -> Option<IdleCpu> {
        let request = current_supervisor()?;
        Some(IdleCpu { lease: request.idle_cpu()?, request })
    }
}

/// The helper threads of one computation.
pub struct Helpers<'scope, 'env> {
    scope: &'scope Scope<'scope, 'env>,
    /// Set when the helpers must stop. Each running helper holds one reference.
    is_over: Arc<AtomicBool>,
}

/// Runs `work`, which may start helpers. When it returns, the helpers are interrupted and joined.
pub fn with_helpers<'env, T>(work: impl for<'scope> FnOnce(&Helpers<'scope, 'env>) -> T) -> T {
    thread::scope(|scope| work(&Helpers { scope, is_over: Arc::default() }))
}

impl<'scope> Helpers<'scope, '_> {
    /// Starts a helper that calls `step` until it breaks or the CPU is recalled. A step that is
    /// interrupted fails at a `checkpoint`. If no thread can be created, the CPU is returned.
    pub fn start(&self, cpu: IdleCpu, mut step: impl FnMut() -> ControlFlow<()> + Send + 'scope) {
        let thread = cpu.lease.thread();
        let is_over = Arc::clone(&self.is_over);
        let helper = Arc::new(Helper { cpu, is_over, ticks: AtomicU32::new(0) });
        let account = MemoryAccount::current().unwrap_or_default();
        let tenant = Tenant::current();
        let _ = thread.spawn_scoped(self.scope, move || {
            let mut supervisor = Some(Arc::clone(&helper) as Arc<dyn Supervisor>);
            let mut measured_step = || account.enter(|| supervised(&mut supervisor, &mut step));
            helper.cpu.lease.run(&mut || {
                while tenant.enter(&mut measured_step).is_continue()
                    && !helper.is_over.load(Ordering::Relaxed)
                    && !helper.cpu.lease.is_recalled()
                {}
            });
        });
    }

    pub fn running(&self) -> usize {
        Arc::strong_count(&self.is_over).saturating_sub(1)
    }
}

impl Drop for Helpers<'_, '_> {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

/// Supervises a helper. The request's own thread notices kills and deadlines, and then stops it.
struct Helper {
    cpu: IdleCpu,
    is_over: Arc<AtomicBool>,
    /// Timer ticks since the current step began.
    ticks: AtomicU32,
}

impl Supervisor for Helper {
    fn on_start(&self) -> Result<()> {
        self.ticks.store(0, Ordering::Relaxed);
        self.on_tick()
    }

    fn on_tick(&self) -> Result<()> {
        self.cpu.lease.on_tick();

        let is_long = self.ticks.fetch_add(1, Ordering::Relaxed) >= STEP_TICKS_MAX;
        match self.is_over.load(Ordering::Relaxed) || is_long && self.cpu.lease.is_recalled() {
            true => Err(CommandError::new(Code::Interrupted, "the helper thread was stopped")),
            false => Ok(()),
        }
    }

    fn on_end(&self) {}

    fn on_growth(&self) -> Result<()> {
        self.cpu.request.on_growth()
    }

    fn may_allocate(&self, bytes: usize) -> bool {
        self.cpu.request.may_allocate(bytes)
    }

    fn on_refused_allocation(&self) -> CommandError {
        self.cpu.request.on_refused_allocation()
    }

    fn memory(&self) -> Option<&Arc<MemoryBudget>> {
        self.cpu.request.memory()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Unlimited;

    impl CpuLease for Unlimited {
        fn is_recalled(&self) -> bool {
            false
        }

        fn thread(&self) -> thread::Builder {
            thread::Builder::new()
        }
    }

    impl Supervisor for Unlimited {
        fn on_start(&self) -> Result<()> {
            Ok(())
        }

        fn on_tick(&self) -> Result<()> {
            Ok(())
        }

        fn on_end(&self) {}
    }

    #[test]
    fn helper_works_for_the_tenant_of_its_request() {
        let tenant = Tenant::of_database("shop");
        let cpu = IdleCpu { lease: Box::new(Unlimited), request: Arc::new(Unlimited) };
        let mut observed = None;
        let step = || {
            observed = Some(Tenant::current());
            ControlFlow::Break(())
        };

        tenant.enter(|| with_helpers(|helpers| helpers.start(cpu, step)));
        assert_eq!(observed, Some(tenant));
    }
}
