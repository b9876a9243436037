//! A hook through which the server limits the memory of decoded documents.
//!
//! A decoded document can be 56 times larger than its encoding, and decoding cannot fail.

use std::sync::OnceLock;

static HOOK: OnceLock<fn()> = OnceLock::new();

/// Sets the function that is called before each element is decoded, unless one is already set. It
/// may unwind.
#[inline]
pub fn set_decode_hook(hook: fn()) {
    HOOK.get_or_init(|| hook);
}

/// Calls the hook from another conversion that expands a value and cannot fail.
#[inline]
pub fn call_decode_hook() {
    if let Some(hook) = HOOK.get() {
        hook();
    }
}

/// Calls the hook before each of the elements.
pub(crate) fn elements_to_decode<T>(
    elements: impl IntoIterator<Item = T>,
) -> impl Iterator<Item = T> {
    let hook = HOOK.get();
    elements.into_iter().inspect(move |_| {
        if let Some(hook) = hook {
            hook();
        }
    })
}
