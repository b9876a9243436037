//! The backtracking regex engine, for lookaround, backreferences and possessive quantifiers.
//!
//! In long texts each start position has its own step limit. A search can be interrupted whenever the
//! engine accesses the text, but not within a part of the pattern that it delegates to an automaton.

use super::syntax_tree::{self, EmptyRun, expanded_length, has_unbounded_repetition};
use super::{Captured, PROGRAM_BYTES_MAX, check_group_table, limit_exceeded};
use crate::limits::abort::{checkpoint_or_abort, interruptible};
use crate::limits::interruption::checkpoint;
use fancy_regex::{Captures, Expr, Input, Regex, RegexBuilder, RegexInput};
use quire_errors::Result;
use quire_regex_cost::{CompileBudget, TooExpensive};
use std::error::Error;
use std::ops::Range;

/// Backtracking limit per start position, or for the whole of a short text.
const BACKTRACKS_MAX: usize = 1_000_000;

/// The most steps without a check for interruption, about half a second. Searching this many saved positions takes
/// as long as a step.
const UNCHECKED_STEPS_MAX: usize = 30_000_000;
const SAVED_POSITIONS_PER_STEP: usize = 32;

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
    pub(super) fn new(
        text: &str,
        mut budget: CompileBudget,
    ) -> Result<Backtracking, Box<dyn Error>> {
        budget.charge_length(text)?;
        let tree = Expr::parse_tree(text)?.expr;
        syntax_tree::check(&tree, &mut budget)?;
        let backtracks = backtrack_limit(&tree).ok_or(TooExpensive)?;

        let automata = 1 + text.matches(['(', '|']).count() + text.matches("\\").count() / 2;
        let automaton_bytes_max = match may_expand(text) {
            true => (AUTOMATA_BYTES_MAX / automata).clamp(AUTOMATON_BYTES_MIN, PROGRAM_BYTES_MAX),
            false => PROGRAM_BYTES_MAX,
        };

        let mut builder = RegexBuilder::new(text);
        builder.backtrack_limit(backtracks).delegate_size_limit(automaton_bytes_max);
        Ok(Backtracking {
            regex: builder.build()?,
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

/// Returns how often one attempt may backtrack, or `None` if not even once. Each time can be followed by steps that
/// do not access the text, and so cannot be interrupted.
fn backtrack_limit(tree: &Expr) -> Option<usize> {
    // A step that saves a position searches those that the earlier steps have saved.
    let steps = EmptyRun::of(tree).steps.max(1);
    let cost = steps.saturating_mul(1 + steps / SAVED_POSITIONS_PER_STEP);
    Some(BACKTRACKS_MAX.min(UNCHECKED_STEPS_MAX / cost)).filter(|limit| *limit > 0)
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
