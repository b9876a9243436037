//! Hooks through which the server limits conversions of BSON values that cannot fail.
//!
//! A decoded document can be 56 times larger than its encoding, and a collation key or a shape can take
//! seconds to compute.

use std::sync::OnceLock;

static DECODE_HOOK: OnceLock<fn()> = OnceLock::new();
static CHECKPOINT_HOOK: OnceLock<fn()> = OnceLock::new();
static LONG_STEP_HOOK: OnceLock<fn()> = OnceLock::new();

/// Sets the function that is called before each element is decoded, unless one is already set. It
/// may unwind.
#[inline]
pub fn set_decode_hook(hook: fn()) {
    DECODE_HOOK.get_or_init(|| hook);
}

/// Calls the decode hook from another conversion that expands a value and cannot fail.
#[inline]
pub fn call_decode_hook() {
    if let Some(hook) = DECODE_HOOK.get() {
        hook();
    }
}

/// Calls the decode hook before each of the elements.
pub(crate) fn elements_to_decode<T>(
    elements: impl IntoIterator<Item = T>,
) -> impl Iterator<Item = T> {
    let hook = DECODE_HOOK.get();
    elements.into_iter().inspect(move |_| {
        if let Some(hook) = hook {
            hook();
        }
    })
}

/// Sets the function that lets the server interrupt a computation, unless one is already set. It may block or
/// unwind.
#[inline]
pub fn set_checkpoint_hook(hook: fn()) {
    CHECKPOINT_HOOK.get_or_init(|| hook);
}

/// Calls the checkpoint hook from a function that can cost more than its callers expect.
#[inline]
pub fn call_checkpoint_hook() {
    if let Some(hook) = CHECKPOINT_HOOK.get() {
        hook();
    }
}

/// Sets the function that is called before a library computes for long, unless one is already set. It may
/// block or unwind.
#[inline]
pub fn set_long_step_hook(hook: fn()) {
    LONG_STEP_HOOK.get_or_init(|| hook);
}

/// Announces milliseconds or more of work that cannot be interrupted.
pub fn call_long_step_hook() {
    if let Some(hook) = LONG_STEP_HOOK.get() {
        hook();
    }
}
