//! Query pushdown: the leading stages of a pipeline that the scan can execute itself.

use super::optimise::{needed_below, needed_for};
use super::parsed::Pipeline;
use super::stage::{StageKind, StageSpec};
use crate::RandomStream;
use crate::document::field_set::FieldSet;
use crate::filter::Filter;
use crate::plan::{DistinctScanRequest, NeededFields};
use crate::sort::SortPattern;
use quire_errors::Result;
use std::sync::Arc;

/// The leading `$match`, `$sort`, `$skip` and `$limit` of a pipeline.
#[derive(Clone, Debug, Default)]
pub struct PushdownPrefix {
    filter: Option<StageSpec>,
    sort: Option<StageSpec>,
    window: Vec<StageSpec>,
}

/// The part of the pipeline prefix that a scan executes itself. Each level includes the earlier
/// ones: to apply a limit, the scan must also filter and sort.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PushedDown {
    Nothing,
    Filter,
    /// The scan filters and sorts.
    Sort,
    /// The scan applies the filter, sort, skip and limit.
    Window,
}

/// The input that a top-k sort by text score needs.
#[derive(Clone, Copy, Debug)]
pub struct ScoreLimit {
    /// The number of documents with the best scores.
    pub results: u64,
    /// True if further sort keys choose among documents with the same score.
    pub needs_ties: bool,
}

impl PushdownPrefix {
    pub fn filter(&self) -> Option<&Arc<Filter>> {
        match self.filter.as_ref().map(|stage| &stage.kind) {
            Some(StageKind::Match(filter)) => Some(filter),
            _ => None,
        }
    }

    pub fn sort(&self) -> Option<&SortPattern> {
        match self.sort.as_ref().map(|stage| &stage.kind) {
            Some(StageKind::Sort(sort)) => Some(&sort.pattern),
            _ => None,
        }
    }

    /// Returns the number of documents to skip after filtering and sorting.
    pub fn skip(&self) -> u64 {
        match self.window.first().map(|stage| &stage.kind) {
            Some(StageKind::Skip(skip)) => *skip,
            _ => 0,
        }
    }

    /// Returns the limit that applies after filtering, sorting and skipping.
    pub fn limit(&self) -> Option<u64> {
        match self.window.last().map(|stage| &stage.kind) {
            Some(StageKind::Limit(limit)) => Some(*limit),
            _ => None,
        }
    }

    /// Returns whether the pushed-down stages only filter, with no `$sort`, `$skip` or `$limit`.
    pub fn only_filters(&self) -> bool {
        self.sort.is_none() && self.window.is_empty()
    }

    /// Returns the fields read by `filter`, the sort and the remaining stages, or `None` if whole
    /// documents may be needed.
    pub fn needed_fields(&self, filter: &Filter, rest: &Pipeline) -> Option<NeededFields> {
        let sort = self.sort();
        let wanted = rest.wanted.clone().unwrap_or(FieldSet::ALL);
        let mut fields = needed_for(&rest.stages, wanted);
        sort.into_iter().flat_map(SortPattern::names).for_each(|name| fields.add(name));
        let below = |name: &str| {
            let mut below = needed_below(&rest.stages, name);
            sort.into_iter().for_each(|sort| below.extend(&sort.reads_below(name)));
            below
        };
        NeededFields::of(&fields, below, filter)
    }

    /// If `rest` starts with a `$group` that needs only one document per group, returns the request
    /// for a distinct scan, and the pipeline that follows such a scan.
    pub fn for_distinct_scan(&self, rest: &Pipeline) -> Option<(DistinctScanRequest, Pipeline)> {
        let first = rest.stages.first().filter(|_| self.window.is_empty())?;
        let StageKind::Other(group) = &first.kind else { return None };
        let sort = self.sort().map(SortPattern::fields).unwrap_or_default();
        let (request, group) = group.for_distinct_input(first.operand(), sort)?;
        let mut pipeline = rest.clone();
        pipeline.stages.first_mut()?.kind = StageKind::Other(group);
        Some((request, pipeline))
    }

