//! The `autocomplete` field type: n-grams of runs of up to three words.

use super::TextField;
use quire_analysis::options::{INT_MAX, Options};
use quire_analysis::{AnalysisBudget, Token, fold_diacritics};
use quire_errors::Result;
use std::collections::HashSet;
use std::ops::{ControlFlow, Range};

const RUN_WORDS_MAX: usize = 3;
/// A larger `maxGrams` has the effect of this one.
const GRAM_CHARS_MAX: u32 = 255;

#[derive(PartialEq)]
enum Anchor {
    Start,
    End,
    Anywhere,
}

pub(crate) struct Autocomplete {
    pub text: TextField,
    anchor: Anchor,
    min: usize,
    max: usize,
    folds: bool,
}

impl Autocomplete {
    pub(super) fn parse(options: &mut Options<'_>, text: TextField) -> Result<Autocomplete> {
        let anchor =
            match options.choice("tokenization", &["edgeGram", "rightEdgeGram", "nGram"])? {
                "edgeGram" => Anchor::Start,
                "rightEdgeGram" => Anchor::End,
                _ => Anchor::Anywhere,
            };
        let min = options.integer("minGrams", 1..=GRAM_CHARS_MAX, 2)? as usize;
        let max = options.integer("maxGrams", 1..=INT_MAX, 15)?.min(GRAM_CHARS_MAX) as usize;
        options.value.ensure(min <= max, "cannot have a minGrams greater than its maxGrams")?;
        Ok(Autocomplete { text, anchor, min, max, folds: options.flag("foldDiacritics", true)? })
    }

    fn words(&self, text: &str, budget: &mut AnalysisBudget) -> Vec<Token> {
        let mut words = self.text.analyzer.tokens(text, budget);
        if self.folds {
            words.iter_mut().for_each(|it| it.text = fold_diacritics(&it.text));
        }
        words
    }

    /// Visits the distinct grams of each position, with the offsets of their run of words.
    pub fn grams(
        &self,
        text: &str,
        budget: &mut AnalysisBudget,
        mut visit: impl FnMut(&str, u32, Range<usize>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let words = self.words(text, budget);
        for (first, word) in words.iter().enumerate() {
            let runs: Vec<_> = runs(&words[first..]).collect();
            let mut seen = HashSet::new();
            for (run, last) in runs.iter().zip(&words[first..]) {
                let run = if self.anchor == Anchor::Anywhere { run } else { self.truncate(run) };
                let bounds: Vec<_> = run.char_indices().map(|it| it.0).chain([run.len()]).collect();
                let chars = bounds.len() - 1;
                for length in self.min..=self.max.min(chars) {
                    let starts = match self.anchor {
                        Anchor::Start => 0..=0,
                        Anchor::End => chars - length..=chars - length,
                        Anchor::Anywhere => 0..=chars - length,
                    };
                    for gram in starts
                        .map(|it| &run[bounds[it]..bounds[it + length]])
                        .filter(|it| seen.insert(*it))
                    {
                        visit(gram, word.position, word.offsets.start..last.offsets.end)?;
                    }
                }
            }
        }
        ControlFlow::Continue(())
    }

    /// Returns the grams to look up: all runs of the query, or only the longest first one.
    pub fn query_grams(&self, query: &str, is_sequential: bool) -> Vec<String> {
        let words = self.words(query, &mut crate::terms::query_budget());
        let runs: Vec<_> = if is_sequential {
            runs(&words).last().into_iter().collect()
        } else {
            (0..words.len()).flat_map(|it| runs(&words[it..])).collect()
        };
        let mut grams: Vec<_> = runs.iter().map(|it| self.truncate(it).to_owned()).collect();
        grams.dedup();
        grams
    }

    fn truncate<'a>(&self, run: &'a str) -> &'a str {
        match self.anchor {
            Anchor::End => run.char_indices().nth_back(self.max - 1).map_or(run, |it| &run[it.0..]),
            _ => crate::terms::truncated(run, self.max),
        }
    }
}

/// Returns the runs that start at the first word.
fn runs(words: &[Token]) -> impl Iterator<Item = String> {
    (1..=RUN_WORDS_MAX.min(words.len()))
        .map(|count| words[..count].iter().map(|it| it.text.as_str()).collect::<Vec<_>>().join(" "))
}
