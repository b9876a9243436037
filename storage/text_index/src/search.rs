//! Matches and scores documents against a `$text` query.

use crate::query::{SearchParts, terms};
use crate::rules::WeightedText;
use crate::tokeniser::{StopWordMode, each_token, folded};
use crate::{TermScores, TextLanguage, TextQuery, TextRules, TextSensitivity};
use quire_bson::RawDoc;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

/// A `$text` query bound to the options of a text index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextSearch {
    rules: Arc<TextRules>,
    language: TextLanguage,
    form: TextSensitivity,
    /// Terms as stored in the index, with case and diacritics folded.
    terms: BTreeSet<String>,
    /// The non-negated search terms, folded according to the query's case and diacritic options.
    wanted: BTreeSet<String>,
    negated: BTreeSet<String>,
    phrases: Vec<String>,
    negated_phrases: Vec<String>,
}

/// Match state accumulated over the strings of one document.
struct MatchState<'s, 'c> {
    search: &'s TextSearch,
    is_stopped: &'c mut dyn FnMut() -> bool,
    has_term: bool,
    is_excluded: bool,
    /// Required phrases not found yet.
    missing: Vec<&'s str>,
}

impl TextSearch {
    pub fn new(query: &TextQuery, rules: &Arc<TextRules>) -> TextSearch {
        let TextQuery { search, language, form } = query;
        let (form, language) = (*form, language.unwrap_or_else(|| rules.language()));
        let parts = SearchParts::of(search);
        let of_index = terms(&parts.words, language, TextSensitivity::default());
        let wanted = match form == TextSensitivity::default() {
            true => of_index.clone(),
            false => terms(&parts.words, language, form),
        };
        TextSearch {
            rules: Arc::clone(rules),
            language,
            form,
            terms: of_index,
            wanted,
            negated: terms(&parts.negated_words, language, form),
            phrases: parts.phrases,
            negated_phrases: parts.negated_phrases,
        }
    }

    pub fn language(&self) -> TextLanguage {
        self.language
    }

    /// Returns the index terms to look up. Every matching document contains at least one.
    pub fn terms(&self) -> impl ExactSizeIterator<Item = &str> {
        self.terms.iter().map(String::as_str)
    }

    pub fn negated_terms(&self) -> impl Iterator<Item = &str> {
        self.negated.iter().map(String::as_str)
    }

    pub fn phrases(&self) -> &[String] {
        &self.phrases
    }

    pub fn negated_phrases(&self) -> &[String] {
        &self.negated_phrases
    }

    /// Returns whether an index hit on any term proves a match, so that the document need not be
    /// rechecked.
    pub fn is_covered_by_terms(&self) -> bool {
        self.form == TextSensitivity::default()
            && self.negated.is_empty()
            && self.phrases.is_empty()
            && self.negated_phrases.is_empty()
    }

    /// Returns whether a document matches. If `is_stopped` returns true, evaluation ends early with
    /// an unspecified result.
    pub fn matches(&self, doc: RawDoc<'_>, is_stopped: &mut dyn FnMut() -> bool) -> bool {
        let missing = self.phrases.iter().map(String::as_str).collect();
        let mut found =
            MatchState { search: self, is_stopped, has_term: false, is_excluded: false, missing };
        // A document with an invalid language cannot be indexed, so it does not match.
        let walked = self.rules.each_text(doc, &mut |text| found.examine(text));
        walked.is_ok() && found.has_term && !found.is_excluded && found.missing.is_empty()
    }

    /// Returns the document's `textScore`: the sum of the scores of the query terms.
    pub fn score(&self, doc: RawDoc<'_>) -> f64 {
        // Sum per term first and then across terms, as an index scan does, to get identical
        // rounding.
        let mut scores = TermScores::new();
        let walked = self.rules.each_text(doc, &mut |text| {
            text.each_score(&|word| self.terms.contains(word), &mut |word, score| {
                *scores.entry(word.to_owned()).or_default() += score;
            });
            ControlFlow::Continue(())
        });
        if walked.is_ok() { scores.values().sum() } else { 0.0 }
    }
}

