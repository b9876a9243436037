//! Term extraction and scoring for text indexes.
//!
//! Visits the indexed strings of a document, each in its own language. A term's score grows with
//! its frequency, its share of the string and the field's weight.

use crate::tokeniser::{StopWordMode, each_token};
use crate::{TextLanguage, TextSensitivity};
use quire_bson::{RawDoc, RawElement, RawValue};
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

/// Maximum number of distinct terms per document.
pub const TERMS_MAX: usize = 400_000;

/// Maximum total size of a document's distinct terms.
pub const TERM_BYTES_MAX: usize = 4 << 20;

/// The wildcard weight key, which indexes every string in a document.
const WILDCARD_FIELD: &str = "$**";

pub type TermScores = BTreeMap<String, f64>;

/// The options of a text index: indexed fields, weights and language.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextRules {
    weights: BTreeMap<String, u32>,
    /// If true, strings in all other fields are indexed with weight 1.
    is_wildcard: bool,
    language: TextLanguage,
    /// `language_override`: the field in which a document specifies its language.
    language_field: String,
}

/// Why a document cannot be added to a text index. The message is returned to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// Indexing fails with code 17261 because the language override field is not a string.
    #[error("found language override field in document with non-string type")]
    LanguageType,
    /// Indexing fails with code 17262 because the language override names an unsupported language.
    #[error("language override unsupported: {0}")]
    Language(String),
    /// Indexing fails with code 16732 because the document has too many distinct terms.
    #[error("too many unique keys for a single document to have a text index, max = {TERMS_MAX}")]
    Terms,
    /// Indexing fails with code 16733 because the document's terms are too large in total.
    #[error("trying to index text where term list is too big, max = {}mb", TERM_BYTES_MAX >> 20)]
    TermBytes,
}

#[derive(Clone, Copy)]
pub(crate) struct WeightedText<'d> {
    pub(crate) text: &'d str,
    pub(crate) weight: f64,
    pub(crate) language: TextLanguage,
}

type VisitText<'v> = dyn FnMut(WeightedText<'_>) -> ControlFlow<()> + 'v;

impl TextRules {
    /// Returns the approximate memory of the weights, assuming short paths.
    pub fn memory_bytes(&self) -> usize {
        const WEIGHT_BYTES: usize = 64;
        self.weights.len() * WEIGHT_BYTES
    }

    /// Returns the paths on which a document's terms depend, or `None` if they depend on all.
    pub fn source_paths(&self) -> Option<impl Iterator<Item = &str>> {
        let paths = self.weights.keys().chain([&self.language_field]);
        (!self.is_wildcard).then(|| paths.map(String::as_str))
    }

