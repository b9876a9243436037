//! Cooperative interruption and yielding for long computations.
//!
//! Every loop over client-controlled data calls [`checkpoint`], which asks the request's
//! [`Supervisor`] whether to continue. [`supervised`] installs the supervisor in a thread-local, so
//! it need not be passed as an argument.
//!
//! This module reads no clock. Instead, the process increments a global tick counter (`EPOCH`)
//! every few milliseconds while any computation runs. Until that counter changes, or the thread has
//! allocated another MiB, a call to [`checkpoint`] costs only three loads.

use super::abort::try_abort;
use quire_allocator::{MemoryAccount, has_allocated_step, start_step};
use quire_errors::{CommandError, Result};
use quire_memory::unchecked_growth::end_turn;
use quire_memory::{MemoryBudget, Tenant};
use std::cell::{Cell, RefCell};
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;

/// Schedules and interrupts the computations of one request.
pub trait Supervisor: Send + Sync {
    /// Called at the first interruption check of a computation. From then until the computation
    /// ends, the supervisor must keep calling [`advance_epoch`] periodically.
    fn on_start(&self) -> Result<()>;

    /// Called at the first interruption check after each timer tick. Fails if the computation must
    /// stop, and may block until it is allowed to continue. A failure must persist until
    /// [`Supervisor::on_end`]: code that stops early relies on a later check to report the error.
    fn on_tick(&self) -> Result<()>;

    /// Called when the computation finishes or is suspended and releases the thread.
    fn on_end(&self);

    /// Called regularly while the computation waits for the disk. Fails if it must stop, and never blocks.
    fn on_wait(&self) -> Result<()> {
        Ok(())
    }

    /// Called after each MiB that the computation allocates. Fails if it may not allocate more.
    /// Must not wait for other computations.
    fn on_growth(&self) -> Result<()> {
        Ok(())
    }

    /// Called by the allocator if the computation has long been growing without [`Supervisor::on_growth`].
    /// Returns whether it may allocate `bytes` more. Must neither allocate nor take a lock.
    fn may_allocate(&self, _bytes: usize) -> bool {
        true
    }

    /// Cancels a computation that a failed allocation has aborted, and returns its error.
    fn on_refused_allocation(&self) -> CommandError {
        CommandError::overloaded("the server is out of memory")
    }

    /// The tenant whose share of the CPUs the computation uses.
    fn tenant(&self) -> Tenant {
        Tenant::ANONYMOUS
    }

    /// Called when the computation spills to disk.
    fn on_spill(&self) {}

    /// Called when the thread starts waiting for another process. The thread uses no CPU until its
    /// next interruption check.
    fn blocked(&self) {}

    /// The server's memory budget.
    fn memory(&self) -> Option<&Arc<MemoryBudget>> {
        None
    }

    /// Lends an idle CPU to the computation on this thread, if it has run long enough to need one.
    fn idle_cpu(&self) -> Option<Box<dyn CpuLease>> {
        None
    }
}

/// The right to run one helper thread on an idle CPU. Dropping it returns the CPU.
pub trait CpuLease: Send + Sync {
    /// Returns whether other requests need the CPU.
    fn is_recalled(&self) -> bool;

    /// Returns the configuration of the helper thread.
    fn thread(&self) -> thread::Builder;

    /// Runs the helper's work, on its thread.
    fn run(&self, work: &mut dyn FnMut()) {
        work();
    }

    /// Called at the helper's first interruption check in each step, and after each timer tick.
    fn on_tick(&self) {}
}

/// A global counter that advances every few milliseconds to trigger interruption checks. Always
/// odd, so it never equals `NOT_STARTED` or `MUST_POLL`.
static EPOCH: AtomicU32 = AtomicU32::new(1);

/// The value of `LAST_EPOCH` before a computation makes its first interruption check.
const NOT_STARTED: u32 = 0;

/// The value of `LAST_EPOCH` with which the next checkpoint does not wait for a tick.
const MUST_POLL: u32 = 2;

/// With this much data, the step to the next checkpoint can be long, such as copying or hashing it.
const LONG_STEP_BYTES: usize = 4 << 20;

