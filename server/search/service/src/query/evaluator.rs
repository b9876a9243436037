//! Term-at-a-time evaluation of a plan over one segment.

use super::columns::{self, each_document};
use super::geo::{self, GeoQuery};
use super::hits::{DocSet, Hits, Union, join, score_of};
use super::plan::{Boolean, Plan};
use super::{IndexSnapshot, Rows, scope};
use crate::extraction::{is_geometry, visit_values};
use crate::terms::TermKind;
use quire_bson::{DocBuilder, ScratchBuffer};
use quire_errors::Result;
use quire_inverted_index::{IndexSegment, LiveSegment, TermPattern};
use quire_query::interruption::checkpoint;
use std::ops::{Bound, ControlFlow};

/// The scores that each node of a plan produced, for `scoreDetails`.
pub(super) struct Trace {
    description: String,
    hits: Hits,
    children: Vec<Trace>,
}

impl Trace {
    pub fn write_details(traces: &[Trace], doc: u32, out: &mut DocBuilder) {
        out.append_array("details", |details| {
            for trace in traces {
                let Some(score) = score_of(&trace.hits, doc) else { continue };
                details.push_with(|out| {
                    out.append_f64("value", score.into())
                        .append_str("description", &trace.description);
                    Trace::write_details(&trace.children, doc, out);
                });
            }
        });
    }
}

pub(super) struct Evaluator<'a> {
    number: usize,
    live: &'a LiveSegment,
    segment: &'a IndexSegment,
    has_scopes: bool,
    rows: &'a dyn Rows,
    /// Set it to record traces.
    pub tracing: Option<Vec<Trace>>,
}

