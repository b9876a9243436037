//! Token filters, which change, remove or add terms.

use crate::budget::TOKEN_WORK;
use crate::folding::{fold_diacritics, fold_to_ascii, folding_work, lowercase};
use crate::grams::{self, Grams};
use crate::pattern::{AnalyzerPattern, ReplacementTemplate};
use crate::stemming;
use crate::stream::{Limits, PendingToken, TERM_BYTES_MAX, TokenFlow, TokenSink};
use crate::tokenizer::is_whitespace;
use crate::word_delimiter::WordDelimiter;
use frostem::Algorithm;
use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use unicode_normalization::UnicodeNormalization;

const APOSTROPHES: [char; 3] = ['\'', '’', '＇'];

#[derive(Debug)]
pub(crate) enum TokenFilter {
    Rewrite(Rewrite),
    Stop(Arc<WordSet>),
    Length(RangeInclusive<usize>),
    Limit(usize),
    AsciiFoldingWithOriginal,
    Regex {
        pattern: AnalyzerPattern,
        replacement: ReplacementTemplate,
        count: usize,
    },
    Grams {
        grams: Grams,
        keep_other_lengths: bool,
    },
    Shingle(RangeInclusive<usize>),
    CjkBigram,
    KeywordRepeat,
    RemoveDuplicates,
    WordDelimiter(WordDelimiter),
    /// Does nothing, because no filter produces terms that span positions.
    FlattenGraph,
}

impl TokenFilter {
    pub fn apply(&self, mut terms: Vec<PendingToken>, mut limits: Limits<'_>) -> Vec<PendingToken> {
        match self {
            Self::Rewrite(rewrite) => {
                let over_limit = terms.iter_mut().position(|term| {
                    let input_work = rewrite.work(&term.text);
                    if !(term.keyword && rewrite.is_stemmer()) {
                        rewrite.apply(&mut term.text);
                    }
                    let work = input_work.max(rewrite.work(&term.text));
                    limits.budget.spend(work).and(limits.charge(1, term.text.len())).is_err()
                });
                terms.truncate(over_limit.unwrap_or(usize::MAX));
                terms.retain(|term| term.text.len() <= TERM_BYTES_MAX);
            }
            Self::Stop(words) => retain(&mut terms, limits, |term| !words.contains(&term.text)),
            Self::Length(lengths) => retain(&mut terms, limits, |term| {
                lengths.contains(&term.text.encode_utf16().count())
            }),
            Self::Limit(count) => terms.truncate(*count),
            Self::AsciiFoldingWithOriginal => {
                return expand(terms, limits, |term, sink| {
                    sink.spend(folding_work(&term.text))?;
                    let folded = fold_to_ascii(&term.text);
                    if folded != term.text {
                        sink.push(term.with_text(folded))?;
                    }
                    sink.push(term)
                });
            }
            Self::Regex { pattern, replacement, count } => {
                let Ok(mut matcher) = pattern.matcher(limits) else { return Vec::new() };
                return expand(terms, limits, |term, sink| {
                    sink.push(term.with_text(matcher.replace(&term.text, replacement, *count)?))
                });
            }
            Self::Grams { grams, keep_other_lengths } => {
                return expand(terms, limits, |term, sink| {
                    grams
                        .for_each(&term.text, |gram| sink.push(term.with_text(&term.text[gram])))?;
                    if *keep_other_lengths && !grams.sizes.contains(&term.text.chars().count()) {
                        sink.push(term)?;
                    }
                    Ok(())
                });
            }
            Self::Shingle(sizes) => {
                return TokenSink::collect(limits, |sink| grams::shingles(&terms, sizes, sink));
            }
            Self::CjkBigram => {
                return TokenSink::collect(limits, |sink| grams::cjk_bigrams(&terms, sink));
            }
            Self::KeywordRepeat => {
                return expand(terms, limits, |term, sink| {
                    sink.push(PendingToken { keyword: true, ..term.clone() })?;
                    sink.push(PendingToken { keyword: false, ..term })
                });
            }
            Self::RemoveDuplicates => {
                let (mut position, mut seen) = (0, HashSet::new());
                retain(&mut terms, limits, |term| {
                    if term.position != position {
                        (position, seen) = (term.position, HashSet::new());
                    }
                    seen.insert(term.text.clone())
                });
            }
            Self::WordDelimiter(delimiter) => {
                return TokenSink::collect(limits, |sink| delimiter.apply(terms, sink));
            }
            Self::FlattenGraph => {}
        }
        terms
    }

