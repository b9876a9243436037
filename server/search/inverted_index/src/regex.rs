//! Compiles a regular expression to a DFA. Unlike tantivy's compiler, this one can be interrupted.

use quire_query::interruption::checkpoint;
use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson;
use regex_automata::{Anchored, Input, MatchKind};
use std::collections::HashMap;
use std::error::Error;

const STATES_MAX: usize = 1000;
const NFA_BYTES_MAX: usize = 256 << 10;

/// For each state, whether it matches, and its successor for each byte. State 0 is the start.
pub(crate) struct RegexTable(Vec<(bool, [Option<u16>; 256])>);

impl RegexTable {
    pub fn new(pattern: &str) -> Result<RegexTable, Box<dyn Error>> {
        // Clearing the cache would invalidate the state ids, so it must be an error.
        let lazy = DFA::builder()
            .configure(DFA::config().match_kind(MatchKind::All).minimum_cache_clear_count(Some(0)))
            .thompson(thompson::Config::new().nfa_size_limit(Some(NFA_BYTES_MAX)))
            .build(pattern)?;
        let cache = &mut lazy.create_cache();
        let start = lazy.start_state_forward(cache, &Input::new("").anchored(Anchored::Yes))?;
        let (mut states, mut numbers, mut table) =
            (vec![start], HashMap::from([(start, 0)]), Vec::new());
        while let Some(&state) = states.get(table.len()) {
            checkpoint()?;
            if states.len() > STATES_MAX {
                return Err(format!("it needs more than {STATES_MAX} states").into());
            }
            let mut successors = [None; 256];
            for (byte, successor) in (0..=u8::MAX).zip(&mut successors) {
                let next = lazy.next_state(cache, state, byte)?;
                let add = || {
                    states.push(next);
                    states.len() as u16 - 1
                };
                *successor = (!next.is_dead()).then(|| *numbers.entry(next).or_insert_with(add));
            }
            table.push((lazy.next_eoi_state(cache, state)?.is_match(), successors));
        }
        Ok(RegexTable(table))
    }

    pub fn step(&self, state: usize, byte: u8) -> Option<usize> {
        self.0[state].1[usize::from(byte)].map(usize::from)
    }

    pub fn is_match(&self, state: usize) -> bool {
        self.0[state].0
    }
}
