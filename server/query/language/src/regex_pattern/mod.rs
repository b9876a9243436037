//! Compiled regular expressions for filters and expressions.
//!
//! A pattern is compiled once, when the query is parsed. If it needs no backtracking, it is translated for
//! an engine that runs in linear time. PCRE2 runs all others, such as those with lookaround or backreferences,
//! and reports the errors of invalid ones. Long searches can be interrupted in both engines.

mod backtracking;
mod linear;
mod translate;

use crate::limits::interruption::checkpoint;
use backtracking::Backtracking;
use linear::Linear;
use quire_bson::RawValue;
use quire_errors::{CommandError, Result};
use quire_pcre::PatternFlags;
use quire_regex_cost::check_compile_cost;
use std::sync::Arc;
use translate::translate;

/// Maximum pattern length, as in PCRE.
const PATTERN_BYTES_MAX: usize = 32_764;
/// Maximum cost of compiling a pattern for the linear engine: about 50 ms.
const COMPILE_COST_MAX: usize = 5_000_000;
/// Maximum size of a compiled pattern.
const PROGRAM_BYTES_MAX: usize = 4 << 20;
/// Maximum number of states times capture groups. Each entry takes 32 bytes.
const GROUP_TABLE_ENTRIES_MAX: usize = 3 << 20;

#[derive(Clone)]
pub(crate) struct RegexPattern {
    source: Box<str>,
    options: Box<str>,
    engine: Engine,
}

/// Byte ranges of a match and its capture groups. `None` for a group that did not participate.
pub(crate) type Captured = Vec<Option<std::ops::Range<usize>>>;

#[derive(Clone)]
enum Engine {
    Linear(Arc<Linear>),
    Backtracking(Arc<Backtracking>),
}

impl RegexPattern {
    pub(crate) fn new(source: &str, options: &str) -> Result<RegexPattern> {
        checkpoint()?;
        let flags = flags(options)?;
        if source.contains('\0') {
            return Err(CommandError::bad_value(
                "Regular expression cannot contain an embedded null byte",
            ));
        }
        if source.len() > PATTERN_BYTES_MAX {
            return Err(invalid("regular expression is too large"));
        }

        let engine = match linear(source, flags) {
            Some(engine) => Engine::Linear(Arc::new(engine)),
            None => Engine::Backtracking(Arc::new(Backtracking::new(source, flags)?)),
        };
        Ok(RegexPattern { source: source.into(), options: options.into(), engine })
    }

    pub(crate) fn source(&self) -> &str {
        &self.source
    }

    pub(crate) fn options(&self) -> &str {
        &self.options
    }

    /// Returns true for a string that the pattern matches, or for an identical regular expression.
    pub(crate) fn matches(&self, value: Option<RawValue<'_>>) -> Result<bool> {
        match value {
            Some(RawValue::String(text) | RawValue::Symbol(text)) => self.is_match(text),
            Some(RawValue::Regex { pattern, options }) => {
                Ok(pattern == &*self.source && options == &*self.options)
            }
            _ => Ok(false),
        }
    }

    pub(crate) fn is_match(&self, text: &str) -> Result<bool> {
        checkpoint()?;
        match &self.engine {
            Engine::Linear(regex) => regex.is_match(text),
            Engine::Backtracking(regex) => Ok(regex.captures_at(text, 0)?.is_some()),
        }
    }

    /// Returns the first match at or after byte `from`, followed by its capture groups.
    pub(crate) fn captures_at(&self, text: &str, from: usize) -> Result<Option<Captured>> {
        match &self.engine {
            Engine::Linear(regex) => regex.captures_at(text, from),
            Engine::Backtracking(regex) => regex.captures_at(text, from),
        }
    }

    /// Returns the literal prefix of every match, if the pattern is anchored at the start.
    pub(crate) fn literal_prefix(&self) -> Option<String> {
        translate::literal_prefix(&self.source, flags(&self.options).ok()?)
    }
}

impl std::fmt::Debug for RegexPattern {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "/{}/{}", self.source, self.options)
    }
}

/// Limits the table in which a search tracks every capture group for every state. It is allocated in
/// one step, which the memory limit could not stop.
fn check_group_table(states: usize, groups: usize) -> Result<()> {
    // Each group adds two states of its own.
    let entries = states.saturating_add(2 * groups).saturating_mul(groups);
    if entries > GROUP_TABLE_ENTRIES_MAX { Err(limit_exceeded()) } else { Ok(()) }
}

fn limit_exceeded() -> CommandError {
    CommandError::location(
        51156,
        "Error occurred while executing regular expression. Result code: match limit exceeded",
    )
}

/// Compiles a pattern for the linear engine, unless it needs backtracking, is too large or is invalid.
fn linear(source: &str, flags: PatternFlags) -> Option<Linear> {
    let translated = translate(source, flags)?;
    check_compile_cost(&translated, COMPILE_COST_MAX).ok()?;
    Linear::new(&translated).ok()
}

fn invalid(why: &str) -> CommandError {
    CommandError::location(51091, format!("Regular expression is invalid: {why}"))
}

fn flags(options: &str) -> Result<PatternFlags> {
    let mut flags = PatternFlags::default();
    for option in options.chars() {
        match option {
            'i' => flags.ignore_case = true,
            'm' => flags.multi_line = true,
            's' => flags.dot_all = true,
            'x' => flags.extended = true,
            // The `u` option is a no-op, because matching is always Unicode-aware.
            'u' => {}
            _ => {
                return Err(CommandError::location(
                    51108,
                    format!("invalid flag in regex options: {option}"),
                ));
            }
        }
    }
    Ok(flags)
}

#[cfg(test)]
mod tests;