    /// Parses a stored index specification, in which `weights` lists all indexed fields.
    pub fn of_index(spec: RawDoc<'_>) -> TextRules {
        let text = |name: &str| spec.get(name).and_then(RawValue::as_str);
        let weights = spec.get("weights").and_then(RawValue::as_document);
        let weights = weights.unwrap_or(RawDoc::EMPTY);
        let weight = |element: RawElement<'_>| match element.value() {
            RawValue::Int32(weight) => u32::try_from(weight).unwrap_or(1),
            _ => 1,
        };
        let fields = weights.iter().filter(|element| element.key() != WILDCARD_FIELD);
        TextRules {
            weights: fields.map(|element| (element.key().to_owned(), weight(element))).collect(),
            is_wildcard: weights.get(WILDCARD_FIELD).is_some(),
            language: text("default_language").and_then(TextLanguage::find).unwrap_or_default(),
            language_field: text("language_override").unwrap_or("language").to_owned(),
        }
    }

    pub fn language(&self) -> TextLanguage {
        self.language
    }

    /// Returns a document's index terms and their scores.
    pub fn scores(&self, doc: RawDoc<'_>) -> Result<TermScores, TextError> {
        let (mut scores, mut bytes) = (TermScores::new(), 0usize);
        let mut failure = None;
        let walked = self.each_text(doc, &mut |text| {
            text.each_score(&|_| true, &mut |term, score| match scores.get_mut(term) {
                Some(sum) => *sum += score,
                None => {
                    bytes = bytes.saturating_add(term.len());
                    scores.insert(term.to_owned(), score);
                }
            });
            if scores.len() > TERMS_MAX {
                failure = Some(TextError::Terms);
            } else if bytes > TERM_BYTES_MAX {
                failure = Some(TextError::TermBytes);
            }
            if failure.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        walked?;
        failure.map_or(Ok(scores), Err)
    }

    /// Visits the indexed strings of a document until `visit` breaks.
    pub(crate) fn each_text(
        &self,
        doc: RawDoc<'_>,
        visit: &mut VisitText<'_>,
    ) -> Result<(), TextError> {
        let mut walk = TextWalk { rules: self, path: String::new(), visit };
        walk.document(doc, self.language).map(drop)
    }

    /// Returns whether any weighted field is nested under `path`.
    fn has_below(&self, path: &str) -> bool {
        let below = format!("{path}.");
        let from_prefix = (Bound::Included(below.as_str()), Bound::Unbounded);
        let next = self.weights.range::<str, _>(from_prefix).next();
        next.is_some_and(|(field, _)| field.starts_with(&below))
    }
}

struct TextWalk<'r, 'v> {
    rules: &'r TextRules,
    path: String,
    visit: &'r mut VisitText<'v>,
}

impl TextWalk<'_, '_> {
    fn document(
        &mut self,
        doc: RawDoc<'_>,
        around: TextLanguage,
    ) -> Result<ControlFlow<()>, TextError> {
        let language_field = self.rules.language_field.as_str();
        let language = match doc.get(language_field) {
            None => around,
            Some(RawValue::String(name)) => {
                TextLanguage::find(name).ok_or_else(|| TextError::Language(name.to_owned()))?
            }
            Some(_) => return Err(TextError::LanguageType),
        };
        let above = self.path.len();
        for element in doc {
            if self.rules.is_wildcard && element.key() == language_field {
                continue;
            }
            if above > 0 {
                self.path.push('.');
            }
            self.path.push_str(element.key());
            let flow = self.value(element.value(), language, false);
            self.path.truncate(above);
            if flow?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Visits a field value or array element at the current path.
    fn value(
        &mut self,
        value: RawValue<'_>,
        language: TextLanguage,
        in_array: bool,
    ) -> Result<ControlFlow<()>, TextError> {
        let TextRules { weights, is_wildcard, .. } = self.rules;
        match value {
            RawValue::String(text) => {
                let weight = weights.get(&self.path).copied();
                let weight = weight.or_else(|| is_wildcard.then_some(1));
                let flow = weight.map(|weight| {
                    (self.visit)(WeightedText { text, weight: f64::from(weight), language })
                });
                Ok(flow.unwrap_or(ControlFlow::Continue(())))
            }
            RawValue::Document(doc) if *is_wildcard || self.rules.has_below(&self.path) => {
                self.document(doc, language)
            }
            RawValue::Array(items) if *is_wildcard || (!in_array && self.is_weighted_path()) => {
                for item in items {
                    if self.value(item.value(), language, true)?.is_break() {
                        return Ok(ControlFlow::Break(()));
                    }
                }
                Ok(ControlFlow::Continue(()))
            }
            _ => Ok(ControlFlow::Continue(())),
        }
    }

    fn is_weighted_path(&self) -> bool {
        self.rules.weights.contains_key(&self.path) || self.rules.has_below(&self.path)
    }
}

impl WeightedText<'_> {
    /// Visits each distinct term that passes the `wants` filter, with its score in this string.
    pub(crate) fn each_score(self, wants: &dyn Fn(&str) -> bool, visit: &mut dyn FnMut(&str, f64)) {
        let WeightedText { text, weight, language } = self;
        let (mut counts, mut total) = (BTreeMap::<String, u32>::new(), 0u32);
        let _ = each_token(
            text,
            language,
            TextSensitivity::default(),
            StopWordMode::SkipStopWords,
            &mut |word| {
                total = total.saturating_add(1);
                match counts.get_mut(word) {
                    Some(count) => *count = count.saturating_add(1),
                    None if wants(word) => _ = counts.insert(word.to_owned(), 1),
                    None => {}
                }
                // Stop early: the document will be rejected for having too many terms.
                if counts.len() > TERMS_MAX {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            },
        );
        for (word, count) in &counts {
            let share = 0.5 * f64::from(*count) / f64::from(total) + 0.5;
            // Each occurrence of a word counts half as much as the previous one.
            let frequency = 2.0 - 1.0 / (1_u64 << (count - 1).min(60)) as f64;
            // Boost a term that makes up the entire string.
            let exact_boost = if text.eq_ignore_ascii_case(word) { 1.1 } else { 1.0 };
            visit(word, weight * frequency * share * exact_boost);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{TextError, TextRules};
    use quire_bson::{DocBuf, Document, doc};

    fn rules(weights: Document) -> TextRules {
        TextRules::of_index(DocBuf::from(&doc! { "weights": weights }).as_raw())
    }

    fn scores(weights: Document, doc: &Document) -> Vec<(String, f64)> {
        let scores = rules(weights).scores(DocBuf::from(doc).as_raw()).unwrap();
        scores.into_iter().map(|(term, score)| (term, (score * 1000.0).round() / 1000.0)).collect()
    }

    fn score(term: &str, score: f64) -> (String, f64) {
        (term.to_owned(), score)
    }

    #[test]
    fn score_depends_on_frequency_and_share() {
        let a = || doc! { "a": 1 };
        assert_eq!(
            scores(a(), &doc! { "a": "Baking a cake" }),
            [score("bake", 0.75), score("cake", 0.75)]
        );
        assert_eq!(scores(a(), &doc! { "a": "cake cake" }), [score("cake", 1.5)]);
        assert_eq!(scores(a(), &doc! { "a": "cake cake pie" })[0], score("cake", 1.25));
        assert_eq!(scores(a(), &doc! { "a": "Cake" }), [score("cake", 1.1)]);
        assert_eq!(scores(doc! { "a": 10 }, &doc! { "a": "Cake" }), [score("cake", 11.0)]);
    }

    #[test]
    fn scores_add_up_across_fields() {
        let weights = || doc! { "a": 2, "b.c": 3 };
        let found = scores(
            weights(),
            &doc! { "a": ["x", "y"], "b": [{ "c": "x" }, { "d": "x" }], "c": "z" },
        );
        assert_eq!(found, [score("x", 5.5), score("y", 2.2)]);
        let is_wildcard = scores(
            doc! { "$**": 1, "a": 4 },
            &doc! { "a": "x", "b": { "c": [["y"]] }, "language": "none" },
        );
        assert_eq!(is_wildcard, [score("x", 4.4), score("y", 1.1)]);
    }

    #[test]
    fn document_can_override_language() {
        let weights = || doc! { "a": 1, "b.a": 1 };
        let found = scores(
            weights(),
            &doc! { "language": "none", "a": "the cakes", "b": { "a": "the cakes", "language": "en" } },
        );
        assert_eq!(found, [score("cake", 1.0), score("cakes", 0.75), score("the", 0.75)]);
        let rejection = |language: quire_bson::Bson| {
            rules(weights())
                .scores(DocBuf::from(&doc! { "language": language }).as_raw())
                .unwrap_err()
        };
        assert_eq!(rejection("klingon".into()), TextError::Language("klingon".into()));
        assert_eq!(rejection(1.into()), TextError::LanguageType);
    }

    #[test]
    fn term_count_is_limited() {
        let many: String = (0..400_001).map(|n| format!("{n} ")).collect();
        let rejection = rules(doc! { "a": 1 }).scores(DocBuf::from(&doc! { "a": many }).as_raw());
        assert_eq!(rejection, Err(TextError::Terms));
    }
}