thread_local! {
    static EXPECTS_LONG_STEP: Cell<bool> = const { Cell::new(false) };
    /// The value of the global tick counter `EPOCH` when this thread last checked for interruption.
    static LAST_EPOCH: Cell<u32> = const { Cell::new(NOT_STARTED) };
    static SUPERVISOR: RefCell<Option<Arc<dyn Supervisor>>> = const { RefCell::new(None) };
}

/// Advances the global tick counter, so that the next [`checkpoint`] on each thread checks whether
/// its request should yield or stop.
pub fn advance_epoch() {
    EPOCH.fetch_add(2, Ordering::Relaxed);
}

/// Fails if the computation has been interrupted. Call it in every loop or recursion whose extent
/// the client controls.
#[inline]
pub fn checkpoint() -> Result<()> {
    if is_checkpoint_due() { poll_supervisor() } else { Ok(()) }
}

#[inline]
pub(super) fn is_checkpoint_due() -> bool {
    LAST_EPOCH.get() != EPOCH.load(Ordering::Relaxed) || has_allocated_step()
}

/// Gives other clients a chance to run. Use it instead of [`checkpoint`] in a loop that cannot
/// return an error. An interrupted computation is aborted, because it would no longer yield its CPU.
/// Where it cannot be aborted, the next call to [`checkpoint`] reports the interruption.
#[inline]
pub fn yield_point() {
    if let Err(error) = checkpoint() {
        try_abort(error);
    }
}

/// Makes the next [`checkpoint`] leave a thread that serves other clients.
pub(super) fn announce_long_step() {
    EXPECTS_LONG_STEP.set(true);
    if LAST_EPOCH.get() != NOT_STARTED {
        LAST_EPOCH.set(MUST_POLL);
    }
}

/// A checkpoint before a long step that cannot be interrupted. It leaves a thread that serves other clients.
#[cold]
pub(crate) fn checkpoint_before_long_step() -> Result<()> {
    if current_supervisor().is_none() {
        return Ok(());
    }

    announce_long_step();
    checkpoint()
}

/// Returns whether the next checkpoint may be far away. Call it in [`Supervisor::on_tick`].
pub fn expects_long_step() -> bool {
    EXPECTS_LONG_STEP.get()
}

#[cold]
fn poll_supervisor() -> Result<()> {
    let epoch = EPOCH.load(Ordering::Relaxed);
    let Some(supervisor) = current_supervisor() else {
        start_step();
        LAST_EPOCH.set(epoch);
        return Ok(());
    };

    // Check the memory first, because the supervisor may block.
    let answer = check_growth(supervisor.as_ref()).and_then(|()| match LAST_EPOCH.get() {
        NOT_STARTED if expects_long_step() => {
            supervisor.on_start().and_then(|()| supervisor.on_tick())
        }
        NOT_STARTED => supervisor.on_start(),
        last_epoch if last_epoch != epoch => supervisor.on_tick(),
        _ => Ok(()),
    });
    EXPECTS_LONG_STEP.set(false);

    // After an interruption, force the next checkpoint to poll again, in case this error is
    // ignored.
    LAST_EPOCH.set(if answer.is_ok() { epoch } else { MUST_POLL });
    answer
}

/// Fails if the computation has allocated another MiB, and may not keep it. The step continues after a
/// failure, so that the next abort point stops code that ignores the error.
pub(super) fn check_growth(supervisor: &dyn Supervisor) -> Result<()> {
    if has_allocated_step() {
        supervisor.on_growth()?;
        start_step();
        if MemoryAccount::current().is_some_and(|account| account.bytes() >= LONG_STEP_BYTES) {
            announce_long_step();
        }
    }
    end_turn();
    Ok(())
}

/// Reports a spill to disk to the [`Supervisor`] of the request that runs on this thread.
pub(crate) fn note_disk_use() {
    SUPERVISOR.with_borrow(|supervisor| supervisor.iter().for_each(|it| it.on_spill()));
}

/// Reports that this thread is waiting for another process, so that the scheduler lets other work
/// run. Call it after a [`checkpoint`], and repeatedly while the wait lasts.
pub fn note_blocked() {
    if let Some(supervisor) = SUPERVISOR.with_borrow(Option::clone) {
        supervisor.blocked();
    }
}

/// Returns the memory budget of the request that runs on this thread.
pub fn current_budget() -> Option<Arc<MemoryBudget>> {
    current_supervisor()?.memory().cloned()
}

