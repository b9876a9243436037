//! Highlights: the row's text is analysed again, and the sentences with matching terms are returned.

use super::plan::Plan;
use super::planner::{Planner, TextPath};
use super::scope;
use crate::definition::{FieldMapping, SearchDefinition};
use crate::extraction::visit_values;
use crate::terms::interruptible_budget;
use crate::terms::{TermKind, truncated};
use quire_analysis::options::{INT_MAX, Options};
use quire_bson::{ArrayBuilder, DocBuilder, RawDoc, RawValue};
use quire_errors::Result;
use quire_inverted_index::TermPattern;
use quire_query::interruption::checkpoint;
use std::collections::{BTreeMap, HashSet};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use unicode_segmentation::UnicodeSegmentation;

/// No further passage is added to a document's highlights beyond this size.
/// Finding the end of a sentence can take quadratic time.
const SENTENCE_BYTES_MAX: usize = 1024;
const OUTPUT_BYTES_MAX: usize = 4 << 20;
const MATCHES_PER_VALUE_MAX: usize = 50_000;

pub(super) struct Highlighter {
    paths: Vec<TextPath>,
    passages: usize,
    chars: usize,
    terms: HashSet<String>,
    patterns: Vec<(String, Arc<TermPattern>)>,
}

struct Passage<'a> {
    text: &'a str,
    /// The offset within all values of the field.
    start: usize,
    matches: Vec<Range<usize>>,
    score: f32,
}

impl Highlighter {
    pub fn parse(
        options: &mut Options<'_>,
        planner: &mut Planner<'_>,
        plan: &Plan,
    ) -> Result<Highlighter> {
        let mut paths = planner.text_paths(options.required("path")?)?;
        let is_stored = |path: &TextPath, field: &FieldMapping| {
            path.text(field).is_some_and(|it| it.is_stored) || field.autocomplete.is_some()
        };
        paths.retain(|path| {
            !path.is_from_wildcard
                || planner.field(&path.path).is_some_and(|it| is_stored(path, it))
        });
        for path in &paths {
            planner.require_indexed(&path.path, "a stored string to be highlighted", |it| {
                is_stored(path, it)
            })?;
        }
        let passages = options.integer("maxNumPassages", 1..=INT_MAX, 5)? as usize;
        let chars = options.integer("maxCharsToExamine", 1..=INT_MAX, 500_000)? as usize;
        let mut highlighter =
            Highlighter { paths, passages, chars, terms: HashSet::new(), patterns: Vec::new() };
        highlighter.gather(plan);
        Ok(highlighter)
    }

    fn gather(&mut self, plan: &Plan) {
        match plan {
            Plan::Text(terms, _) | Plan::Terms(terms) => self.terms.extend(terms.iter().cloned()),
            Plan::Phrase(phrase, _) => {
                self.terms.extend(phrase.slots.iter().flat_map(|it| &it.terms).cloned())
            }
            Plan::Pattern { prefix, pattern } => {
                self.patterns.push((prefix.clone(), pattern.clone()))
            }
            Plan::Boolean(it) => {
                it.must.iter().chain(&it.filter).chain(&it.should).for_each(|it| self.gather(it))
            }
            Plan::Scored(plan, _) | Plan::Embedded { plan, .. } => self.gather(plan),
            _ => {}
        }
    }

    pub fn write(
        &self,
        definition: &SearchDefinition,
        scope: &str,
        doc: RawDoc<'_>,
        meta: &mut DocBuilder,
    ) -> Result<()> {
        let mut out = ArrayBuilder::detached();
        for path in &self.paths {
            checkpoint()?;
            let Some((field, relative)) =
                definition.field(scope, &path.path).zip(scope::relative(scope, &path.path))
            else {
                continue;
            };
            let (mut values, mut chars) = (Vec::new(), self.chars);
            visit_values(doc, relative, &mut |value| {
                if let Some(text) =
                    value.as_str().map(|it| truncated(it, chars)).filter(|it| !it.is_empty())
                {
                    chars -= text.chars().count();
                    values.push(text);
                }
            });
            let (mut passages, mut length) = (Vec::new(), 0);
            for text in values {
                checkpoint()?;
                passages.extend(split(text, length, self.matches(path, field, text)?)?);
                length += text.len() + 1;
            }
            score(&mut passages, length);
            passages.sort_by(|a, b| b.score.total_cmp(&a.score));
            passages.truncate(self.passages);
            passages.sort_by_key(|it| it.start);
            for passage in passages {
                if out.len() < OUTPUT_BYTES_MAX {
                    out.push_with(|out| passage.write(path, out));
                }
            }
        }
        meta.append("searchHighlights", RawValue::Array(out.finish().as_raw()));
        Ok(())
    }