    pub fn normalize(&self, text: &mut String) {
        match self {
            // An oversized text matches no term, and must not grow further.
            _ if text.len() > TERM_BYTES_MAX => {}
            Self::Rewrite(rewrite) if rewrite.normalizes() => rewrite.apply(text),
            Self::AsciiFoldingWithOriginal => Rewrite::AsciiFolding.apply(text),
            _ => {}
        }
    }
}

fn expand(
    terms: Vec<PendingToken>,
    limits: Limits<'_>,
    mut each: impl FnMut(PendingToken, &mut TokenSink<'_>) -> TokenFlow,
) -> Vec<PendingToken> {
    TokenSink::collect(limits, |sink| {
        terms.into_iter().try_for_each(|term| {
            sink.spend(1 + term.text.len())?;
            each(term, sink)
        })
    })
}

fn retain(
    terms: &mut Vec<PendingToken>,
    limits: Limits<'_>,
    mut keep: impl FnMut(&PendingToken) -> bool,
) {
    terms.retain(|term| limits.budget.spend(TOKEN_WORK + term.text.len()).is_ok() && keep(term));
}

/// A filter that changes only the text of each term.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rewrite {
    Lowercase,
    TurkishLowercase,
    AsciiFolding,
    IcuFolding,
    Nfc,
    Nfd,
    Nfkc,
    Nfkd,
    Trim,
    Reverse,
    /// Removes one of these articles and the apostrophe after it.
    Elision(&'static [&'static str]),
    /// Removes everything from the first apostrophe on.
    Apostrophe,
    Possessive,
    Porter,
    EnglishPlural,
    Snowball(Algorithm),
}

impl Rewrite {
    fn is_stemmer(self) -> bool {
        matches!(self, Self::Porter | Self::EnglishPlural | Self::Snowball(_))
    }

    /// Returns the work for reading or producing `text`, beyond that of copying it.
    fn work(self, text: &str) -> usize {
        match self {
            Self::AsciiFolding
            | Self::IcuFolding
            | Self::Nfc
            | Self::Nfd
            | Self::Nfkc
            | Self::Nfkd => folding_work(text),
            Self::Porter | Self::Snowball(_) => TOKEN_WORK + text.len(),
            _ => 0,
        }
    }

    fn normalizes(self) -> bool {
        !self.is_stemmer() && !matches!(self, Self::Reverse | Self::Apostrophe | Self::Possessive)
    }

    fn apply(self, text: &mut String) {
        match self {
            Self::Lowercase if text.is_ascii() => text.make_ascii_lowercase(),
            Self::Lowercase => *text = lowercase(text),
            Self::TurkishLowercase => {
                *text = lowercase(&text.replace("I\u{307}", "i").replace('I', "ı"))
            }
            Self::AsciiFolding => *text = fold_to_ascii(text),
            Self::IcuFolding => *text = fold_diacritics(text),
            Self::Nfc => *text = text.nfc().collect(),
            Self::Nfd => *text = text.nfd().collect(),
            Self::Nfkc => *text = text.nfkc().collect(),
            Self::Nfkd => *text = text.nfkd().collect(),
            Self::Trim => *text = text.trim_matches(is_whitespace).to_owned(),
            Self::Reverse => *text = text.chars().rev().collect(),
            Self::Elision(articles) => {
                if let Some((prefix, word)) = text.split_once(APOSTROPHES)
                    && articles.iter().any(|article| article.eq_ignore_ascii_case(prefix))
                {
                    *text = word.to_owned();
                }
            }
            Self::Apostrophe => text.truncate(text.find(APOSTROPHES).unwrap_or(text.len())),
            Self::Possessive => {
                let owner =
                    text.strip_suffix(['s', 'S']).and_then(|rest| rest.strip_suffix(APOSTROPHES));
                text.truncate(owner.map_or(text.len(), str::len));
            }
            Self::Porter => *text = stemming::porter(text),
            Self::EnglishPlural => *text = stemming::english_plural(text),
            Self::Snowball(algorithm) => *text = stemming::snowball(algorithm, text),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct WordSet {
    words: HashSet<String>,
    ignore_case: bool,
}

impl WordSet {
    pub fn new(words: &[&str], ignore_case: bool) -> WordSet {
        let key = if ignore_case { lowercase } else { str::to_owned };
        WordSet { words: words.iter().copied().map(key).collect(), ignore_case }
    }

    pub fn contains(&self, word: &str) -> bool {
        if self.ignore_case {
            self.words.contains(&lowercase(word))
        } else {
            self.words.contains(word)
        }
    }
}
