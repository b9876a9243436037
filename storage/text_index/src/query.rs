//! Parser for the `$search` string of a `$text` query.
//!
//! | search string | matches |
//! |---|---|
//! | `coffee cake` | documents with either term |
//! | `"coffee cake"` | documents with the phrase |
//! | `coffee -cake`, `coffee -"with milk"` | documents without the negated term or phrase |
//! | `coffee-cake` | either term: a hyphen inside a word does not negate |

use crate::tokeniser::{StopWordMode, each_token};
use crate::{TextLanguage, TextSensitivity};
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// A `$text` query, before it is bound to a text index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextQuery {
    pub search: String,
    /// `$language`; defaults to the index's language.
    pub language: Option<TextLanguage>,
    pub form: TextSensitivity,
}

/// A search string split into terms, phrases and their negations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SearchParts {
    /// Positive terms, including those of phrases. A document must contain at least one.
    pub(crate) words: String,
    pub(crate) negated_words: String,
    pub(crate) phrases: Vec<String>,
    pub(crate) negated_phrases: Vec<String>,
}

/// A phrase whose closing quote has not been seen yet.
struct OpenPhrase {
    start: usize,
    negated: bool,
}

impl SearchParts {
    pub(crate) fn of(search: &str) -> SearchParts {
        let mut parts = SearchParts::default();
        let mut phrase: Option<OpenPhrase> = None;
        let (mut negates, mut after_space) = (false, true);
        for (at, c) in search.char_indices() {
            if phrase.is_none() && after_space && !c.is_whitespace() {
                // A leading `-` negates everything up to the next white space.
                negates = c == '-';
            }
            match (c, &phrase) {
                ('"', Some(open)) => {
                    let text = search.get(open.start..at).unwrap_or_default().to_owned();
                    let phrases =
                        if open.negated { &mut parts.negated_phrases } else { &mut parts.phrases };
                    phrases.push(text);
                    phrase = None;
                    parts.end_words();
                }
                ('"', None) => {
                    phrase = Some(OpenPhrase { start: at + 1, negated: negates });
                    parts.end_words();
                }
                ('-', None) if after_space => {}
                // The individual terms of a negated phrase are not negated.
                (_, Some(OpenPhrase { negated: true, .. })) => {}
                (c, None) if negates => parts.negated_words.push(c),
                (c, _) => parts.words.push(c),
            }
            after_space = c.is_whitespace();
        }
        parts
    }

    fn end_words(&mut self) {
        self.words.push(' ');
        self.negated_words.push(' ');
    }
}

pub(crate) fn terms(text: &str, language: TextLanguage, form: TextSensitivity) -> BTreeSet<String> {
    let mut terms = BTreeSet::new();
    let _ = each_token(text, language, form, StopWordMode::SkipStopWords, &mut |word| {
        terms.insert(word.to_owned());
        ControlFlow::Continue(())
    });
    terms
}

#[cfg(test)]
mod tests {
    use super::SearchParts;

    fn words(text: &str) -> Vec<&str> {
        text.split_whitespace().collect()
    }

    #[test]
    fn negations_and_phrases_are_parsed() {
        for (search, wanted, negated, phrases, negated_phrases) in [
            ("coffee cake", &["coffee", "cake"][..], &[][..], &[][..], &[][..]),
            ("coffee -cake tea", &["coffee", "tea"], &["cake"], &[], &[]),
            ("coffee-cake", &["coffee-cake"], &[], &[], &[]),
            ("a \"b c\" d", &["a", "b", "c", "d"], &[], &["b c"], &[]),
            ("a -\"b c\" d", &["a", "d"], &[], &[], &["b c"]),
            ("\"b -c\"", &["b", "-c"], &[], &["b -c"], &[]),
            ("a \"b c", &["a", "b", "c"], &[], &[], &[]),
            ("-a -b", &[], &["a", "b"], &[], &[]),
            ("- a - \"b c\"", &["a", "b", "c"], &[], &["b c"], &[]),
            ("-a \"b c\"", &["b", "c"], &["a"], &["b c"], &[]),
            ("-\"a b\"-\"c d\"e f", &["f"], &["-", "e"], &[], &["a b", "c d"]),
            ("", &[], &[], &[], &[]),
        ] {
            let parts = SearchParts::of(search);
            assert_eq!(words(&parts.words), wanted, "{search}");
            assert_eq!(words(&parts.negated_words), negated, "{search}");
            assert_eq!(parts.phrases, phrases, "{search}");
            assert_eq!(parts.negated_phrases, negated_phrases, "{search}");
        }
    }
}
