//! The linear-time regex engine, with interruptible searches.
//!
//! In the worst case, the regex library takes one step per pattern state for each byte of text, and
//! it cannot be interrupted. It is therefore called directly only if that cost is small. Longer
//! searches run its lazy DFAs byte by byte, checking for interruption.

use super::{Captured, PROGRAM_BYTES_MAX, check_group_table, limit_exceeded};
use crate::limits::interruption::checkpoint;
use quire_errors::{CommandError, Result};
use regex_automata::hybrid::dfa::DFA;
use regex_automata::hybrid::regex as lazy;
use regex_automata::nfa::thompson;
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input, meta};
use std::ops::Range;
use std::sync::{Mutex, OnceLock, PoisonError};

/// Maximum worst-case steps for an uninterruptible search: about 100 ms.
const STEPS_MAX: usize = 4_000_000;

/// Maximum worst-case steps for resolving capture groups, which cannot be interrupted.
const GROUP_STEPS_MAX: usize = 40_000_000;

/// Approximate size of one state of a compiled pattern.
const STATE_BYTES: usize = 64;

/// `CACHE_BYTES` is the capacity of a lazy DFA's cache during a search. A cache larger than
/// `RETAINED_BYTES_MAX` is not kept between searches.
const CACHE_BYTES: usize = 4 << 20;
const RETAINED_BYTES_MAX: usize = 64 << 10;

/// Number of text bytes between interruption checks.
const STRIDE: usize = 64;

#[derive(Debug)]
pub(super) struct Linear {
    text: Box<str>,
    regex: meta::Regex,
    states: usize,
    /// The lazy DFAs, built on first use. `None` if they cannot be built.
    automata: OnceLock<Option<Automata>>,
}

enum Stopped {
    Interrupted(CommandError),
    /// The DFA gave up, for example at a Unicode word boundary next to non-ASCII text.
    GaveUp,
}

impl From<CommandError> for Stopped {
    fn from(error: CommandError) -> Stopped {
        Stopped::Interrupted(error)
    }
}

fn syntax() -> syntax::Config {
    syntax::Config::new().utf8(false).nest_limit(200)
}

impl Linear {
    pub(super) fn new(text: &str) -> Result<Linear, Box<meta::BuildError>> {
        let config = meta::Config::new().utf8_empty(false).nfa_size_limit(Some(PROGRAM_BYTES_MAX));
        let regex = meta::Builder::new().configure(config).syntax(syntax()).build(text)?;
        let states = regex.memory_usage() / STATE_BYTES + 1;
        Ok(Linear { text: text.into(), regex, states, automata: OnceLock::new() })
    }

    pub(super) fn is_match(&self, text: &str) -> Result<bool> {
        let steps = self.steps(text.len());
        if steps > STEPS_MAX {
            match self.walk(|automata, caches| automata.end(caches, text.as_bytes(), 0, true)) {
                Ok(end) => return Ok(end.is_some()),
                Err(stopped) => stopped.check_fallback(steps)?,
            }
        }
        Ok(self.regex.is_match(text))
    }

    pub(super) fn captures_at(&self, text: &str, from: usize) -> Result<Option<Captured>> {
        check_group_table(self.states, self.regex.captures_len())?;

        let rest = from..text.len();
        let steps = self.steps(rest.len());
        if steps <= STEPS_MAX {
            return Ok(self.groups(Input::new(text).range(rest)));
        }
        match self.walk(|automata, caches| automata.find(caches, text.as_bytes(), from)) {
            Ok(None) => Ok(None),
            Ok(Some(found)) if self.regex.captures_len() == 1 => Ok(Some(vec![Some(found)])),
            Ok(Some(found)) if self.steps(found.len()) <= GROUP_STEPS_MAX => {
                Ok(self.groups(Input::new(text).range(found).anchored(Anchored::Yes)))
            }
            Ok(Some(_)) => Err(limit_exceeded()),
            Err(stopped) => {
                stopped.check_fallback(steps)?;
                Ok(self.groups(Input::new(text).range(rest)))
            }
        }
    }

    /// Returns the worst-case number of steps to search `bytes` bytes.
    fn steps(&self, bytes: usize) -> usize {
        bytes.saturating_mul(self.states)
    }

    fn groups(&self, input: Input<'_>) -> Option<Captured> {
        let mut found = self.regex.create_captures();
        self.regex.search_captures(&input, &mut found);
        let groups = found.iter().map(|group| group.map(|group| group.range()));
        found.is_match().then(|| groups.collect())
    }

