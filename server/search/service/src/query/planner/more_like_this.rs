//! `moreLikeThis`: searches for the words of example documents that have the highest TF-IDF.

use super::{Planner, TextPath};
use crate::extraction::child_path;
use crate::query::bm25::document_frequency;
use crate::query::plan::Plan;
use crate::terms::interruptible_budget;
use crate::terms::{TermKind, truncated};
use quire_analysis::options::{OptionValue, Options};
use quire_bson::RawValue;
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use std::collections::BTreeMap;

const TERMS_MAX: usize = 25;
const CHARS_PER_VALUE_MAX: usize = 50_000;

/// Occurrences by path and word.
type Frequencies = BTreeMap<(String, String), u32>;

impl<'a> Planner<'a> {
    pub(super) fn more_like_this(&mut self, options: &mut Options<'a>) -> Result<Plan> {
        let mut frequencies = Frequencies::new();
        for example in options.required("like")?.list(OptionValue::document)? {
            self.count_words("", RawValue::Document(example), &mut frequencies)?;
        }
        let documents: f64 =
            self.segments().iter().map(|it| f64::from(it.segment.documents())).sum();
        let mut ranked = Vec::new();
        for ((path, word), count) in frequencies {
            checkpoint()?;
            let containing =
                document_frequency(self.segments(), &TermKind::Text.term(&path, &word))?;
            if containing > 0 {
                ranked.push((
                    f64::from(count) * (1.0 + ((documents + 1.0) / (containing + 1) as f64).ln()),
                    path,
                    word,
                ));
            }
        }
        ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
        let mut plans = Vec::new();
        for (_, path, word) in ranked.into_iter().take(TERMS_MAX) {
            if let Some(corpus) = self.text_corpus(&TextPath::plain(&path))? {
                plans.push(self.words(&corpus, vec![word], None)?);
            }
        }
        Ok(Plan::any(plans))
    }

    fn count_words(
        &mut self,
        path: &str,
        value: RawValue<'_>,
        counts: &mut Frequencies,
    ) -> Result<()> {
        checkpoint()?;
        match value {
            RawValue::Document(doc) => doc.iter().try_for_each(|it| {
                child_path(path, it.key())
                    .map_or(Ok(()), |path| self.count_words(&path, it.value(), counts))
            }),
            RawValue::Array(array) => {
                array.iter().try_for_each(|it| self.count_words(path, it.value(), counts))
            }
            RawValue::String(text) => {
                let Some(field) = self.field(path).and_then(|it| it.text.as_ref()) else {
                    return Ok(());
                };
                for token in field
                    .analyzer
                    .tokens(truncated(text, CHARS_PER_VALUE_MAX), &interruptible_budget())
                {
                    checkpoint()?;
                    *counts.entry((path.to_owned(), token.text)).or_default() += 1;
                }
                checkpoint()
            }
            _ => Ok(()),
        }
    }
}
