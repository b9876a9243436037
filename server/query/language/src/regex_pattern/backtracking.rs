//! The backtracking regex engine, for lookaround, backreferences and possessive quantifiers.
//!
//! In long texts each start position has its own step limit, and the search can be interrupted
//! between positions.

use super::{Captured, PROGRAM_BYTES_MAX, limit_exceeded};
use crate::limits::interruption::checkpoint;
use fancy_regex::{Captures, Regex, RegexBuilder, RegexInput};
use quire_errors::Result;

/// Backtracking limit per start position, or for the whole of a short text.
const STEPS_MAX: usize = 1_000_000;

/// Texts up to this length are searched without interruption checks.
const SHORT_BYTES_MAX: usize = 1024;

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
        Ok(Backtracking { regex: builder.build()? })
    }

    pub(super) fn is_match(&self, text: &str) -> Result<bool> {
        if text.len() <= SHORT_BYTES_MAX {
            return self.regex.is_match(text).map_err(|_| limit_exceeded());
        }
        self.search_each_position(text, 0, |input| {
            self.regex.is_match_input(input).map(|is_match| is_match.then_some(()))
        })
        .map(|found| found.is_some())
    }

    pub(super) fn captures_at(&self, text: &str, from: usize) -> Result<Option<Captured>> {
        let groups = |found: Captures<'_, str>| -> Captured {
            found.iter().map(|group| group.map(|group| group.range())).collect()
        };
        if text.len().saturating_sub(from) <= SHORT_BYTES_MAX {
            let found = self.regex.captures_from_pos(text, from);
            return found.map(|found| found.map(groups)).map_err(|_| limit_exceeded());
        }
        let search = |input| self.regex.captures_input(input).map(|found| found.map(groups));
        self.search_each_position(text, from, search)
    }

    /// Tries an anchored match at each position in turn, checking for interruption in between.
    fn search_each_position<'t, T>(
        &self,
        text: &'t str,
        from: usize,
        search: impl Fn(RegexInput<'t, str>) -> Result<Option<T>, fancy_regex::Error>,
    ) -> Result<Option<T>> {
        for position in (from..=text.len()).filter(|position| text.is_char_boundary(*position)) {
            checkpoint()?;
            let input = RegexInput::new(text).from_pos(position).anchored(true);
            if let Some(found) = search(input).map_err(|_| limit_exceeded())? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}
