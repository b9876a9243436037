//! The operators over analysed text: `text`, `phrase`, `autocomplete`, `regex` and `wildcard`.

use super::weights::{Corpus, Fuzzy};
use super::{CLAUSES_MAX, Planner, TextPath};
use crate::definition::Synonyms;
use crate::query::pattern::Pattern;
use crate::query::phrase::Slot;
use crate::query::plan::{Boolean, Plan};
use crate::terms::TermKind;
use crate::terms::interruptible_budget;
use quire_analysis::options::{INT_MAX, OptionValue, Options, invalid};
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use std::sync::Arc;

const QUERY_BYTES_MAX: usize = 1024 * 1024;

pub(super) fn query_text(value: OptionValue<'_>) -> Result<&str> {
    let text = value.nonempty_string()?;
    value
        .ensure(
            text.len() <= QUERY_BYTES_MAX,
            format_args!("cannot exceed {QUERY_BYTES_MAX} bytes"),
        )
        .map(|()| text)
}

fn slots(words: impl Iterator<Item = (String, u32)>) -> Vec<Slot> {
    let mut slots: Vec<Slot> = Vec::new();
    for (word, position) in words {
        match slots.last_mut().filter(|it| it.position == position) {
            Some(slot) => slot.terms.push(word),
            None => slots.push(Slot { position, terms: vec![word] }),
        }
    }
    slots
}

pub(super) fn analyze(corpus: &Corpus<'_>, query: &str) -> Vec<Slot> {
    slots(
        corpus
            .field
            .search_analyzer
            .tokens(query, &interruptible_budget())
            .into_iter()
            .map(|it| (it.text, it.position)),
    )
}

/// A part of a query, with the word sequences that may stand for it.
struct Alternatives {
    /// The distance from the previous part.
    gap: u32,
    sequences: Vec<Vec<Slot>>,
}

fn with_synonyms(query: &[Slot], synonyms: &Synonyms) -> Result<Vec<Alternatives>> {
    let words: Vec<_> = query.iter().map(|it| it.terms[0].clone()).collect();
    let (mut parts, mut at, mut total) = (Vec::new(), 0, 0);
    while let Some(slot) = query.get(at) {
        let (mut single, mut sequences, mut length) = (slot.terms.clone(), Vec::new(), 1);
        if let Some((matched, replacements)) = synonyms.longest_match(&words[at..])? {
            single =
                replacements.iter().filter(|it| it.len() == 1).map(|it| it[0].0.clone()).collect();
            sequences = replacements
                .iter()
                .filter(|it| it.len() > 1)
                .map(|it| slots(it.iter().cloned()))
                .collect();
            length = matched;
        }
        total += single.len() + sequences.len();
        check_expansion(total)?;
        sequences.extend((!single.is_empty()).then(|| vec![Slot { position: 0, terms: single }]));
        parts.push(Alternatives {
            gap: slot.position - query[at.saturating_sub(1)].position,
            sequences,
        });
        at += length;
    }
    Ok(parts)
}

fn check_expansion(clauses: usize) -> Result<()> {
    if clauses > CLAUSES_MAX {
        return Err(invalid(format!(
            "synonyms expand the query to more than {CLAUSES_MAX} clauses"
        )));
    }
    Ok(())
}

/// Returns every phrase that takes one sequence from each part.
fn phrases(parts: &[Alternatives]) -> Result<Vec<Vec<Slot>>> {
    let mut phrases: Vec<Vec<Slot>> = vec![Vec::new()];
    for part in parts {
        let (mut longer, mut total) = (Vec::new(), 0);
        for phrase in &phrases {
            let base = phrase.last().map_or(0, |it| it.position).saturating_add(part.gap);
            for sequence in &part.sequences {
                checkpoint()?;
                total += phrase.len() + sequence.len();
                check_expansion(total)?;
                let shifted = |it: &Slot| Slot {
                    position: base.saturating_add(it.position - sequence[0].position),
                    terms: it.terms.clone(),
                };
                longer.push(phrase.iter().cloned().chain(sequence.iter().map(shifted)).collect());
            }
        }
        phrases = longer;
    }
    Ok(phrases)
}

