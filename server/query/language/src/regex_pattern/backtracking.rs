//! The backtracking regex engine, PCRE2, for the patterns that the linear one cannot run.
//!
//! A search is interrupted between the items of a pattern. One item, such as `[\p{L}\p{N}]*`, can read all of the text.

use super::{Captured, invalid, limit_exceeded};
use crate::limits::abort::on_long_step;
use crate::limits::interruption::checkpoint;
use quire_errors::{CommandError, Result};
use quire_pcre::{PatternFlags, Pcre, PcreError};

/// Limits the length of the text times the tests for each character, which is the worst case of one item.
const ITEM_STEPS_MAX: usize = 250_000_000;

/// The smallest compiled size of a class member that is not in the bitmap.
const MEMBER_BYTES_MIN: usize = 3;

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

        let regex = Pcre::new(source, flags).map_err(invalid_pattern)?;
        Ok(Backtracking {
            class_members: largest_class_members(&regex, source, flags)?,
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

fn invalid_pattern(error: PcreError) -> CommandError {
    invalid(&error.to_string())
}

/// Measures the compiled classes of a pattern, because one range or escape can expand to many members.
fn largest_class_members(regex: &Pcre, source: &str, flags: PatternFlags) -> Result<usize> {
    let options = ClassOptions::possible_in(source, flags);
    let pattern_size = regex.size().map_err(invalid_pattern)?;

    // A class starts its item, unless it follows an explicit callout.
    let has_callouts = source.contains("(?C");
    let may_be_class = |item: &str| (has_callouts || item.starts_with('[')) && item.contains(']');

    let mut largest = 0;
    for item in regex.items(source).map_err(invalid_pattern)? {
        if may_be_class(item) {
            checkpoint()?;
            largest = largest.max(options.compiled_size(item).unwrap_or(pattern_size));
        }
    }

    let bitmap_class_size = options.compiled_size("[abc]").map_err(invalid_pattern)?;
    Ok(largest.saturating_sub(bitmap_class_size) / MEMBER_BYTES_MIN)
}

/// The options that change the members of a class, and that may apply somewhere in a pattern.
struct ClassOptions {
    ignore_case: bool,
    unicode_properties: bool,
    ignore_spaces: bool,
}

impl ClassOptions {
    fn possible_in(source: &str, flags: PatternFlags) -> ClassOptions {
        ClassOptions {
            ignore_case: may_ignore_case(source, flags),
            unicode_properties: source.contains("(*UCP)"),
            ignore_spaces: inline_options(source).any(|letters| letters.contains("xx")),
        }
    }

    /// Returns the largest size that `item` can have as a pattern of its own.
    fn compiled_size(&self, item: &str) -> Result<usize, PcreError> {
        let verb = if self.unicode_properties { "(*UCP)" } else { "" };
        let flags = PatternFlags { ignore_case: self.ignore_case, ..PatternFlags::default() };
        let size_with = |options| Pcre::new(&format!("{verb}(?{options}){item}"), flags)?.size();

        // An item can end with a comment, which needs at least `x`.
        let size = size_with("x")?;
        if self.ignore_spaces { Ok(size.max(size_with("xx")?)) } else { Ok(size) }
    }
}

fn may_ignore_case(source: &str, flags: PatternFlags) -> bool {
    flags.ignore_case || inline_options(source).any(|letters| letters.contains('i'))
}

/// Returns the letters of everything that looks like the start of an option setting, such as `(?i)` or `(?^x:`.
fn inline_options(source: &str) -> impl Iterator<Item = &str> {
    let is_end = |c: char| !c.is_ascii_alphabetic() && c != '^';
    source.split("(?").skip(1).filter_map(move |rest| rest.split(is_end).next())
}

/// Returns an upper bound on the code points in the case-insensitive ranges of a pattern.
fn folded_code_points(source: &str, flags: PatternFlags) -> usize {
    if !may_ignore_case(source, flags) {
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
