//! Regular expressions: the crate's own, and user patterns that run within a work limit.

use crate::budget::{AnalysisBudget, LimitReached, TOKEN_WORK};
use crate::stream::{Limits, TERM_BYTES_MAX, TokenFlow};
use quire_regex_cost::check_compile_cost;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::meta::{self, Regex};
use regex_automata::util::captures::Captures;
use regex_automata::{Input, nfa::thompson};
use std::ops::Range;
use std::sync::OnceLock;

const PATTERN_BYTES_MAX: usize = 1024;
const COMPILED_BYTES_MAX: usize = 256 << 10;
/// Enough to case-fold all of Unicode four times.
const COMPILE_COST_MAX: usize = 5_000_000;
const GROUPS_MAX: usize = 32;
/// Limits bytes scanned times automaton states, which is the worst-case cost of matching.
const WORK_MAX: usize = 1 << 28;
/// The same limit for finding the groups of one match, which cannot be interrupted.
const MATCH_WORK_MAX: usize = 1 << 24;
/// Most states are inactive at any byte, so this many count as one unit of a document's work.
const STATES_PER_UNIT: usize = 8;
/// The work of creating a matcher's caches.
const MATCHER_WORK: usize = 2048;

/// A constant expression, compiled on first use.
pub(crate) struct LazyRegex(&'static str, OnceLock<Option<Regex>>);

impl LazyRegex {
    pub const fn new(source: &'static str) -> LazyRegex {
        LazyRegex(source, OnceLock::new())
    }

    pub fn find(&self, text: &str) -> Option<Range<usize>> {
        Some(self.1.get_or_init(|| Regex::new(self.0).ok()).as_ref()?.find(text)?.range())
    }

    pub fn matches_char(&self, c: char) -> bool {
        self.find(c.encode_utf8(&mut [0; 4])).is_some()
    }
}

#[derive(Debug)]
pub(crate) struct AnalyzerPattern {
    regex: Regex,
    dfa: Box<DFA>,
}

impl AnalyzerPattern {
    pub fn new(source: &str) -> Result<AnalyzerPattern, String> {
        if source.len() > PATTERN_BYTES_MAX {
            return Err(format!("is longer than {PATTERN_BYTES_MAX} bytes"));
        }
        quire_bson::call_checkpoint_hook();

        let source = from_java(source);
        let too_large = || "is too complex".to_owned();
        check_compile_cost(&source, COMPILE_COST_MAX).map_err(|_| too_large())?;

        let limit = Some(COMPILED_BYTES_MAX);
        let regex = Regex::builder()
            .configure(Regex::config().nfa_size_limit(limit))
            .build(&source)
            .map_err(|error| {
                error.syntax_error().map_or_else(too_large, |error| format!("is invalid: {error}"))
            })?;
        let dfa = DFA::builder()
            .thompson(thompson::Config::new().nfa_size_limit(limit))
            .build(&source)
            .map_err(|_| too_large())?;
        let pattern = AnalyzerPattern { regex, dfa: Box::new(dfa) };
        if pattern.groups() > GROUPS_MAX {
            return Err(format!("has more than {GROUPS_MAX} groups"));
        }
        Ok(pattern)
    }

    pub fn groups(&self) -> usize {
        self.regex.captures_len().saturating_sub(1)
    }

    pub fn matcher<'a>(&'a self, limits: Limits<'a>) -> Result<Matcher<'a>, LimitReached> {
        let states = self.dfa.get_nfa().states().len().max(1);
        limits.budget.spend(MATCHER_WORK + states)?;
        Ok(Matcher {
            pattern: self,
            cache: self.dfa.create_cache(),
            regex_cache: self.regex.create_cache(),
            captures: self.regex.create_captures(),
            states,
            steps: limits.bytes.min(WORK_MAX / states),
            budget: limits.budget,
        })
    }
}

/// Translates the escapes that match only ASCII in Java.
fn from_java(source: &str) -> String {
    let mut out = String::new();
    let mut chars = source.chars();
    while let Some(c) = chars.next() {
        match if c == '\\' { chars.next() } else { None } {
            Some('d') => out.push_str("[0-9]"),
            Some('D') => out.push_str("[^0-9]"),
            Some('w') => out.push_str("[[:word:]]"),
            Some('W') => out.push_str("[[:^word:]]"),
            Some('s') => out.push_str("[[:space:]]"),
            Some('S') => out.push_str("[[:^space:]]"),
            Some('b') => out.push_str(r"(?-u:\b)"),
            Some('B') => out.push_str(r"(?-u:\B)"),
            Some(literal @ ('<' | '>')) => out.push(literal),
            Some(other) => out.extend([c, other]),
            None => out.push(c),
        }
    }
    out.replace(r"\p{Punct}", "[[:punct:]]").replace(r"\p{Alnum}", "[[:alnum:]]")
}

pub(crate) struct Matcher<'a> {
    pattern: &'a AnalyzerPattern,
    cache: Cache,
    /// The expression's own pool of caches would keep a query's memory for the life of the index.
    regex_cache: meta::Cache,
    captures: Captures,
    states: usize,
    steps: usize,
    budget: &'a AnalysisBudget,
}

