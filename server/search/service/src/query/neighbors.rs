//! Nearest-neighbour search: estimates from the segments, re-scored exactly from the rows.

use super::evaluator::Evaluator;
use super::hits::{DocSet, SearchHit};
use super::plan::{Aggregate, Plan};
use super::{IndexSnapshot, Rows, scope};
use crate::extraction::{as_vector, column_name, vector_at, vector_mismatch};
use quire_analysis::options::{INT_MAX, OptionValue, Options, invalid};
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use quire_vectors::{ColumnOptions, Estimate, Quantization, Vector};
use std::ops::Range;

const CANDIDATES_MAX: u32 = 10_000;
/// A small limit still re-scores this many estimates.
const RESCORED_MIN: usize = 10;

pub(super) struct NeighborQuery<'a> {
    pub path: &'a str,
    pub scope: &'a str,
    pub filter: Option<Plan>,
    /// Combines the scores of a row's embedded documents into one hit.
    pub per_row: Option<Aggregate>,
    vector: Vector,
    limit: usize,
    /// `None` for an exact search.
    candidates: Option<usize>,
}

/// A possible result, with the range of the estimates for its vectors.
struct Candidate {
    hit: SearchHit,
    upper_bound: f32,
    estimates: Range<usize>,
}

impl<'a> NeighborQuery<'a> {
    pub fn parse(options: &mut Options<'a>) -> Result<NeighborQuery<'a>> {
        if let Some(text) = options.get("query").or(options.get("model")) {
            return Err(
                text.error("requires automatic embedding, which is not supported; use queryVector")
            );
        }
        let limit = options.required("limit")?.integer(1..=INT_MAX)?;
        let mut candidates = None;
        if !options.flag("exact", false)? {
            let value = options.required("numCandidates")?;
            candidates = Some(value.integer(1..=CANDIDATES_MAX)?);
            value.ensure(candidates >= Some(limit), "must be greater than or equal to limit")?;
        } else if let Some(value) = options.get("numCandidates") {
            return Err(value.error("must be omitted when exact is true"));
        }
        NeighborQuery::new(
            options.required("path")?,
            options.required("queryVector")?,
            limit,
            candidates,
        )
    }

    pub fn parse_knn_beta(options: &mut Options<'a>) -> Result<NeighborQuery<'a>> {
        let limit = options.required("k")?.integer(1..=CANDIDATES_MAX)?;
        NeighborQuery::new(
            options.required("path")?,
            options.required("vector")?,
            limit,
            Some(limit),
        )
    }

    fn new(
        path: OptionValue<'a>,
        vector: OptionValue<'a>,
        limit: u32,
        candidates: Option<u32>,
    ) -> Result<NeighborQuery<'a>> {
        let vector = as_vector(vector.raw).ok_or_else(|| {
            vector.error("must be a nonempty array of finite 32-bit numbers, or a BSON vector")
        })?;
        Ok(NeighborQuery {
            path: path.string()?,
            scope: "",
            filter: None,
            per_row: None,
            vector,
            limit: limit as usize,
            candidates: candidates.map(|it| it as usize),
        })
    }

    /// Returns the results, best first.
    pub fn search(&self, index: &IndexSnapshot, rows: &dyn Rows) -> Result<Vec<SearchHit>> {
        let options = index.definition.field(self.scope, self.path).and_then(|it| it.vector);
        let options =
            options.ok_or_else(|| invalid(format!("{} is not indexed as vector", self.path)))?;
        if let Some(problem) = vector_mismatch(&self.vector, options) {
            return Err(invalid(problem));
        }
        let rescored = (self.limit
            * if options.quantization == Quantization::Binary { 10 } else { 2 })
        .max(RESCORED_MIN);
        // A row's score depends on all of its nested vectors, so those are scanned.
        let width = self.candidates.filter(|_| self.per_row.is_none()).map(|it| it.max(rescored));
        let mut estimates = Vec::new();
        let mut candidates = Vec::new();
        for (number, part) in index.segments.iter().enumerate() {
            let mut found = self.estimates(index, number, rows, width)?;
            let roots = self.per_row.map(|_| scope::members(&part.segment, "")).transpose()?;
            if roots.is_some() {
                found.sort_unstable_by_key(|it| it.doc);
            }
            let owner = |it: &Estimate| {
                roots.as_ref().and_then(|roots| scope::ancestor(roots, it.doc)).unwrap_or(it.doc)
            };
            for group in found.chunk_by(|a, b| owner(a) == owner(b)) {
                checkpoint()?;
                let hit = SearchHit {
                    segment: number as u32,
                    doc: owner(&group[0]),
                    score: self.combine(group.iter().map(|it| it.score)),
                };
                let upper_bound = self.combine(group.iter().map(|it| it.upper_bound));
                candidates.push(Candidate {
                    hit,
                    upper_bound,
                    estimates: estimates.len()..estimates.len() + group.len(),
                });
                estimates.extend_from_slice(group);
            }
        }
        let key = |it: &SearchHit| index.segments[it.segment as usize].segment.row_key(it.doc);
        let order = |a: &SearchHit, b: &SearchHit| {
            b.score.total_cmp(&a.score).then_with(|| key(a).cmp(key(b)))
        };
        let (mut hits, mut batch, mut scored) = (Vec::new(), self.limit, 0);
        // Each round re-scores the best estimates, and drops those that can no longer be results.
        while !candidates.is_empty() && (self.candidates.is_none() || scored < rescored) {
            let first = candidates.len().saturating_sub(batch);
            candidates.select_nth_unstable_by(first, |a, b| order(&b.hit, &a.hit));
            for candidate in candidates.drain(first..) {
                checkpoint()?;
                if let Some(score) = self.rescore(
                    index,
                    candidate.hit.segment,
                    &estimates[candidate.estimates],
                    options,
                    rows,
                )? {
                    hits.push(SearchHit { score, ..candidate.hit });
                    scored += 1;
                }
            }
            hits.sort_unstable_by(order);
            hits.truncate(self.limit);
            if let Some(last) = hits.get(self.limit - 1) {
                candidates.retain(|it| it.upper_bound >= last.score);
            }
            batch = if self.candidates.is_some() {
                rescored.saturating_sub(scored)
            } else {
                batch.saturating_mul(2)
            };
        }
        Ok(hits)
    }

    fn combine(&self, scores: impl ExactSizeIterator<Item = f32>) -> f32 {
        self.per_row.unwrap_or_default().of(scores)
    }

    /// Returns a segment's best `width` estimates, or all of them.
    fn estimates(
        &self,
        index: &IndexSnapshot,
        number: usize,
        rows: &dyn Rows,
        width: Option<usize>,
    ) -> Result<Vec<Estimate>> {
        let part = &index.segments[number];
        let Some(column) = part.segment.vectors(&column_name(self.scope, self.path, &self.vector))
        else {
            return Ok(Vec::new());
        };
        let matches = self
            .filter
            .as_ref()
            .map(|it| Evaluator::new(index, number, rows).matches(it, self.scope))
            .transpose()?;
        let accepted = matches.as_ref().map_or(part.live_count() as usize, Vec::len);
        if accepted == 0 {
            return Ok(Vec::new());
        }
        let matches = matches.map(|it| DocSet::of(part.segment.documents(), &it));
        let accept =
            |doc| matches.as_ref().map_or_else(|| part.is_live(doc), |it| it.contains(doc));
        let mut status = Ok(());
        let mut proceed = || {
            status = checkpoint();
            status.is_ok()
        };
        let found = match width {
            Some(width) => column.search(&self.vector, width, &accept, accepted, &mut proceed),
            None => column.scan(&self.vector, &accept, &mut proceed),
        };
        status.map(|()| found.unwrap_or_default())
    }

    fn rescore(
        &self,
        index: &IndexSnapshot,
        segment: u32,
        estimates: &[Estimate],
        options: ColumnOptions,
        rows: &dyn Rows,
    ) -> Result<Option<f32>> {
        let (path, mut scores) =
            (scope::relative(self.scope, self.path).unwrap_or_default(), Vec::new());
        let docs: Vec<_> = estimates.iter().map(|it| it.doc).collect();
        for doc in scope::fetch_siblings(
            &index.segments[segment as usize].segment,
            self.scope,
            &docs,
            rows,
        )? {
            checkpoint()?;
            scores.extend(
                vector_at(doc.as_raw(), path, options)
                    .and_then(|it| self.vector.score(&it, options.similarity)),
            );
        }
        Ok((!scores.is_empty()).then(|| self.combine(scores.into_iter())))
    }
}