    fn walk<T>(
        &self,
        search: impl FnOnce(&Automata, &mut lazy::Cache) -> Result<T, Stopped>,
    ) -> Result<T, Stopped> {
        let automata = self.automata.get_or_init(|| Automata::new(&self.text));
        let automata = automata.as_ref().ok_or(Stopped::GaveUp)?;
        let retained = automata.retained.lock().unwrap_or_else(PoisonError::into_inner).take();
        let mut caches = retained.unwrap_or_else(|| Box::new(automata.regex.create_cache()));
        let found = search(automata, &mut caches);
        if caches.memory_usage() <= RETAINED_BYTES_MAX {
            *automata.retained.lock().unwrap_or_else(PoisonError::into_inner) = Some(caches);
        }
        found
    }
}

impl Stopped {
    /// Checks that the uninterruptible fallback engine may replace the DFA. Fails if `steps`
    /// exceeds `GROUP_STEPS_MAX` or the search was interrupted.
    fn check_fallback(self, steps: usize) -> Result<()> {
        match self {
            Stopped::Interrupted(error) => Err(error),
            Stopped::GaveUp if steps > GROUP_STEPS_MAX => Err(limit_exceeded()),
            Stopped::GaveUp => Ok(()),
        }
    }
}

/// A forward DFA that finds the end of a match, and a reverse DFA that finds its start.
#[derive(Debug)]
struct Automata {
    regex: lazy::Regex,
    retained: Mutex<Option<Box<lazy::Cache>>>,
}

impl Automata {
    fn new(text: &str) -> Option<Automata> {
        let config = DFA::config()
            .unicode_word_boundary(true)
            .skip_cache_capacity_check(true)
            .cache_capacity(CACHE_BYTES);
        let program = thompson::Config::new().nfa_size_limit(Some(PROGRAM_BYTES_MAX));
        let mut builder = lazy::Regex::builder();
        let regex = builder.dfa(config).syntax(syntax()).thompson(program).build(text).ok()?;
        Some(Automata { regex, retained: Mutex::new(None) })
    }

    fn find(
        &self,
        caches: &mut lazy::Cache,
        text: &[u8],
        from: usize,
    ) -> Result<Option<Range<usize>>, Stopped> {
        let Some(end) = self.end(caches, text, from, false)? else { return Ok(None) };
        Ok(Some(self.start(caches, text, from..end)?..end))
    }

    /// Returns the end of the first match at or after `from`. If `any` is true, stops as soon as a
    /// match is certain.
    fn end(
        &self,
        caches: &mut lazy::Cache,
        text: &[u8],
        from: usize,
        any: bool,
    ) -> Result<Option<usize>, Stopped> {
        let (dfa, cache) = (self.regex.forward(), caches.as_parts_mut().0);
        let start = dfa.start_state_forward(cache, &Input::new(text).range(from..));
        let mut state = start.map_err(|_| Stopped::GaveUp)?;
        let mut end = None;
        for (at, byte) in text.iter().enumerate().skip(from) {
            if at.is_multiple_of(STRIDE) {
                checkpoint()?;
            }
            state = dfa.next_state(cache, state, *byte).map_err(|_| Stopped::GaveUp)?;
            // The DFA reports a match one byte after it ends.
            if state.is_match() {
                end = Some(at);
                if any {
                    return Ok(end);
                }
            } else if state.is_dead() {
                return Ok(end);
            } else if state.is_quit() {
                return Err(Stopped::GaveUp);
            }
        }
        state = dfa.next_eoi_state(cache, state).map_err(|_| Stopped::GaveUp)?;
        Ok(if state.is_match() { Some(text.len()) } else { end })
    }

    /// Searches backwards from the end of a match and returns its start.
    fn start(
        &self,
        caches: &mut lazy::Cache,
        text: &[u8],
        range: Range<usize>,
    ) -> Result<usize, Stopped> {
        let (dfa, cache) = (self.regex.reverse(), caches.as_parts_mut().1);
        let input = Input::new(text).range(range.clone()).anchored(Anchored::Yes);
        let mut state = dfa.start_state_reverse(cache, &input).map_err(|_| Stopped::GaveUp)?;
        let mut start = range.end;
        let within = text.get(range.clone()).unwrap_or_default();
        for (offset, byte) in within.iter().enumerate().rev() {
            let at = range.start + offset;
            if at.is_multiple_of(STRIDE) {
                checkpoint()?;
            }
            state = dfa.next_state(cache, state, *byte).map_err(|_| Stopped::GaveUp)?;
            if state.is_match() {
                start = at + 1;
            } else if state.is_dead() {
                return Ok(start);
            } else if state.is_quit() {
                return Err(Stopped::GaveUp);
            }
        }
        // Feed the preceding byte, which matters for assertions such as word boundaries.
        let before = range.start.checked_sub(1).and_then(|before| text.get(before));
        let state = match before {
            Some(byte) => dfa.next_state(cache, state, *byte),
            None => dfa.next_eoi_state(cache, state),
        };
        let state = state.map_err(|_| Stopped::GaveUp)?;
        Ok(if state.is_match() { range.start } else { start })
    }
}