impl Matcher<'_> {
    /// Visits up to `count` successive matches.
    pub fn for_each(
        &mut self,
        text: &str,
        count: usize,
        mut visit: impl FnMut(Range<usize>, &Captures) -> TokenFlow,
    ) -> TokenFlow {
        let mut from = 0;
        for _ in 0..count {
            let Some(end) = self.match_end(text, from)? else { break };
            if (end - from) * self.states > MATCH_WORK_MAX {
                return Err(LimitReached);
            }
            self.budget.spend(TOKEN_WORK)?;

            let input = Input::new(text).range(from..end);
            self.pattern.regex.search_captures_with(
                &mut self.regex_cache,
                &input,
                &mut self.captures,
            );
            let found = self.captures.get_match();
            if let Some(found) = found {
                visit(found.range(), &self.captures)?;
            }
            from = match found {
                Some(found) if !found.is_empty() => end,
                _ if end == text.len() => break,
                _ => text.ceil_char_boundary(end + 1),
            };
        }
        Ok(())
    }

    /// Steps the automaton manually to count the bytes scanned: with a pattern such as `.*b|a`,
    /// each search reads the rest of the text, so finding all matches takes quadratic time.
    fn match_end(&mut self, text: &str, from: usize) -> Result<Option<usize>, LimitReached> {
        let (dfa, cache) = (&self.pattern.dfa, &mut self.cache);
        let input = Input::new(text).range(from..);
        let mut state = dfa.start_state_forward(cache, &input).map_err(|_| LimitReached)?;
        let mut end = None;
        for (at, &byte) in (from..).zip(&text.as_bytes()[from..]) {
            self.steps = self.steps.checked_sub(1).ok_or(LimitReached)?;
            self.budget.spend(self.states.div_ceil(STATES_PER_UNIT))?;
            state = dfa.next_state(cache, state, byte).map_err(|_| LimitReached)?;
            if state.is_match() {
                end = Some(at);
            } else if state.is_dead() {
                return Ok(end);
            }
        }
        state = dfa.next_eoi_state(cache, state).map_err(|_| LimitReached)?;
        Ok(if state.is_match() { Some(text.len()) } else { end })
    }

    pub fn replace(
        &mut self,
        text: &str,
        replacement: &ReplacementTemplate,
        count: usize,
    ) -> Result<String, LimitReached> {
        let (mut out, mut copied) = (String::new(), 0);
        self.for_each(text, count, |found, captures| {
            // The sink drops an oversized term, so its remainder is not needed.
            if out.len() <= TERM_BYTES_MAX {
                out.push_str(text.get(copied..found.start).unwrap_or_default());
                for (literal, group) in &replacement.references {
                    out.push_str(literal);
                    out.extend(captures.get_group(*group).and_then(|span| text.get(span.range())));
                }
                out.push_str(&replacement.suffix);
            }
            copied = found.end;
            Ok(())
        })?;
        Ok(out + text.get(copied..).unwrap_or_default())
    }
}

/// A replacement in Java's syntax: `$1` is a group, and a backslash escapes the next character.
#[derive(Debug)]
pub(crate) struct ReplacementTemplate {
    /// Each group number, with the literal text before it.
    references: Vec<(String, usize)>,
    suffix: String,
}

impl ReplacementTemplate {
    pub fn new(source: &str, groups: usize) -> Result<ReplacementTemplate, &'static str> {
        if source.len() > PATTERN_BYTES_MAX || source.matches('$').count() > GROUPS_MAX {
            return Err("is too long");
        }
        let (mut references, mut literal) = (Vec::new(), String::new());
        let mut chars = source.chars().peekable();
        while let Some(c) = chars.next() {
            match c {
                '\\' => literal.push(chars.next().ok_or("ends with a backslash")?),
                '$' => {
                    let mut group = None;
                    while let Some(digit) = chars.peek().and_then(|c| c.to_digit(10))
                        && let longer = group.unwrap_or(0) * 10 + digit as usize
                        && longer <= groups
                    {
                        group = Some(longer);
                        chars.next();
                    }
                    let group = group.ok_or("must have the number of a group after $")?;
                    references.push((std::mem::take(&mut literal), group));
                }
                _ => literal.push(c),
            }
        }
        Ok(ReplacementTemplate { references, suffix: literal })
    }
}
