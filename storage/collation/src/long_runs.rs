//! Shortens very long runs of characters that the collator buffers, because it cannot be interrupted in them.
//!
//! The collator can be interrupted only when it writes a base letter's weight. It buffers accents, ignored
//! characters and the digits of a number. The text is therefore examined in small pieces. A piece of a run is
//! removed if that does not change the key. If the run is still too long, it is truncated, and the caller must
//! break ties, so that different strings stay different.

use crate::Collation;
use crate::settings::Alternate;
use quire_bson::call_checkpoint_hook;
use std::borrow::Cow;

/// Shorter runs are never truncated. This size is part of the on-disk format of index keys.
pub(crate) const RUN_BYTES_MAX: usize = 128 << 10;

/// This size is also part of the on-disk format.
pub(crate) const PIECE_BYTES: usize = 2 << 10;

/// The reach of a contraction, or of the reordering of accents in a stream-safe text.
const CONTEXT_BYTES: usize = 128;

const ACCENT: &str = "\u{301}";

/// The characters that fill a whole piece.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Run {
    /// Characters without a primary weight.
    Ignorable,
    /// The digits of a number, under numeric ordering.
    Digits,
}

pub(crate) struct ShortenedText<'t> {
    pub(crate) remaining: Cow<'t, str>,
    /// Whether characters were removed that may affect the key.
    pub(crate) is_truncated: bool,
}

/// The properties of a text that affect the weights of the characters after it.
struct PrecedingText<'t> {
    tail: &'t str,
    /// With `alternate: "shifted"`, a space or punctuation hides all accents up to the next letter. A false
    /// negative is safe, because it only keeps more pieces.
    hides_accents: bool,
}

impl Collation {
    /// Shortens the runs of a stream-safe text.
    pub(crate) fn shorten_runs<'t>(&self, text: &'t str) -> ShortenedText<'t> {
        let unchanged = ShortenedText { remaining: Cow::Borrowed(text), is_truncated: false };
        if text.len() <= RUN_BYTES_MAX {
            return unchanged;
        }

        let pieces: Vec<&str> = pieces(text).collect();
        let mut kept = Vec::new();
        let mut preceding = None;
        let mut is_truncated = false;
        let mut previous_run = None;
        let mut run_bytes = 0;
        for (position, &piece) in pieces.iter().enumerate() {
            call_checkpoint_hook();
            let run = self.run_in(piece);
            if run.is_none() || run != previous_run {
                run_bytes = 0;
            }
            previous_run = run;

            let is_run_full = run_bytes >= RUN_BYTES_MAX;
            if is_run_full && is_truncated {
                continue;
            }

            if run == Some(Run::Ignorable) {
                let last_kept = kept.last().copied().unwrap_or_default();
                let preceding = preceding.get_or_insert_with(|| self.preceding_text(last_kept));
                let next = pieces.get(position + 1).copied().unwrap_or_default();
                if self.is_redundant(preceding, piece, next) {
                    continue;
                }
            }

            if is_run_full {
                is_truncated = true;
            } else {
                kept.push(piece);
                preceding = None;
                run_bytes += piece.len();
            }
        }

        if kept.len() == pieces.len() {
            return unchanged;
        }
        ShortenedText { remaining: Cow::Owned(kept.concat()), is_truncated }
    }

    fn run_in(&self, piece: &str) -> Option<Run> {
        if self.settings().numeric_ordering && piece.chars().all(char::is_numeric) {
            return Some(Run::Digits);
        }
        (!self.has_base_letter(piece)).then_some(Run::Ignorable)
    }

    fn preceding_text<'t>(&self, piece: &'t str) -> PrecedingText<'t> {
        let tail_start = piece.floor_char_boundary(piece.len().saturating_sub(CONTEXT_BYTES));
        let (_, tail) = piece.split_at(tail_start);
        let hides_accents = self.is_shifted() && self.have_same_key(&[piece, ACCENT], &[piece]);
        PrecedingText { tail, hides_accents }
    }

    /// Returns whether a piece without a base letter neither has weights nor changes those of other characters.
    fn is_redundant(&self, preceding: &PrecedingText<'_>, piece: &str, next: &str) -> bool {
        let PrecedingText { tail, hides_accents } = *preceding;
        let space = if hides_accents { " " } else { "" };
        let (head, _) = next.split_at(next.ceil_char_boundary(CONTEXT_BYTES));
        let is_same_before =
            |end| self.have_same_key(&[space, tail, piece, head, end], &[space, tail, head, end]);

        // A piece that starts to hide accents also affects those beyond `head`.
        let may_start_hiding = self.is_shifted() && !hides_accents;
        is_same_before("") && (!may_start_hiding || is_same_before(ACCENT))
    }

    fn is_shifted(&self) -> bool {
        self.settings().alternate == Alternate::Shifted
    }

    /// Compares two short texts, which are given in parts.
    fn have_same_key(&self, a: &[&str], b: &[&str]) -> bool {
        let key_of = |parts: &[&str]| {
            let mut key = Vec::new();
            let Ok(()) = self.collator.write_sort_key_to(&parts.concat(), &mut key);
            key
        };
        key_of(a) == key_of(b)
    }
}

fn pieces(mut unread: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let (piece, rest) = unread.split_at(unread.ceil_char_boundary(PIECE_BYTES));
        unread = rest;
        (!piece.is_empty()).then_some(piece)
    })
}
