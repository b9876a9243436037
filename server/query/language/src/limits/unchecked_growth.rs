//! Lets only one operation at a time allocate much memory between two checks of the limit.
//!
//! Code such as a derived `clone` can neither fail nor be aborted. One such step fits into the
//! headroom below the limit, but not one on every thread. When memory is scarce, the allocator therefore
//! makes a thread wait for its turn, which lasts until its next successful check or until it has
//! freed the memory of its failed operation.

use std::cell::Cell;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

/// How long a thread waits for one holder of the turn, which may itself need a lock of that thread.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// The number of threads that have the turn. It exceeds one only after a timeout.
static HOLDERS: Mutex<usize> = Mutex::new(0);
static TURN_ENDED: Condvar = Condvar::new();

thread_local! {
    static HAS_TURN: Cell<bool> = const { Cell::new(false) };
}

/// Waits for the turn. Runs inside the allocator, so it must not allocate.
pub(super) fn take_turn() {
    if HAS_TURN.get() {
        return;
    }

    let mut holders = HOLDERS.lock().unwrap_or_else(PoisonError::into_inner);
    while *holders > 0 {
        let holders_before = *holders;
        let (guard, wait) =
            TURN_ENDED.wait_timeout(holders, WAIT_MAX).unwrap_or_else(PoisonError::into_inner);
        holders = guard;

        // After a timeout, only one more thread proceeds, and the others wait again.
        if wait.timed_out() && *holders <= holders_before {
            break;
        }
    }
    *holders += 1;
    HAS_TURN.set(true);
}

#[inline]
pub(super) fn end_turn() {
    if HAS_TURN.replace(false) {
        *HOLDERS.lock().unwrap_or_else(PoisonError::into_inner) -= 1;
        TURN_ENDED.notify_all();
    }
}
