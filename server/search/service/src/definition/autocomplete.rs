//! The `autocomplete` field type: n-grams of runs of up to three words.

use super::TextField;
use quire_analysis::options::{INT_MAX, Options};
use quire_analysis::{AnalysisBudget, TOKEN_WORK, Token, fold_diacritics, folding_work};
use quire_errors::Result;
use quire_query::interruption::checkpoint;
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

    fn words(&self, text: &str, budget: &AnalysisBudget) -> Vec<Token> {
        let mut words = self.text.analyzer.tokens(text, budget);
        if self.folds {
            let over_budget = words.iter_mut().position(|word| {
                let input_work = folding_work(&word.text);
                word.text = fold_diacritics(&word.text);
                budget.spend(input_work.max(folding_work(&word.text))).is_err()
            });
            words.truncate(over_budget.unwrap_or(words.len()));
        }
        words
    }

    /// Visits the distinct grams of each position, with the offsets of their run of words.
    pub fn grams(
        &self,
        text: &str,
        budget: &AnalysisBudget,
        mut visit: impl FnMut(&str, u32, Range<usize>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let spend = |text: &str| match budget.spend(TOKEN_WORK + text.len()) {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        };

        let words = self.words(text, budget);
        for (first, word) in words.iter().enumerate() {
            let runs: Vec<_> = runs(&words[first..]).collect();
            let mut seen = HashSet::new();
            for (run, last) in runs.iter().zip(&words[first..]) {
                spend(run)?;
                let run = if self.anchor == Anchor::Anywhere { run } else { self.truncate(run) };
                let bounds: Vec<_> = run.char_indices().map(|it| it.0).chain([run.len()]).collect();
                let chars = bounds.len() - 1;
                for length in self.min..=self.max.min(chars) {
                    let starts = match self.anchor {
                        Anchor::Start => 0..=0,
                        Anchor::End => chars - length..=chars - length,
                        Anchor::Anywhere => 0..=chars - length,
                    };
                    for start in starts {
                        // A repeated gram costs as much work as a new one.
                        let gram = &run[bounds[start]..bounds[start + length]];
                        spend(gram)?;
                        if seen.insert(gram) {
                            visit(gram, word.position, word.offsets.start..last.offsets.end)?;
                        }
                    }
                }
            }
        }
        ControlFlow::Continue(())
    }

    /// Returns the grams to look up: all runs of the query, or only the longest first one.
    pub fn query_grams(&self, query: &str, is_sequential: bool) -> Result<Vec<String>> {
        let words = self.words(query, &crate::terms::interruptible_budget());
        let gram_of = |run: String| self.truncate(&run).to_owned();
        if is_sequential {
            return Ok(Vec::from_iter(runs(&words).last().map(gram_of)));
        }

        let mut grams = Vec::new();
        for first in 0..words.len() {
            checkpoint()?;
            grams.extend(runs(&words[first..]).map(gram_of));
        }
        grams.dedup();
        Ok(grams)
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