/// Returns the supervisor of the request that runs on this thread.
pub(super) fn current_supervisor() -> Option<Arc<dyn Supervisor>> {
    SUPERVISOR.with_borrow(Option::clone)
}

/// Runs `compute` with `supervisor` installed on this thread, and returns the supervisor to the
/// caller afterwards.
pub fn supervised<T>(
    supervisor: &mut Option<Arc<dyn Supervisor>>,
    compute: impl FnOnce() -> T,
) -> T {
    let _restored = Supervision::begin(supervisor);
    compute()
}

struct Supervision<'s> {
    previous: &'s mut Option<Arc<dyn Supervisor>>,
    previous_epoch: u32,
}

impl Supervision<'_> {
    fn begin(supervisor: &mut Option<Arc<dyn Supervisor>>) -> Supervision<'_> {
        SUPERVISOR.with_borrow_mut(|current| mem::swap(current, supervisor));
        Supervision { previous: supervisor, previous_epoch: LAST_EPOCH.replace(NOT_STARTED) }
    }
}

impl Drop for Supervision<'_> {
    fn drop(&mut self) {
        EXPECTS_LONG_STEP.set(false);
        let last_epoch = LAST_EPOCH.replace(self.previous_epoch);
        SUPERVISOR.with_borrow_mut(|current| mem::swap(current, self.previous));
        if last_epoch != NOT_STARTED
            && let Some(supervisor) = self.previous
        {
            supervisor.on_end();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Supervisor, advance_epoch, checkpoint, supervised};
    use quire_errors::{CommandError, Result};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

    #[derive(Default)]
    struct CountingSupervisor {
        started: AtomicU32,
        ticks: AtomicU32,
        ended: AtomicU32,
        interrupts: AtomicBool,
    }

    impl Supervisor for CountingSupervisor {
        fn on_start(&self) -> Result<()> {
            self.started.fetch_add(1, Ordering::Relaxed);
            Ok(())
        }

        fn on_tick(&self) -> Result<()> {
            self.ticks.fetch_add(1, Ordering::Relaxed);
            match self.interrupts.load(Ordering::Relaxed) {
                true => Err(CommandError::internal("stopped")),
                false => Ok(()),
            }
        }

        fn on_end(&self) {
            self.ended.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn counts(counting: &CountingSupervisor) -> (u32, u32) {
        (counting.started.load(Ordering::Relaxed), counting.ended.load(Ordering::Relaxed))
    }

    #[test]
    fn supervisor_is_notified_only_after_checkpoint() {
        let counting = Arc::new(CountingSupervisor::default());
        let mut supervisor: Option<Arc<dyn Supervisor>> = Some(counting.clone());
        supervised(&mut supervisor, || {});
        assert_eq!(counts(&counting), (0, 0));
        supervised(&mut supervisor, || (0..1000).try_for_each(|_| checkpoint())).unwrap();
        assert_eq!(counts(&counting), (1, 1));
        checkpoint().unwrap();
        assert_eq!(counts(&counting), (1, 1), "the supervisor is no longer installed");
        assert!(supervisor.is_some());
    }

    #[test]
    fn interruption_persists_across_checkpoints() {
        let counting = Arc::new(CountingSupervisor::default());
        let mut supervisor: Option<Arc<dyn Supervisor>> = Some(counting.clone());
        supervised(&mut supervisor, || {
            checkpoint().unwrap();
            advance_epoch();
            checkpoint().unwrap();
            assert!(counting.ticks.load(Ordering::Relaxed) >= 1);
            counting.interrupts.store(true, Ordering::Relaxed);
            advance_epoch();
            assert!((0..3).all(|_| checkpoint().is_err()));
        });
    }

    #[test]
    fn nested_supervision_restores_outer_supervisor() {
        let (outer, inner) =
            (Arc::new(CountingSupervisor::default()), Arc::new(CountingSupervisor::default()));
        let mut of_outer: Option<Arc<dyn Supervisor>> = Some(outer.clone());
        let mut of_inner: Option<Arc<dyn Supervisor>> = Some(inner.clone());
        supervised(&mut of_outer, || {
            supervised(&mut of_inner, checkpoint).unwrap();
            assert_eq!((counts(&outer), counts(&inner)), ((0, 0), (1, 1)));
            checkpoint().unwrap();
        });
        assert_eq!((counts(&outer), counts(&inner)), ((1, 1), (1, 1)));
    }
}