    /// Returns the leading stages that were not pushed down into the scan.
    pub fn remaining(&self, provided: PushedDown) -> Pipeline {
        let mut stages = Vec::new();
        if provided < PushedDown::Filter {
            stages.extend(self.filter.clone());
        }
        if provided < PushedDown::Sort {
            stages.extend(self.sort.clone());
        }
        if provided < PushedDown::Window {
            stages.extend(self.window.iter().cloned());
        }
        Pipeline { stages, ..Pipeline::default() }
    }
}

impl Pipeline {
    /// Optimises the pipeline and splits off the leading stages that a scan can execute: any
    /// `$match` stages, then at most one each of `$sort`, `$skip` and `$limit`, in that order.
    pub fn split_pushdown_prefix(self) -> Result<(PushdownPrefix, Pipeline)> {
        let mut pipeline = self.optimised()?;
        let mut rest = std::mem::take(&mut pipeline.stages).into_iter().peekable();
        let mut filters = Vec::new();
        while let Some(stage) = rest.next_if(|stage| matches!(stage.kind, StageKind::Match(_))) {
            filters.push(stage);
        }
        let mut front = PushdownPrefix { filter: merge(filters)?, ..PushdownPrefix::default() };
        front.sort = rest.next_if(|stage| matches!(stage.kind, StageKind::Sort(_)));
        front.window.extend(rest.next_if(|stage| matches!(stage.kind, StageKind::Skip(_))));
        front.window.extend(rest.next_if(|stage| matches!(stage.kind, StageKind::Limit(_))));
        pipeline.stages = rest.collect();
        Ok((front, pipeline))
    }
}

impl Pipeline {
    /// Returns the number of input documents that the first stage discards without reading them.
    pub fn leading_skip(&self) -> u64 {
        match self.stages.first().map(|stage| &stage.kind) {
            Some(StageKind::Skip(skip)) => *skip,
            _ => 0,
        }
    }

    /// Returns the pattern and the limit of a leading top-k sort.
    pub fn leading_top_k(&self) -> Option<(&SortPattern, u64)> {
        let StageKind::Sort(sort) = &self.stages.first()?.kind else { return None };
        Some((&sort.pattern, sort.limit?))
    }

    /// Returns the limit of a leading top-k sort by text score.
    pub fn score_limit(&self) -> Option<ScoreLimit> {
        let (sort, results) = self.leading_top_k()?;
        let needs_ties = sort.fields().len() > 1;
        sort.starts_with_text_score().then_some(ScoreLimit { results, needs_ties })
    }

    /// Returns the size and the source of randomness of a leading `$sample`.
    pub fn leading_sample(&self) -> Option<(u64, RandomStream)> {
        let StageKind::Other(first) = &self.stages.first()?.kind else { return None };
        first.sample()
    }

    /// If the first stage sorts its input, returns the sort order and a pipeline for presorted
    /// input.
    pub fn for_sorted_input(&self) -> Option<(SortPattern, Pipeline)> {
        let StageKind::Other(first) = &self.stages.first()?.kind else { return None };
        let (order, sorted) = first.for_sorted_input()?;
        let (order, mut pipeline) = (order.clone(), self.clone());
        pipeline.stages.first_mut()?.kind = StageKind::Other(sorted);
        Some((order, pipeline))
    }
}

fn merge(mut stages: Vec<StageSpec>) -> Result<Option<StageSpec>> {
    if stages.len() < 2 {
        return Ok(stages.pop());
    }
    let filters = stages.iter().filter_map(|stage| match &stage.kind {
        StageKind::Match(filter) => Some(Filter::clone(filter)),
        _ => None,
    });
    Ok(Some(StageSpec::filter(Arc::new(Filter::all_of(filters.collect())?))))
}