impl MatchState<'_, '_> {
    /// Examines one string. Breaks once the result is decided.
    fn examine(
        &mut self,
        WeightedText { text, language, .. }: WeightedText<'_>,
    ) -> ControlFlow<()> {
        let TextSearch { form, wanted, negated, negated_phrases, .. } = self.search;
        // Skip stop words, as the index does, since a stop word may equal the stem of a search
        // term.
        if !self.has_term {
            let has_term =
                each_token(text, language, *form, StopWordMode::SkipStopWords, &mut |word| {
                    if wanted.contains(word) {
                        ControlFlow::Break(())
                    } else {
                        ControlFlow::Continue(())
                    }
                });
            self.has_term = has_term.is_break();
        }
        if !negated.is_empty() && !self.is_excluded {
            let has_negated = each_token(text, language, *form, StopWordMode::All, &mut |word| {
                if negated.contains(word) {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            });
            self.is_excluded = has_negated.is_break();
        }
        let has_phrases = !self.missing.is_empty() || !negated_phrases.is_empty();
        if has_phrases && !self.is_excluded {
            let text = folded(text, language, *form);
            let is_stopped = &mut *self.is_stopped;
            let mut has =
                |phrase: &str| is_stopped() || text.contains(&folded(phrase, language, *form));
            self.is_excluded = negated_phrases.iter().any(|phrase| has(phrase));
            self.missing.retain(|phrase| !has(phrase));
        }
        let is_decided = self.is_excluded
            || (self.has_term
                && self.missing.is_empty()
                && negated.is_empty()
                && negated_phrases.is_empty());
        if is_decided { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::TextSearch;
    use crate::{TextLanguage, TextQuery, TextRules, TextSensitivity};
    use proptest::prelude::*;
    use quire_bson::{DocBuf, doc};
    use std::sync::Arc;

    const TEXTS: [&str; 8] = [
        "coffee",
        "Coffee Shopping",
        "Baking a cake",
        "baking",
        "Café Con Leche",
        "Сырники",
        "coffee and cream",
        "Cafe con Leche",
    ];

    fn search(input: &str, language: &str, form: TextSensitivity) -> TextSearch {
        let rules = TextRules::of_index(DocBuf::from(&doc! { "weights": { "a": 1 } }).as_raw());
        let language = TextLanguage::find(language);
        TextSearch::new(&TextQuery { search: input.to_owned(), language, form }, &Arc::new(rules))
    }

    fn found(search: &TextSearch) -> Vec<usize> {
        let matches =
            |text: &str| search.matches(DocBuf::from(&doc! { "a": text }).as_raw(), &mut || false);
        (1..).zip(TEXTS).filter(|(_, text)| matches(text)).map(|(n, _)| n).collect()
    }

    #[test]
    fn matches_follow_mongodb_manual_examples() {
        let plain = TextSensitivity::default();
        for (input, ids) in [
            ("coffee", &[1, 2, 7][..]),
            ("bake coffee cake", &[1, 2, 3, 4, 7]),
            ("\"coffee shop\"", &[2]),
            ("coffee -shop", &[1, 7]),
            ("coffee -\"and cream\"", &[1, 2]),
            ("\"and cream\" baking", &[7]),
            ("-coffee", &[]),
            ("the", &[]),
            ("сырники CAFÉS", &[5, 6, 8]),
        ] {
            assert_eq!(found(&search(input, "", plain)), ids, "{input}");
        }
        assert_eq!(found(&search("leche", "es", plain)), [5, 8]);
        let by_case = TextSensitivity { case_sensitive: true, ..plain };
        assert_eq!(found(&search("Coffee", "", by_case)), [2]);
        assert_eq!(found(&search("\"Café Con\"", "", by_case)), [5]);
        let by_marks = TextSensitivity { diacritic_sensitive: true, ..plain };
        assert_eq!(found(&search("CAFÉ", "", by_marks)), [5]);
    }

    #[test]
    fn stem_does_not_match_stop_word() {
        let matches = |input: &str, text: &str| {
            let doc = DocBuf::from(&doc! { "a": text });
            search(input, "", TextSensitivity::default()).matches(doc.as_raw(), &mut || false)
        };
        assert!(!matches("'a'", "A") && matches("'a'", "'a'"));
    }

    #[test]
    fn phrase_matching_is_interruptible() {
        let phrases: String = (0..100).map(|n| format!("\"p{n}\" ")).collect();
        let search = search(&format!("coffee {phrases}"), "", TextSensitivity::default());
        let doc = DocBuf::from(&doc! { "a": ["coffee", "tea", "milk"] });
        let mut input = 0;
        let mut is_stopped = || {
            input += 1;
            input > 150
        };
        let _ = search.matches(doc.as_raw(), &mut is_stopped);
        assert!((151..=300).contains(&input), "{input}");
    }

    #[test]
    fn score_sums_matching_terms() {
        let score = |input: &str, text: &str| {
            search(input, "", TextSensitivity::default())
                .score(DocBuf::from(&doc! { "a": text }).as_raw())
        };
        assert!((score("cake", "Baking a cake") - 0.75).abs() < 1e-9);
        assert!((score("cake bake", "Baking a cake") - 1.5).abs() < 1e-9);
        assert!(score("tea", "Baking a cake").abs() < 1e-9);
    }

    proptest! {
        /// Every matching document has an index entry for some query term, and the stored term
        /// scores add up to the document's score.
        #[test]
        fn index_terms_cover_all_matches(
            text in "[aecfAÉé '\"-]{0,24}", input in "[aecfAÉé '\"-]{0,12}",
            diacritic_sensitive in any::<bool>(),
        ) {
            let search = search(&input, "", TextSensitivity { diacritic_sensitive, ..TextSensitivity::default() });
            let doc = DocBuf::from(&doc! { "a": text });
            let scores = search.rules.scores(doc.as_raw()).unwrap();
            let sum: f64 = search.terms().filter_map(|term| scores.get(term)).sum();
            prop_assert!((sum - search.score(doc.as_raw())).abs() < 1e-9);
            let in_index = search.terms().any(|term| scores.contains_key(term));
            prop_assert!(in_index || !search.matches(doc.as_raw(), &mut || false));
            let is_covered = in_index && search.is_covered_by_terms();
            prop_assert!(!is_covered || search.matches(doc.as_raw(), &mut || false));
        }
    }
}