impl<'a> Evaluator<'a> {
    pub fn new(index: &'a IndexSnapshot, number: usize, rows: &'a dyn Rows) -> Evaluator<'a> {
        let live = &index.segments[number];
        Evaluator {
            number,
            live,
            segment: &live.segment,
            has_scopes: index.definition.has_scopes,
            rows,
            tracing: None,
        }
    }

    /// Returns the live documents of `scope` that match.
    pub fn matches(&mut self, plan: &Plan, scope: &str) -> Result<Hits> {
        let mut hits = self.traced(plan, scope)?;
        if self.live.live_count() < self.segment.documents() {
            hits.retain(|it| self.live.is_live(it.0));
        }
        if self.has_scopes {
            let members = scope::members(self.segment, scope)?;
            hits.retain(|it| members.binary_search(&it.0).is_ok());
        }
        Ok(hits)
    }

    fn traced(&mut self, plan: &Plan, scope: &str) -> Result<Hits> {
        let siblings = self.tracing.as_mut().map(std::mem::take);
        let hits = self.evaluate(plan, scope)?;
        if let Some((traces, siblings)) = self.tracing.as_mut().zip(siblings) {
            let (description, children) = (plan.description(), std::mem::replace(traces, siblings));
            traces.push(Trace { description, hits: hits.clone(), children });
        }
        Ok(hits)
    }

    fn untraced(&mut self, plan: &Plan, scope: &str) -> Result<Hits> {
        let tracing = self.tracing.take();
        let hits = self.evaluate(plan, scope);
        self.tracing = tracing;
        hits
    }

    /// The result can include deleted documents and those of other scopes.
    fn evaluate(&mut self, plan: &Plan, scope: &str) -> Result<Hits> {
        checkpoint()?;
        let segment = self.segment;
        let mut hits = match plan {
            Plan::All => (0..segment.documents()).map(|doc| (doc, 1.0)).collect(),
            Plan::Text(terms, _) | Plan::Terms(terms) => self.frequencies(terms)?,
            Plan::Phrase(phrase, _) => phrase.frequencies(segment)?,
            Plan::Range { prefix, lower, upper } => self.scan(
                prefix,
                (lower.as_ref().map(String::as_str), upper.as_ref().map(String::as_str)),
                None,
            )?,
            Plan::Pattern { prefix, pattern } => {
                self.scan(prefix, (Bound::Unbounded, Bound::Unbounded), Some(pattern))?
            }
            Plan::Near { prefix, origin, pivot } => {
                let numbers = columns::numbers(segment, prefix)?;
                let present = (0..).zip(numbers.iter()).filter(|it| !it.1.is_nan());
                present.map(|(doc, it)| (doc, proximity(*pivot, (it - origin).abs()))).collect()
            }
            Plan::NearPoint { path, origin, pivot } => {
                let score = |it: &(u32, [f64; 2])| proximity(*pivot, geo::distance(*origin, it.1));
                columns::points(segment, path)?
                    .chunk_by(|a, b| a.0 == b.0)
                    .map(|it| (it[0].0, it.iter().map(score).fold(0.0, f32::max)))
                    .collect()
            }
            Plan::Geo { path, query } => self.geo(path, query, scope)?,
            Plan::Neighbors(all) => {
                let mut hits: Hits = all
                    .iter()
                    .filter(|it| it.segment as usize == self.number)
                    .map(|it| (it.doc, it.score))
                    .collect();
                hits.sort_unstable_by_key(|it| it.0);
                hits
            }
            Plan::Boolean(boolean) => self.boolean(boolean, scope)?,
            Plan::Scored(plan, _) => self.traced(plan, scope)?,
            Plan::Embedded { scope: inner, plan, aggregate } => {
                let parents = scope::members(segment, scope)?;
                let children = self.matches(plan, inner)?.into_iter();
                let scores: Hits = children
                    .filter_map(|(doc, score)| Some((scope::ancestor(&parents, doc)?, score)))
                    .collect();
                scores
                    .chunk_by(|a, b| a.0 == b.0)
                    .map(|it| (it[0].0, aggregate.of(it.iter().map(|it| it.1))))
                    .collect()
            }
            Plan::Ancestor { scope: outer, plan } => {
                let (parents, matches) =
                    (scope::members(segment, outer)?, self.matches(plan, outer)?);
                let inherited =
                    |doc: &u32| Some((*doc, score_of(&matches, scope::ancestor(&parents, *doc)?)?));
                scope::members(segment, scope)?.iter().filter_map(inherited).collect()
            }
        };
        match plan {
            Plan::Text(_, scorer) | Plan::Phrase(_, scorer) => scorer.apply(segment, &mut hits)?,
            Plan::Terms(_) => hits.iter_mut().for_each(|it| it.1 = 1.0),
            Plan::Scored(_, function) => function.apply(segment, &mut hits)?,
            _ => {}
        }
        Ok(hits)
    }

    fn frequencies(&self, terms: &[String]) -> Result<Hits> {
        let mut union = Union::new(self.segment.documents());
        for term in terms {
            checkpoint()?;
            let Some(term) = self.segment.term(term)? else { continue };
            let mut hits = Vec::with_capacity(term.document_count() as usize);
            term.postings(|docs, counts| {
                hits.extend(docs.iter().zip(counts).map(|(doc, count)| (*doc, *count as f32)))
            })?;
            if terms.len() == 1 {
                return Ok(hits);
            }
            union.add(hits);
        }
        Ok(union.finish())
    }

    fn scan(
        &self,
        prefix: &str,
        bounds: (Bound<&str>, Bound<&str>),
        pattern: Option<&TermPattern>,
    ) -> Result<Hits> {
        let mut set = DocSet::new(self.segment.documents());
        self.segment.scan_terms(prefix, bounds, pattern, &mut |_, term| {
            checkpoint()?;
            each_document(&term, |doc| set.insert(doc)).map(ControlFlow::Continue)
        })?;
        Ok(set.scored(|_| 1.0))
    }

    fn boolean(&mut self, boolean: &Boolean, scope: &str) -> Result<Hits> {
        let mut required: Option<Hits> = None;
        for (at, plan) in boolean.must.iter().chain(&boolean.filter).enumerate() {
            let mut hits = if at < boolean.must.len() {
                self.traced(plan, scope)?
            } else {
                self.untraced(plan, scope)?.into_iter().map(|it| (it.0, 0.0)).collect()
            };
            if let Some(earlier) = &required {
                join(&mut hits, earlier, |score, other| Some(score + other?));
            }
            if hits.is_empty() {
                return Ok(hits);
            }
            required = Some(hits);
        }
        let optional = self.should(boolean, scope)?;
        let mut hits = match required {
            Some(mut hits) => {
                let absent = (boolean.minimum_should_match == 0).then_some(0.0);
                join(&mut hits, &optional, |score, other| Some(score + other.or(absent)?));
                hits
            }
            None if boolean.should.is_empty() => {
                (0..self.segment.documents()).map(|doc| (doc, 0.0)).collect()
            }
            None => optional,
        };
        for plan in &boolean.must_not {
            join(&mut hits, &self.untraced(plan, scope)?, |score, other| {
                other.is_none().then_some(score)
            });
        }
        Ok(hits)
    }

    fn should(&mut self, boolean: &Boolean, scope: &str) -> Result<Hits> {
        let (documents, minimum) = (self.segment.documents(), boolean.minimum_should_match);
        let (mut union, mut counts) =
            (Union::new(documents), (minimum > 1).then(|| vec![0; documents as usize]));
        for plan in &boolean.should {
            let hits = self.traced(plan, scope)?;
            if let Some(counts) = &mut counts {
                hits.iter().for_each(|it| counts[it.0 as usize] += 1);
            }
            union.add(hits);
        }
        let mut hits = union.finish();
        if let Some(counts) = counts {
            hits.retain(|it| counts[it.0 as usize] >= minimum);
        }
        Ok(hits)
    }

    fn geo(&mut self, path: &str, query: &GeoQuery, scope: &str) -> Result<Hits> {
        let (mut set, mut scratch) =
            (DocSet::new(self.segment.documents()), ScratchBuffer::default());
        for (doc, point) in columns::points(self.segment, path)?.iter() {
            checkpoint()?;
            if query.matches_point(*point, &mut scratch)? {
                set.insert(*doc);
            }
        }
        if let Some(relative) = scope::relative(scope, path).filter(|_| query.reads_shapes()) {
            for (doc, _) in self.matches(&Plan::Terms(vec![TermKind::Shape.prefix(path)]), scope)? {
                checkpoint()?;
                let Some(source) = scope::fetch(self.segment, scope, doc, self.rows)? else {
                    continue;
                };
                let mut shapes = Vec::new();
                visit_values(source.as_raw(), relative, &mut |it| shapes.extend(it.as_document()));
                for shape in shapes {
                    if query.matches_shape(shape)? && is_geometry(shape) {
                        set.insert(doc);
                    }
                }
            }
        }
        Ok(set.scored(|_| 1.0))
    }
}

fn proximity(pivot: f64, distance: f64) -> f32 {
    (pivot / (pivot + distance)) as f32
}
