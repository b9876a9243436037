//! The backtracking regex engine, for lookaround, backreferences and possessive quantifiers.
//!
//! In long texts each start position has its own step limit. A search can be interrupted whenever the
//! engine accesses the text, but not within a part of the pattern that it delegates to an automaton.

use super::{Captured, PROGRAM_BYTES_MAX, check_group_table, limit_exceeded};
use crate::limits::abort::{checkpoint_or_abort, interruptible};
use crate::limits::interruption::checkpoint;
use fancy_regex::{Captures, Expr, Input, Regex, RegexBuilder, RegexInput};
use quire_errors::Result;
use std::ops::Range;

/// Backtracking limit per start position, or for the whole of a short text.
const STEPS_MAX: usize = 1_000_000;

/// Texts up to this length are searched with one step limit.
const SHORT_BYTES_MAX: usize = 1024;

/// Limits the pattern's length times the text's, which is the worst case of one delegated search.
const DELEGATED_STEPS_MAX: usize = 500_000_000;

/// The size limit for all automata of a pattern, and the least that each of them may use.
const AUTOMATA_BYTES_MAX: usize = 64 << 20;
const AUTOMATON_BYTES_MIN: usize = 4 << 10;

/// Whether a pattern has counted repetitions or Unicode classes, which can compile to a
/// disproportionate size.
fn may_expand(text: &str) -> bool {
    let text = text.replace(r"\\", "").replace(r"\x{", "");
    ["{", r"\p", r"\P", r"\w", r"\W"].iter().any(|syntax| text.contains(syntax))
}

#[derive(Debug)]
pub(super) struct Backtracking {
    regex: Regex,
    expanded_length: usize,
    /// Whether an attempt can read more characters than the pattern has.
    has_unbounded_repetition: bool,
}

impl Backtracking {
    /// Compiles a backtracking pattern. Compilation cannot be interrupted, so its size is limited.
    pub(super) fn new(text: &str) -> Result<Backtracking, Box<fancy_regex::Error>> {
        let automata = 1 + text.matches(['(', '|']).count() + text.matches("\\").count() / 2;
        let automaton_bytes_max = match may_expand(text) {
            true => (AUTOMATA_BYTES_MAX / automata).clamp(AUTOMATON_BYTES_MIN, PROGRAM_BYTES_MAX),
            false => PROGRAM_BYTES_MAX,
        };

        let mut builder = RegexBuilder::new(text);
        builder.backtrack_limit(STEPS_MAX).delegate_size_limit(automaton_bytes_max);
        let regex = builder.build()?;
        let tree = Expr::parse_tree(text)?.expr;
        Ok(Backtracking {
            regex,
            expanded_length: expanded_length(&tree),
            has_unbounded_repetition: has_unbounded_repetition(&tree),
        })
    }

    pub(super) fn is_match(&self, text: &str) -> Result<bool> {
        let attempt =
            |input| self.regex.is_match_input(input).map(|is_match| is_match.then_some(()));
        let checked = CheckedText(text);
        Ok(self.search(&checked, 0, attempt)?.is_some())
    }

    pub(super) fn captures_at(&self, text: &str, from: usize) -> Result<Option<Captured>> {
        let groups = |found: Captures<'_, CheckedText<'_>>| -> Captured {
            (0..found.len()).map(|group| found.get(group)).collect()
        };
        let attempt = |input| self.regex.captures_input(input).map(|found| found.map(groups));
        let checked = CheckedText(text);
        self.search(&checked, from, attempt)
    }

    /// Searches a short text in one attempt, and a long one with an anchored attempt at each position.
    fn search<'t, T>(
        &self,
        text: &'t CheckedText<'t>,
        from: usize,
        attempt: impl Fn(RegexInput<'t, CheckedText<'t>>) -> Result<Option<T>, fancy_regex::Error>,
    ) -> Result<Option<T>> {
        let run = |input| interruptible(|| attempt(input))?.map_err(|_| limit_exceeded());
        check_group_table(self.expanded_length, self.regex.captures_len())?;

        let bytes = text.len().saturating_sub(from);
        if bytes <= SHORT_BYTES_MAX {
            return run(RegexInput::new(text).from_pos(from));
        }
        let reach =
            if self.has_unbounded_repetition { bytes } else { bytes.min(self.expanded_length) };
        if reach.saturating_mul(self.expanded_length) > DELEGATED_STEPS_MAX {
            return Err(limit_exceeded());
        }

        for position in (from..=text.len()).filter(|position| text.is_char_boundary(*position)) {
            checkpoint()?;
            if let Some(found) = run(RegexInput::new(text).from_pos(position).anchored(true))? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}

/// Returns the number of characters and classes in a pattern, with counted repetitions written out.
fn expanded_length(expression: &Expr) -> usize {
    let length =
        expression.children_iter().map(expanded_length).fold(0, usize::saturating_add).max(1);
    match *expression {
        Expr::Repeat { lo, hi: usize::MAX, .. } => length.saturating_mul(lo.max(1)),
        Expr::Repeat { hi, .. } => length.saturating_mul(hi),
        _ => length,
    }
}

fn has_unbounded_repetition(expression: &Expr) -> bool {
    matches!(expression, Expr::Repeat { hi: usize::MAX, .. })
        || expression.children_iter().any(has_unbounded_repetition)
}

/// A text that checks for interruption whenever the engine reads it.
struct CheckedText<'t>(&'t str);

impl Input for CheckedText<'_> {
    type Match<'m>
        = Range<usize>
    where
        Self: 'm;

    fn as_bytes(&self) -> &[u8] {
        checkpoint_or_abort();
        self.0.as_bytes()
    }

    fn len(&self) -> usize {
        self.0.len()
    }

    fn is_char_boundary(&self, position: usize) -> bool {
        self.0.is_char_boundary(position)
    }

    fn is_ascii(&self) -> bool {
        self.0.is_ascii()
    }

    fn prev_codepoint_ix(&self, position: usize) -> usize {
        self.0.prev_codepoint_ix(position)
    }

    fn advance_position(&self, position: usize) -> usize {
        self.0.advance_position(position)
    }

    fn make_match(&self, start: usize, end: usize) -> Range<usize> {
        start..end
    }
}
