//! A hook through which the server limits the memory of decoded documents.
//!
//! A decoded document can be 56 times larger than its encoding, and decoding cannot fail.

use crate::raw::{RawDoc, RawElement};
use std::sync::OnceLock;

static HOOK: OnceLock<fn()> = OnceLock::new();

/// Sets the function that is called before each element is decoded, unless one is already set. It
/// may unwind.
#[inline]
pub fn set_decode_hook(hook: fn()) {
    HOOK.get_or_init(|| hook);
}

/// Returns the elements of a document that is being decoded.
pub(crate) fn elements_to_decode(doc: RawDoc<'_>) -> impl Iterator<Item = RawElement<'_>> {
    let hook = HOOK.get();
    doc.iter().inspect(move |_| {
        if let Some(hook) = hook {
            hook();
        }
    })
}
