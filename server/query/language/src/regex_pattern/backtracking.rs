//! The backtracking regex engine, PCRE2, for the patterns that the linear one cannot run.
//!
//! A search is interrupted between the items of a pattern. One item, such as `[\p{L}\p{N}]*`, can read all of the text.

use super::{Captured, invalid, limit_exceeded};
use crate::limits::abort::on_long_step;
use crate::limits::interruption::checkpoint;
use quire_errors::Result;
use quire_pcre::{PatternFlags, Pcre};

/// Limits the length of the text times the tests for each character, which is the worst case of one item.
const ITEM_STEPS_MAX: usize = 500_000_000;

/// The most class members to which `\h` or `\v` expands.
const SPACE_LIST_MEMBERS: usize = 10;

/// Limits the code points that PCRE2 case-folds while it compiles, to about half a second.
const FOLDED_CODE_POINTS_MAX: usize = 100_000_000;

/// Longer patterns, or those that fold more code points, can take milliseconds to compile.
const LONG_PATTERN_BYTES: usize = 1024;
const LONG_FOLD_CODE_POINTS: usize = 500_000;

/// The first bytes of a regional indicator. The flag of a country is a pair of these characters.
const REGIONAL_INDICATOR: &[u8] = b"\xF0\x9F\x87";

pub(super) struct Backtracking {
    regex: Pcre,
    /// An upper bound on the properties and non-ASCII members of one class, which are tested in turn.
    class_members: usize,
    may_repeat_graphemes: bool,
}

impl Backtracking {
    pub(super) fn new(source: &str, flags: PatternFlags) -> Result<Backtracking> {
        let folded = folded_code_points(source, flags);
        if folded > FOLDED_CODE_POINTS_MAX {
            return Err(invalid("regular expression is too large"));
        }
        if source.len() > LONG_PATTERN_BYTES || folded > LONG_FOLD_CODE_POINTS {
            on_long_step();
        }

        let regex = Pcre::new(source, flags).map_err(|error| invalid(&error.to_string()))?;
        let items = regex.items(source).map_err(|error| invalid(&error.to_string()))?;
        Ok(Backtracking {
            class_members: items.into_iter().map(class_members).max().unwrap_or(0),
            regex,
            may_repeat_graphemes: source.contains(r"\X") && source.contains(['*', '+', '{']),
        })
    }

    pub(super) fn captures_at(&self, text: &str, from: usize) -> Result<Option<Captured>> {
        if self.tests_per_character(text).saturating_mul(text.len()) > ITEM_STEPS_MAX {
            return Err(limit_exceeded());
        }

        let mut status = Ok(());
        let found = self.regex.captures_at(text, from, &mut || {
            status = checkpoint();
            status.is_ok()
        });
        status?;
        found.map_err(|_| limit_exceeded())
    }

    fn tests_per_character(&self, text: &str) -> usize {
        // To pair a regional indicator, `\X` counts those before it.
        let indicators = match self.may_repeat_graphemes {
            true => memchr::memmem::find_iter(text.as_bytes(), REGIONAL_INDICATOR).count(),
            false => 0,
        };
        self.class_members.max(indicators)
    }
}

/// Estimates how many members PCRE2 tests in turn if `item` is a class.
fn class_members(item: &str) -> usize {
    // Other ASCII members are in a bitmap. `k` and `s` have a third case, outside ASCII.
    let written = item.matches(|c: char| !c.is_ascii() || r"\[-kKsS".contains(c)).count();
    let space_lists = [r"\h", r"\H", r"\v", r"\V"].map(|escape| item.matches(escape).count());
    written + space_lists.iter().sum::<usize>() * SPACE_LIST_MEMBERS
}

/// Returns an upper bound on the code points in the case-insensitive ranges of a pattern.
fn folded_code_points(source: &str, flags: PatternFlags) -> usize {
    let may_ignore_case = flags.ignore_case || (source.contains("(?") && source.contains('i'));
    if !may_ignore_case {
        return 0;
    }

    let has_numeric_escape = [r"\x{", r"\o{", r"\N{"].iter().any(|escape| source.contains(escape));
    let highest = match has_numeric_escape {
        true => char::MAX,
        false => source.chars().fold('\0', char::max),
    };

    // Only a hyphen in a class makes a range.
    let brackets = source.find('[').zip(source.rfind(']'));
    let classes = brackets.and_then(|(first, last)| source.get(first..last));
    classes.map_or(0, |classes| classes.matches('-').count()) * highest as usize
}
