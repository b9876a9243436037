//! Stops code that cannot return an error when its operation runs out of memory.
//!
//! [`abort_point`] unwinds to the enclosing [`catch_abort`], which returns the operation's error. This
//! is not a panic: nothing is logged, and the effect is that of a `?` at the same place. The BSON decoder
//! is an abort point, so code that must not stop between two updates of shared state, and that decodes
//! in between, holds an [`AbortShield`].

use super::interruption::current_supervisor;
use quire_allocator::{has_allocated_step, start_step};
use quire_errors::{CommandError, Result};
use std::cell::Cell;
use std::marker::PhantomData;
use std::panic::{self, AssertUnwindSafe};
use std::thread;

thread_local! {
    static CATCHERS: Cell<u32> = const { Cell::new(0) };
    static SHIELDS: Cell<u32> = const { Cell::new(0) };
}

/// The payload with which an abort unwinds.
struct Aborted(CommandError);

/// Runs `work`, and fails if it is aborted. Panics pass through.
#[inline]
pub fn catch_abort<T>(work: impl FnOnce() -> T) -> Result<T> {
    quire_bson::set_decode_hook(abort_point);

    CATCHERS.set(CATCHERS.get() + 1);
    let outcome = panic::catch_unwind(AssertUnwindSafe(work));
    CATCHERS.set(CATCHERS.get() - 1);

    outcome.map_err(|payload| match payload.downcast::<Aborted>() {
        Ok(aborted) => aborted.0,
        Err(other) => panic::resume_unwind(other),
    })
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
    if CATCHERS.get() == 0 || SHIELDS.get() > 0 || thread::panicking() {
        return;
    }
    let Some(supervisor) = current_supervisor() else { return };

    start_step();
    if let Err(error) = supervisor.on_growth() {
        panic::resume_unwind(Box::new(Aborted(error)));
    }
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
