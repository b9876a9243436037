//! Weighs terms, phrases and fuzzy expansions by their frequency in the index.

use super::{Planner, TextPath};
use crate::definition::TextField;
use crate::query::bm25::{Scorer, Statistics, document_frequency};
use crate::query::phrase::{Phrase, Slot};
use crate::query::plan::Plan;
use crate::terms::truncated;
use quire_analysis::options::{INT_MAX, OptionValue};
use quire_errors::Result;
use quire_inverted_index::TermPattern;
use quire_query::interruption::checkpoint;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::{Bound::Unbounded, ControlFlow};
use std::rc::Rc;

/// A longer word only matches exactly.
const FUZZY_CHARS_MAX: usize = 255;

/// An analysed field with its statistics.
pub(super) struct Corpus<'a> {
    pub field: &'a TextField,
    pub statistics: Rc<Statistics>,
}

impl Corpus<'_> {
    pub fn term(&self, word: &str) -> String {
        [&self.statistics.prefix, word].concat()
    }

    fn scorer(&self, idf: f32, boost: f32) -> Scorer {
        Scorer { field: self.statistics.clone(), idf, boost }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Fuzzy {
    pub edits: u32,
    pub prefix: u32,
    pub expansions: u32,
}

impl Fuzzy {
    pub const DEFAULT: Fuzzy = Fuzzy { edits: 2, prefix: 0, expansions: 50 };

    pub fn parse(value: OptionValue<'_>) -> Result<Fuzzy> {
        value.options(|it| {
            Ok(Fuzzy {
                edits: it.integer("maxEdits", 1..=2, Self::DEFAULT.edits)?,
                prefix: it.integer("prefixLength", 0..=INT_MAX, Self::DEFAULT.prefix)?,
                expansions: it.integer("maxExpansions", 1..=1000, Self::DEFAULT.expansions)?,
            })
        })
    }
}

impl<'a> Planner<'a> {
    pub(super) fn corpus(&mut self, prefix: String, field: &'a TextField) -> Result<Corpus<'a>> {
        if let Some(known) = self.statistics.get(&prefix) {
            return Ok(Corpus { field, statistics: known.clone() });
        }
        checkpoint()?;
        let statistics = Rc::new(Statistics::gather(self.segments(), prefix.clone(), field)?);
        self.statistics.insert(prefix, statistics.clone());
        Ok(Corpus { field, statistics })
    }

    /// Returns `None` if the path is not indexed as a string.
    pub(super) fn text_corpus(&mut self, path: &TextPath) -> Result<Option<Corpus<'a>>> {
        self.text_field(path).map(|field| self.corpus(path.prefix(), field)).transpose()
    }

    /// Replaces a word with its term, and returns the term's document frequency.
    fn resolve(&mut self, corpus: &Corpus<'_>, word: &mut String) -> Result<u64> {
        *word = corpus.term(word);
        checkpoint()?;
        document_frequency(self.segments(), word)
    }

    /// Matches any of several words at one position.
    pub(super) fn words(
        &mut self,
        corpus: &Corpus<'_>,
        mut words: Vec<String>,
        fuzzy: Option<Fuzzy>,
    ) -> Result<Plan> {
        if let Some(fuzzy) = fuzzy {
            return words
                .into_iter()
                .map(|it| self.fuzzy(corpus, it, fuzzy))
                .collect::<Result<_>>()
                .map(Plan::any);
        }
        self.count_clause()?;
        let mut frequency = 0;
        for word in &mut words {
            frequency = frequency.max(self.resolve(corpus, word)?);
        }
        Ok(Plan::Text(words, corpus.scorer(corpus.statistics.idf(frequency), 1.0)))
    }

    pub(super) fn sequence(
        &mut self,
        corpus: &Corpus<'_>,
        mut slots: Vec<Slot>,
        slop: u32,
    ) -> Result<Plan> {
        if slots.len() < 2 {
            return slots.pop().map_or(Ok(Plan::NOTHING), |it| self.words(corpus, it.terms, None));
        }
        self.require(
            corpus.field.has_positions,
            "a phrase requires a field whose indexOptions is positions or offsets",
        )?;
        let mut idf = 0.0;
        for word in slots.iter_mut().flat_map(|it| &mut it.terms) {
            self.count_clause()?;
            let frequency = self.resolve(corpus, word)?;
            idf += if frequency > 0 { f64::from(corpus.statistics.idf(frequency)) } else { 0.0 };
        }
        Ok(Plan::Phrase(Phrase { slots, slop }, corpus.scorer(idf as f32, 1.0)))
    }

    /// Expands to the most similar terms. They share the highest document frequency among them, so
    /// that a rare misspelling does not outrank the word itself.
    fn fuzzy(&mut self, corpus: &Corpus<'_>, word: String, fuzzy: Fuzzy) -> Result<Plan> {
        let chars = word.chars().count();
        if chars > FUZZY_CHARS_MAX || fuzzy.edits == 0 {
            return self.words(corpus, vec![word], None);
        }
        self.count_clause()?;
        let fixed = truncated(&word, fuzzy.prefix as usize);
        let (prefix, pattern) =
            (corpus.term(fixed), TermPattern::fuzzy(&word[fixed.len()..], fuzzy.edits as u8));
        let mut best = BTreeMap::new();
        for part in self.segments() {
            part.segment.scan_terms(
                &prefix,
                (Unbounded, Unbounded),
                Some(&pattern),
                &mut |rest, term| {
                    let shorter = chars.min(fixed.chars().count() + rest.chars().count()).max(1);
                    let boost =
                        1.0 - f32::from(pattern.distance(rest).unwrap_or(0)) / shorter as f32;
                    // As signed integers, the bits order all boosts: the only negative one is -1.
                    let entry = best
                        .entry((Reverse(boost.to_bits() as i32), rest.to_owned()))
                        .or_insert((boost.max(0.0), 0));
                    entry.1 += u64::from(term.document_count());
                    if best.len() > fuzzy.expansions as usize {
                        best.pop_last();
                    }
                    checkpoint().map(ControlFlow::Continue)
                },
            )?;
        }
        let idf = corpus.statistics.idf(best.values().map(|it| it.1).max().unwrap_or(0));
        Ok(Plan::any(
            best.into_iter()
                .map(|((_, rest), (boost, _))| {
                    Plan::Text(vec![prefix.clone() + &rest], corpus.scorer(idf, boost))
                })
                .collect(),
        ))
    }
}
