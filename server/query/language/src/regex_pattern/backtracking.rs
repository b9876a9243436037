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

/// Size limits for one compiled automaton, tried from smallest to largest.
const AUTOMATON_BYTES: [usize; 4] = [4 << 10, 64 << 10, 512 << 10, PROGRAM_BYTES_MAX];
const AUTOMATA_BYTES_MAX: usize = 64 << 20;

/// Estimated compiled size per pattern character. Applies only if [`may_expand`] is false.
const BYTES_PER_CHARACTER: usize = 256;

/// Whether a pattern has counted repetitions or Unicode classes, which can compile to a
/// disproportionate size.
fn may_expand(text: &str) -> bool {
    let text = text.replace(r"\\", "").replace(r"\x{", "");
    ["{", r"\p", r"\P", r"\w", r"\W"].iter().any(|syntax| text.contains(syntax))
}

#[derive(Debug)]
pub(super) struct Backtracking {
    regex: Regex,
    bytes: usize,
}

impl Backtracking {
    /// Compiles a backtracking pattern and estimates its size. `fancy_regex` does not report the
    /// sizes of its automata, so the smallest size limit under which the pattern compiles serves as
    /// an upper bound.
    pub(super) fn new(text: &str) -> Result<Backtracking, Box<fancy_regex::Error>> {
        let automata = 1 + text.matches(['(', '|']).count() + text.matches("\\").count() / 2;
        let build = |limit: usize| -> Result<Backtracking, Box<fancy_regex::Error>> {
            let mut builder = RegexBuilder::new(text);
            builder.backtrack_limit(STEPS_MAX).delegate_size_limit(limit);
            Ok(Backtracking { regex: builder.build()?, bytes: automata * limit })
        };
        if !may_expand(text) {
            let bytes = text.len() * BYTES_PER_CHARACTER;
            return build(PROGRAM_BYTES_MAX).map(|built| Backtracking { bytes, ..built });
        }
        let [smallest, larger @ ..] = AUTOMATON_BYTES;
        let larger = larger.into_iter().map(|limit| limit.min(AUTOMATA_BYTES_MAX / automata));
        larger.fold(build(smallest), |built, limit| built.or_else(|_| build(limit)))
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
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
