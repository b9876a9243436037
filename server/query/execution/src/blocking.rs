//! Lets code that knows no async runtime block its thread without delaying the thread's other tasks.

use std::sync::OnceLock;

static BLOCKING_HOOK: OnceLock<fn(&mut dyn FnMut())> = OnceLock::new();

/// Sets the function that runs blocking work, unless one is already set. It must run the work once, on the
/// calling thread, and may first pass that thread's other tasks to another thread.
pub fn set_blocking_hook(hook: fn(&mut dyn FnMut())) {
    BLOCKING_HOOK.get_or_init(|| hook);
}

/// Runs `work` on this thread. If it `is_long`, other tasks continue meanwhile, which costs a thread handoff.
/// Unlike a checkpoint, this never waits for a CPU or aborts, so the caller may hold locks.
pub(crate) fn blocking_if<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    let Some(hook) = BLOCKING_HOOK.get().filter(|_| is_long) else { return work() };

    let mut work = Some(work);
    let mut result = None;
    hook(&mut || result = work.take().map(|work| work()));
    result.unwrap_or_else(|| unreachable!("the blocking hook must run its work once"))
}