impl<'a> Planner<'a> {
    /// Compiles each combination of `path` and analysed `query`, and sums their scores.
    fn any_query(
        &mut self,
        options: &mut Options<'a>,
        compile: impl Fn(&mut Self, &Corpus<'a>, Vec<Slot>) -> Result<Plan>,
    ) -> Result<Plan> {
        let (queries, mut plans) = (options.required("query")?.list(query_text)?, Vec::new());
        for path in self.text_paths(options.required("path")?)? {
            let Some(corpus) = self.text_corpus(&path)? else { continue };
            for query in &queries {
                checkpoint()?;
                plans.push(compile(self, &corpus, analyze(&corpus, query))?);
            }
        }
        Ok(Plan::any(plans))
    }

    fn synonyms(&self, options: &mut Options<'a>) -> Result<Option<Arc<Synonyms>>> {
        let Some((name, target)) =
            options.optional("synonyms", OptionValue::nonempty_string)?.zip(self.target)
        else {
            return Ok(None);
        };
        let table = target.index.synonyms.get(name);
        table
            .ok_or_else(|| invalid(format!("unknown synonym mapping name \"{name}\"")))?
            .clone()
            .map(Some)
    }

    pub(super) fn each_word(
        &mut self,
        corpus: &Corpus<'_>,
        slots: Vec<Slot>,
        fuzzy: Option<Fuzzy>,
    ) -> Result<Vec<Plan>> {
        slots.into_iter().map(|it| self.words(corpus, it.terms, fuzzy)).collect()
    }

    fn any_sequence(
        &mut self,
        corpus: &Corpus<'_>,
        sequences: Vec<Vec<Slot>>,
        slop: u32,
    ) -> Result<Plan> {
        sequences
            .into_iter()
            .map(|it| self.sequence(corpus, it, slop))
            .collect::<Result<_>>()
            .map(Plan::any)
    }

    pub(super) fn text(&mut self, options: &mut Options<'a>) -> Result<Plan> {
        options.at_most_one(&["fuzzy", "synonyms"])?;
        let (fuzzy, synonyms) = (options.optional("fuzzy", Fuzzy::parse)?, self.synonyms(options)?);
        // With synonyms, MongoDB requires all words by default.
        let criteria = options.choice(
            "matchCriteria",
            if synonyms.is_some() { &["all", "any"] } else { &["any", "all"] },
        )?;
        self.any_query(options, |planner, corpus, slots| {
            let plans = match &synonyms {
                Some(synonyms) => with_synonyms(&slots, synonyms)?
                    .into_iter()
                    .map(|it| planner.any_sequence(corpus, it.sequences, 0))
                    .collect(),
                None => planner.each_word(corpus, slots, fuzzy),
            };
            plans.map(if criteria == "all" { Plan::all } else { Plan::any })
        })
    }

    pub(super) fn phrase(&mut self, options: &mut Options<'a>) -> Result<Plan> {
        let (slop, synonyms) = (options.integer("slop", 0..=INT_MAX, 0)?, self.synonyms(options)?);
        self.any_query(options, |planner, corpus, slots| match &synonyms {
            Some(synonyms) => {
                planner.any_sequence(corpus, phrases(&with_synonyms(&slots, synonyms)?)?, slop)
            }
            None => planner.sequence(corpus, slots, slop),
        })
    }

    pub(super) fn autocomplete(&mut self, options: &mut Options<'a>) -> Result<Plan> {
        let (path, queries) =
            (options.required("path")?.string()?, options.required("query")?.list(query_text)?);
        let fuzzy = options.optional("fuzzy", Fuzzy::parse)?;
        let is_sequential = options.choice("tokenOrder", &["any", "sequential"])? == "sequential";
        let field = self.field(path).and_then(|it| it.autocomplete.as_ref());
        self.require(
            field.is_some(),
            format_args!("autocomplete index field definition not present at path {path}"),
        )?;
        let Some(field) = field else { return Ok(Plan::NOTHING) };
        let (grams, whole) = (
            self.corpus(TermKind::Grams.prefix(path), &field.text)?,
            self.text_corpus(&TextPath::plain(path))?,
        );
        let (mut matches, mut should) = (Vec::new(), Vec::new());
        for query in queries {
            for gram in field.query_grams(query, is_sequential)? {
                matches.push(self.words(&grams, vec![gram], fuzzy)?);
            }
            if let Some(whole) = &whole {
                should.push(self.words(
                    whole,
                    vec![whole.field.search_analyzer.normalize(query, &interruptible_budget())],
                    None,
                )?);
            }
        }
        Ok(Plan::Boolean(Boolean { must: vec![Plan::any(matches)], should, ..Boolean::default() }))
    }

    pub(super) fn regex_or_wildcard(&mut self, options: &mut Options<'a>) -> Result<Plan> {
        let (queries, mut plans) = (options.required("query")?.list(query_text)?, Vec::new());
        let allows_analyzed = options.flag("allowAnalyzedField", false)?;
        for path in self.text_paths(options.required("path")?)? {
            let is_keyword = self.text_field(&path).is_some_and(|it| it.analyzer.is_keyword());
            self.require(allows_analyzed || is_keyword, format_args!("Field {} is analyzed. Use a keyword analyzed field or set allowAnalyzedField: true", path.path))?;
            for query in &queries {
                plans.push(self.pattern(&path, query, options.value.name == "regex")?);
            }
        }
        Ok(Plan::any(plans))
    }

    pub(super) fn pattern(
        &mut self,
        path: &TextPath,
        source: &str,
        is_regex: bool,
    ) -> Result<Plan> {
        self.count_clause()?;
        let Some(field) = self.text_field(path) else { return Ok(Plan::NOTHING) };
        let pattern = if is_regex {
            Pattern::regex(source)?
        } else {
            Pattern::wildcard(source, |it| {
                field.search_analyzer.normalize(it, &interruptible_budget())
            })?
        };
        Ok(match pattern {
            Pattern::Literal(text) => Plan::Terms(vec![path.prefix() + &text]),
            Pattern::Automaton(automaton) => {
                Plan::Pattern { prefix: path.prefix(), pattern: automaton.into() }
            }
        })
    }
}
