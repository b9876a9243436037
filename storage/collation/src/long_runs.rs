//! Shortens very long runs of characters that the collator buffers, because it cannot be interrupted in them.
//!
//! The collator can be interrupted only when it writes a base letter's weight. It buffers accents, ignored
//! characters and the digits of a number. The text is therefore examined in windows. The first window of only such
//! characters stays in place, and the consecutive ones are removed. This changes no result if the collation ignores
//! them. Otherwise their keys follow that of the remaining text, so they still distinguish strings.

use quire_bson::call_checkpoint_hook;
use std::borrow::Cow;

/// Shorter runs are never changed. This size is part of the on-disk format of index keys.
pub(crate) const WINDOW_BYTES: usize = 128 << 10;

/// A text, split into the parts that are collated separately.
pub(crate) struct ShortenedText<'t> {
    pub(crate) remaining: Cow<'t, str>,
    pub(crate) removed: Vec<&'t str>,
}

pub(crate) fn shorten_runs(text: &str, is_buffered: impl Fn(&str) -> bool) -> ShortenedText<'_> {
    let unchanged = ShortenedText { remaining: Cow::Borrowed(text), removed: Vec::new() };
    if text.len() <= WINDOW_BYTES {
        return unchanged;
    }

    let mut kept = Vec::new();
    let mut removed = Vec::new();
    let mut is_in_run = false;
    for window in windows(text) {
        call_checkpoint_hook();
        let is_window_buffered = is_buffered(window);
        if is_in_run && is_window_buffered {
            removed.push(window);
        } else {
            kept.push(window);
        }
        is_in_run = is_window_buffered;
    }

    if removed.is_empty() {
        return unchanged;
    }
    ShortenedText { remaining: Cow::Owned(kept.concat()), removed }
}

fn windows(mut unread: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let (window, rest) = unread.split_at(unread.ceil_char_boundary(WINDOW_BYTES));
        unread = rest;
        (!window.is_empty()).then_some(window)
    })
}