    /// Returns disjoint ranges in ascending order.
    fn matches(
        &self,
        path: &TextPath,
        field: &FieldMapping,
        text: &str,
    ) -> Result<Vec<Range<usize>>> {
        let (mut ranges, mut status) = (Vec::new(), Ok(()));
        let mut test = |prefix: &str, word: &str, range: Range<usize>| {
            let is_match = self.terms.contains(&[prefix, word].concat())
                || self.patterns.iter().any(|it| it.0 == prefix && it.1.distance(word).is_some());
            ranges.extend((is_match && !range.is_empty()).then_some(range));
            if status.is_ok() {
                status = checkpoint();
            }
            if status.is_ok() && ranges.len() < MATCHES_PER_VALUE_MAX {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        };
        if let Some(string) = path.text(field) {
            let prefix = path.prefix();
            let _ = string
                .analyzer
                .tokens(text, &interruptible_budget())
                .into_iter()
                .try_for_each(|it| test(&prefix, &it.text, it.offsets));
        }
        if let Some(autocomplete) = &field.autocomplete {
            let prefix = TermKind::Grams.prefix(&path.path);
            let _ = autocomplete
                .grams(text, &interruptible_budget(), |gram, _, range| test(&prefix, gram, range));
        }
        ranges.sort_unstable_by_key(|it| it.start);
        ranges.dedup_by(|next, kept| {
            let overlaps = next.start < kept.end;
            if overlaps {
                kept.end = kept.end.max(next.end);
            }
            overlaps
        });
        status.map(|()| ranges)
    }
}

/// Groups matches by sentence. A match that spans sentences joins them.
fn split(text: &str, offset: usize, matches: Vec<Range<usize>>) -> Result<Vec<Passage<'_>>> {
    let (mut passages, mut rest, mut start) = (Vec::new(), &matches[..], 0);
    let next_end = |&at: &usize| {
        let window = &text[at..text.floor_char_boundary(at + SENTENCE_BYTES_MAX)];
        Some(at + window.split_sentence_bounds().next()?.len())
    };
    let mut ends = std::iter::successors(next_end(&0), next_end);
    while !rest.is_empty()
        && let Some(end) = ends.next()
    {
        checkpoint()?;
        let (inside, later) = rest.split_at(rest.partition_point(|it| it.start < end));
        if inside.last().is_some_and(|it| it.end > end) {
            continue;
        }
        if !inside.is_empty() {
            let matches = inside.iter().map(|it| it.start - start..it.end - start).collect();
            passages.push(Passage {
                text: &text[start..end],
                start: offset + start,
                matches,
                score: 0.0,
            });
        }
        (rest, start) = (later, end);
    }
    Ok(passages)
}

/// Lucene's passage score: BM25 with passages as documents, and a bonus for early passages.
fn score(passages: &mut [Passage<'_>], length: usize) {
    const AVERAGE_PASSAGE: f32 = 87.0;
    let (totals, documents) = (frequencies(passages), 1.0 + length as f32 / AVERAGE_PASSAGE);
    for passage in passages {
        let norm = 1.2 * (0.25 + 0.75 * passage.text.len() as f32 / AVERAGE_PASSAGE);
        let weight = |(word, count): (&str, f32)| {
            count / (count + norm) * 2.2 * (1.0 + (documents + 0.5) / (totals[word] + 0.5)).ln()
        };
        let sum: f32 = frequencies(std::slice::from_ref(passage)).into_iter().map(weight).sum();
        passage.score = sum * (1.0 + 1.0 / (AVERAGE_PASSAGE + passage.start as f32).ln());
    }
}

fn frequencies<'a>(passages: &[Passage<'a>]) -> BTreeMap<&'a str, f32> {
    let mut counts = BTreeMap::new();
    for passage in passages {
        for range in &passage.matches {
            *counts.entry(&passage.text[range.clone()]).or_default() += 1.0;
        }
    }
    counts
}

impl Passage<'_> {
    fn write(&self, path: &TextPath, out: &mut DocBuilder) {
        out.append_f64("score", self.score.into());
        match &path.multi {
            None => out.append_str("path", &path.path),
            Some(multi) => out.append_with("path", |out| {
                out.append_str("value", &path.path).append_str("multi", multi);
            }),
        };
        out.append_array("texts", |out| {
            let ends = self.matches.iter().flat_map(|it| [(it.start, "text"), (it.end, "hit")]);
            let mut start = 0;
            for (end, kind) in ends.chain([(self.text.len(), "text")]) {
                if start < end {
                    out.push_with(|out| {
                        out.append_str("value", &self.text[start..end]).append_str("type", kind);
                    });
                }
                start = end;
            }
        });
    }
}
