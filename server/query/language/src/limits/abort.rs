//! Stops code that cannot return an error when its operation runs out of memory or is interrupted.
//!
//! [`abort_point`] unwinds to the enclosing [`catch_abort`], which returns the operation's error. This
//! is not a panic: nothing is logged, and the effect is that of a `?` at the same place. The BSON decoder
//! is an abort point, so code that must not stop between two updates of shared state, and that decodes
//! in between, holds an [`AbortShield`]. Work that runs under no account, such as applying a log entry
//! on the proposer's thread, is never aborted.
//!
//! The last resort for code that reaches no abort point is the allocator. After 8 MiB without a check, it
//! refuses strings and large buffers that would exceed a memory limit, which aborts the operation too.

use super::interruption::{
    Supervisor, announce_long_step, check_growth, checkpoint, current_budget, current_supervisor,
    is_checkpoint_due, yield_point,
};
use quire_allocator::{
    MemoryAccount, OverrunPolicy, clear_overrun, has_allocated_step, unattributed,
};
use quire_errors::{CommandError, Result};
use quire_memory::unchecked_growth::{end_turn, take_turn};
use std::any::Any;
use std::cell::Cell;
use std::marker::PhantomData;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::thread;

thread_local! {
    static CATCHERS: Cell<u32> = const { Cell::new(0) };
    static SHIELDS: Cell<u32> = const { Cell::new(0) };
}

/// The payload with which an abort unwinds.
struct Aborted(CommandError);

/// The payload of an abort in the allocator. The supervisor is told after unwinding, when the thread holds no lock.
struct RefusedAllocation(Arc<dyn Supervisor>);

/// Runs `work`, and fails if it is aborted. Panics pass through.
#[inline]
pub fn catch_abort<T>(work: impl FnOnce() -> T) -> Result<T> {
    quire_bson::set_decode_hook(abort_point);
    quire_bson::set_checkpoint_hook(on_checkpoint);
    quire_bson::set_long_step_hook(on_long_step);
    OverrunPolicy { admit: admit_overrun, abort: abort_allocation }.install();

    // Do not attribute the unchecked allocations of this thread's previous work to `work`.
    if CATCHERS.get() == 0 {
        clear_overrun();
    }

    CATCHERS.set(CATCHERS.get() + 1);
    let outcome = panic::catch_unwind(AssertUnwindSafe(work));
    CATCHERS.set(CATCHERS.get() - 1);
    end_turn();

    outcome.map_err(abort_error)
}

/// Returns the error of an abort, and resumes any other unwinding.
fn abort_error(payload: Box<dyn Any + Send>) -> CommandError {
    let other = match payload.downcast::<Aborted>() {
        Ok(aborted) => return aborted.0,
        Err(other) => other,
    };
    match other.downcast::<RefusedAllocation>() {
        Ok(refused) => unattributed(|| refused.0.on_refused_allocation()),
        Err(other) => panic::resume_unwind(other),
    }
}

/// Aborts the operation if it may not allocate more memory. Never waits for other operations, so the
/// caller may hold locks. Does nothing outside [`catch_abort`].
#[inline]
pub fn abort_point() {
    if has_allocated_step() {
        abort_if_out_of_memory();
    }
}

#[cold]
fn abort_if_out_of_memory() {
    if may_stop_here()
        && let Some(supervisor) = current_supervisor()
        && let Err(error) = check_growth(supervisor.as_ref())
    {
        panic::resume_unwind(Box::new(Aborted(error)));
    }
}

/// Aborts a waiting operation that has been interrupted. Unlike a checkpoint, it does not acquire a CPU.
pub fn abort_if_interrupted() {
    if let Some(supervisor) = current_supervisor()
        && let Err(error) = supervisor.on_wait()
    {
        try_abort(error);
    }
}

/// Aborts the operation with `error`. Returns if it cannot be aborted here.
pub fn try_abort(error: CommandError) {
    if may_stop_here() {
        panic::resume_unwind(Box::new(Aborted(error)));
    }
}

/// Runs a library call that cannot fail, but whose callbacks call [`checkpoint_or_abort`].
pub(crate) fn interruptible<T>(call: impl FnOnce() -> T) -> Result<T> {
    panic::catch_unwind(AssertUnwindSafe(call)).map_err(abort_error)
}

/// Like [`checkpoint`], but unwinds to the enclosing [`interruptible`] instead of failing.
#[inline]
pub(crate) fn checkpoint_or_abort() {
    if let Err(error) = checkpoint() {
        panic::resume_unwind(Box::new(Aborted(error)));
    }
}

/// Called by the allocator when a thread has allocated much without reaching an abort point. Returns whether it
/// may allocate `bytes` more. The thread can hold any lock.
extern "C" fn admit_overrun(bytes: usize) -> bool {
    if !may_stop_here() {
        return true;
    }

    if current_budget().is_some_and(|budget| budget.process.is_scarce()) {
        take_turn();
    }
    current_supervisor().is_none_or(|supervisor| supervisor.may_allocate(bytes))
}

/// Called when an allocation has failed. Returns if the operation cannot be aborted here.
fn abort_allocation() {
    if may_stop_here()
        && let Some(supervisor) = current_supervisor()
    {
        panic::resume_unwind(Box::new(RefusedAllocation(supervisor)));
    }
}

/// Called before a library computes for long, with no way to interrupt it. Leaves a thread that serves other
/// clients, and aborts an interrupted operation.
pub fn on_long_step() {
    if is_protected() || current_supervisor().is_none() {
        return;
    }

    announce_long_step();
    on_checkpoint();
}

/// A [`yield_point`] in code whose caller may be protected from aborts, and then must not wait for a CPU either.
#[inline]
pub(crate) fn on_checkpoint() {
    if is_checkpoint_due() && !is_protected() {
        yield_point();
    }
}

fn may_stop_here() -> bool {
    CATCHERS.get() > 0 && !is_protected()
}

fn is_protected() -> bool {
    // Such work, like applying the log, belongs to the member, even on the thread of a request.
    let is_shared_work = MemoryAccount::current().is_none_or(|account| account.is_unevictable());
    SHIELDS.get() > 0 || is_shared_work || thread::panicking()
}

/// Prevents aborts on this thread until it is dropped.
pub struct AbortShield(PhantomData<*const ()>);

impl AbortShield {
    pub fn raise() -> AbortShield {
        SHIELDS.set(SHIELDS.get() + 1);
        AbortShield(PhantomData)
    }
}

impl Drop for AbortShield {
    fn drop(&mut self) {
        SHIELDS.set(SHIELDS.get() - 1);
    }
}
