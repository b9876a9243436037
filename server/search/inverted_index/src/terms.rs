//! Reads a segment's term dictionary and postings. Results include deleted documents.

use crate::regex::RegexTable;
use crate::{IndexSegment, damaged};
use levenshtein_automata::{DFA, Distance, LevenshteinAutomatonBuilder, SINK_STATE};
use quire_errors::{CommandError, Result};
use quire_query::interruption::checkpoint;
use std::cell::Cell;
use std::ops::{Bound, ControlFlow};
use std::sync::OnceLock;
use tantivy::postings::{Postings, SegmentPostings, TermInfo};
use tantivy::schema::IndexRecordOption;
use tantivy::{DocSet, TERMINATED};
use tantivy_fst::Automaton;

/// A term that occurs in a segment.
#[derive(Clone)]
pub struct IndexTerm<'s> {
    segment: &'s IndexSegment,
    info: TermInfo,
}

type Visit<'v, 's> = &'v mut dyn FnMut(&str, IndexTerm<'s>) -> Result<ControlFlow<()>>;

impl IndexSegment {
    pub fn term(&self, text: &str) -> Result<Option<IndexTerm<'_>>> {
        Ok(self
            .inverted
            .terms()
            .get(text)
            .map_err(damaged)?
            .map(|info| IndexTerm { segment: self, info }))
    }

    /// Visits the terms that start with `prefix` and whose remainder is within the bounds and matches
    /// the pattern, in byte order. `visit` receives the remainder.
    pub fn scan_terms<'s>(
        &'s self,
        prefix: &str,
        (lower, upper): (Bound<&str>, Bound<&str>),
        pattern: Option<&TermPattern>,
        visit: Visit<'_, 's>,
    ) -> Result<()> {
        let interruption = Cell::new(None);
        let automaton =
            Prefixed { prefix: prefix.as_bytes(), pattern, interruption: &interruption };
        let range = self.inverted.terms().search(automaton);
        let range = match lower {
            Bound::Included(it) => range.ge([prefix, it].concat()),
            Bound::Excluded(it) => range.gt([prefix, it].concat()),
            Bound::Unbounded => range,
        };
        let range = match upper {
            Bound::Included(it) => range.le([prefix, it].concat()),
            Bound::Excluded(it) => range.lt([prefix, it].concat()),
            Bound::Unbounded => range,
        };
        let mut stream = range.into_stream().map_err(damaged)?;
        while let Some((key, info)) = stream.next() {
            let text = str::from_utf8(&key[prefix.len()..]).map_err(damaged)?;
            if visit(text, IndexTerm { segment: self, info: info.clone() })?.is_break() {
                break;
            }
        }
        interruption.take().map_or(Ok(()), Err)
    }
}

impl IndexTerm<'_> {
    pub fn document_count(&self) -> u32 {
        self.info.doc_freq
    }

    /// Visits blocks of ascending documents, with the term's frequency in each.
    pub fn postings(&self, mut visit: impl FnMut(&[u32], &[u32])) -> Result<()> {
        let blocks = self
            .segment
            .inverted
            .read_block_postings_from_terminfo(&self.info, IndexRecordOption::WithFreqs);
        let mut blocks = blocks.map_err(damaged)?;
        while !blocks.docs().is_empty() {
            visit(blocks.docs(), blocks.freqs());
            blocks.advance();
        }
        Ok(())
    }

    pub fn positions(&self) -> Result<Positions> {
        let option = IndexRecordOption::WithFreqsAndPositions;
        self.segment
            .inverted
            .read_postings_from_terminfo(&self.info, option)
            .map(Positions)
            .map_err(damaged)
    }
}

/// A forward cursor over a term's documents.
pub struct Positions(SegmentPostings);

impl Positions {
    /// Advances to the first document at or after `doc`, and returns it.
    pub fn seek(&mut self, doc: u32) -> Option<u32> {
        let found = if self.0.doc() < doc { self.0.seek(doc) } else { self.0.doc() };
        (found != TERMINATED).then_some(found)
    }

