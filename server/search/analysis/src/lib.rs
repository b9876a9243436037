//! The analysers of MongoDB Search, which are Lucene's: character filters, a tokenizer and token
//! filters turn a text into terms. `docs/src/reference/analyzers.md` lists limits and differences.
//!
//! Search indexes store the terms, so a change in the output requires rebuilding them.

mod budget;
mod builtin;
mod char_filter;
mod definition;
mod folding;
mod grams;
mod html;
pub mod options;
mod pattern;
mod standard;
mod stemming;
mod stream;
mod token_filter;
mod tokenizer;
mod word_delimiter;

pub use budget::{AnalysisBudget, LimitReached, TOKEN_WORK};
pub use definition::{CHAR_FILTERS, TOKEN_FILTERS, TOKENIZERS};
pub use folding::{fold_diacritics, folding_work, lowercase};

use char_filter::{CharFilter, OffsetMap};
use quire_bson::RawDoc;
use quire_errors::Result;
use std::borrow::Cow;
use std::ops::Range;
use stream::{Limits, PendingToken, TokenSink};
use token_filter::TokenFilter;
use tokenizer::Tokenizer;

#[derive(Clone, Debug, PartialEq)]
pub struct Token {
    pub text: String,
    /// Non-decreasing. Removed stop words leave gaps.
    pub position: u32,
    /// Bytes of the original text, on character boundaries.
    pub offsets: Range<usize>,
}

#[derive(Debug)]
pub struct Analyzer {
    char_filters: Vec<CharFilter>,
    tokenizer: Tokenizer,
    token_filters: Vec<TokenFilter>,
}

impl Analyzer {
    /// Returns a predefined analyser, such as `lucene.standard`.
    pub fn builtin(name: &str) -> Result<Analyzer> {
        builtin::find(name)
            .ok_or_else(|| options::invalid(format!("unknown or unsupported analyzer \"{name}\"")))
    }

    /// Parses `{name, charFilters, tokenizer, tokenFilters}`.
    pub fn custom(definition: RawDoc<'_>) -> Result<Analyzer> {
        definition::parse(definition)
    }

    /// Analyses a text. A stage that reaches its output limit ignores the rest of its input.
    pub fn tokens(&self, text: &str, budget: &AnalysisBudget) -> Vec<Token> {
        if budget.spend(TOKEN_WORK + text.len()).is_err() {
            return Vec::new();
        }
        let limits = Limits::for_text(text, budget);
        let (filtered, maps) = filter_chars(self.char_filters.iter(), text, limits);
        let mut terms = TokenSink::collect(limits, |sink| self.tokenizer.split(&filtered, sink));
        for filter in &self.token_filters {
            terms = filter.apply(terms, limits);
        }
        let finish = |term: PendingToken| {
            let range = maps.iter().rfold(term.offsets, |range, map| map.original(range));
            let end = text.ceil_char_boundary(range.end.max(range.start));
            let offsets = text.floor_char_boundary(range.start)..end;
            Token { text: term.text, position: term.position, offsets }
        };
        terms.into_iter().map(finish).collect()
    }

    /// Applies only the filters that are valid for part of a word, such as case folding. Used for
    /// the terms of wildcard, regex and prefix queries.
    pub fn normalize(&self, text: &str, budget: &AnalysisBudget) -> String {
        let filters = self.char_filters.iter().filter(|filter| filter.normalizes());
        let mut text = filter_chars(filters, text, Limits::for_text(text, budget)).0.into_owned();
        for filter in &self.token_filters {
            filter.normalize(&mut text);
        }
        text
    }

    /// Returns whether the tokenizer emits the whole text as one token.
    pub fn is_keyword(&self) -> bool {
        matches!(self.tokenizer, Tokenizer::Keyword)
    }
}

fn filter_chars<'f, 't>(
    filters: impl Iterator<Item = &'f CharFilter>,
    text: &'t str,
    limits: Limits<'_>,
) -> (Cow<'t, str>, Vec<OffsetMap>) {
    let mut text = Cow::Borrowed(text);
    let mut maps = Vec::new();
    for filter in filters {
        let (filtered, map) = filter.apply(&text, limits);
        text = Cow::Owned(filtered);
        maps.push(map);
    }
    (text, maps)
}
