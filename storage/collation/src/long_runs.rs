//! Shortens very long runs of characters that the collator buffers, because it cannot be interrupted in them.
//!
//! The collator can be interrupted only when it writes a base letter's weight. It buffers accents, ignored
//! characters and the digits of a number. The text is therefore examined in windows. The first window of a run
//! stays in place, and the following ones are removed. This changes no result if the collation ignores their
//! characters. Otherwise the caller must break ties, so that different strings stay different.

use quire_bson::call_checkpoint_hook;
use std::borrow::Cow;

/// Shorter runs are never changed. This size is part of the on-disk format of index keys.
pub(crate) const WINDOW_BYTES: usize = 128 << 10;

/// The characters that fill a whole window.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Run {
    /// Characters without a primary weight.
    Ignorable,
    /// The digits of a number, under numeric ordering.
    Digits,
}

pub(crate) struct ShortenedText<'t> {
    pub(crate) remaining: Cow<'t, str>,
    pub(crate) removed: Vec<&'t str>,
}

/// Replaces each removed window with its `stand_in`, which must have the same effect on the following text.
pub(crate) fn shorten_runs(
    text: &str,
    run_in: impl Fn(&str) -> Option<Run>,
    stand_in: impl Fn(&str) -> &'static str,
) -> ShortenedText<'_> {
    let unchanged = ShortenedText { remaining: Cow::Borrowed(text), removed: Vec::new() };
    if text.len() <= WINDOW_BYTES {
        return unchanged;
    }

    let mut kept = Vec::new();
    let mut removed = Vec::new();
    let mut previous_run = None;
    for window in windows(text) {
        call_checkpoint_hook();
        let run = run_in(window);
        if run.is_some() && run == previous_run {
            removed.push(window);
            kept.push(stand_in(window));
        } else {
            kept.push(window);
        }
        previous_run = run;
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