    /// Replaces `out` with the positions in the document that `seek` returned.
    pub fn read(&mut self, out: &mut Vec<u32>) {
        self.0.positions(out);
    }
}

/// An automaton that matches whole terms.
pub struct TermPattern(Kind);

enum Kind {
    Regex(RegexTable),
    Fuzzy(DFA),
}

impl TermPattern {
    /// Takes the syntax of the `regex` crate. Fails if the automaton is too large, or if the
    /// computation is interrupted.
    pub fn regex(pattern: &str) -> Result<TermPattern, String> {
        RegexTable::new(pattern)
            .map(|it| TermPattern(Kind::Regex(it)))
            .map_err(|error| error.to_string())
    }

    /// Matches within one or two edits, where a transposition is one edit. The caller must bound the
    /// length of `text`.
    pub fn fuzzy(text: &str, edits: u8) -> TermPattern {
        static BUILDERS: [OnceLock<LevenshteinAutomatonBuilder>; 2] =
            [OnceLock::new(), OnceLock::new()];
        let edits = edits.clamp(1, 2);
        let builder = BUILDERS[usize::from(edits - 1)]
            .get_or_init(|| LevenshteinAutomatonBuilder::new(edits, true));
        TermPattern(Kind::Fuzzy(builder.build_dfa(text)))
    }

    /// Returns the edit distance of a match, which is zero for a regular expression.
    pub fn distance(&self, text: &str) -> Option<u8> {
        self.distance_at(
            text.bytes().try_fold(self.start()?, |state, byte| self.step(state, byte))?,
        )
    }

    fn start(&self) -> Option<usize> {
        match &self.0 {
            Kind::Regex(_) => Some(0),
            Kind::Fuzzy(dfa) => Some(dfa.initial_state() as usize),
        }
    }

    fn step(&self, state: usize, byte: u8) -> Option<usize> {
        match &self.0 {
            Kind::Regex(regex) => regex.step(state, byte),
            Kind::Fuzzy(dfa) => Some(dfa.transition(state as u32, byte) as usize)
                .filter(|it| *it != SINK_STATE as usize),
        }
    }

    fn distance_at(&self, state: usize) -> Option<u8> {
        match &self.0 {
            Kind::Regex(regex) => regex.is_match(state).then_some(0),
            Kind::Fuzzy(dfa) => match dfa.distance(state as u32) {
                Distance::Exact(edits) => Some(edits),
                Distance::AtLeast(_) => None,
            },
        }
    }
}

struct Prefixed<'a> {
    prefix: &'a [u8],
    pattern: Option<&'a TermPattern>,
    /// A pattern can traverse the whole dictionary without a match, so the automaton has a checkpoint.
    interruption: &'a Cell<Option<CommandError>>,
}

impl Automaton for Prefixed<'_> {
    /// The matched length of the prefix, and the pattern's state.
    type State = Option<(usize, usize)>;

    fn start(&self) -> Self::State {
        Some((0, self.pattern.map_or(Some(0), TermPattern::start)?))
    }

    fn is_match(&self, state: &Self::State) -> bool {
        state.is_some_and(|(length, state)| {
            length == self.prefix.len()
                && self.pattern.is_none_or(|it| it.distance_at(state).is_some())
        })
    }

    fn can_match(&self, state: &Self::State) -> bool {
        state.is_some()
    }

    fn accept(&self, state: &Self::State, byte: u8) -> Self::State {
        if let Err(error) = checkpoint() {
            self.interruption.set(Some(error));
            return None;
        }

        let (length, state) = (*state)?;
        match self.prefix.get(length) {
            Some(expected) => (*expected == byte).then_some((length + 1, state)),
            None => Some((length, self.pattern.map_or(Some(0), |it| it.step(state, byte))?)),
        }
    }
}
