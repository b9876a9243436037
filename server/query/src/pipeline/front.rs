//! The front of a pipeline: what a scan over an index can take over from it.

use super::optimise::{needed_below, needed_for};
use super::parsed::Pipeline;
use super::stage::{StageKind, StageSpec};
use crate::document::field_set::FieldSet;
use crate::filter::Filter;
use crate::plan::NeededFields;
use crate::sort::SortPattern;
use quire_errors::Result;
use std::sync::Arc;

/// The leading `$match`, `$sort`, `$skip` and `$limit` of a pipeline.
#[derive(Clone, Debug, Default)]
pub struct Front {
    /// The filters of all leading `$match`es as one.
    filter: Option<StageSpec>,
    sort: Option<StageSpec>,
    window: Vec<StageSpec>,
}

/// What a scan does by itself. A later part can only be taken over together with the earlier ones:
/// to limit, the scan must filter and sort too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Provided {
    Nothing,
    Filter,
    /// The filter, and the order.
    Sort,
    /// The filter, the order, and then the skipping and limiting.
    Window,
}

impl Front {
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

    /// How many documents are skipped after filter and sort.
    pub fn skip(&self) -> u64 {
        match self.window.first().map(|stage| &stage.kind) {
            Some(StageKind::Skip(skip)) => *skip,
            _ => 0,
        }
    }

    /// How many documents are wanted after filter, sort and skip.
    pub fn limit(&self) -> Option<u64> {
        match self.window.last().map(|stage| &stage.kind) {
            Some(StageKind::Limit(limit)) => Some(*limit),
            _ => None,
        }
    }

    /// Whether it leaves to the stages behind it which of the documents that are found they see, and in
    /// what order.
    pub fn only_filters(&self) -> bool {
        self.sort.is_none() && self.window.is_empty()
    }

    /// What is looked at of the documents that `filter` finds, by itself, by the sort, and by the stages behind
    /// this front. `None` if that may be all.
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

    /// The stages that have to run over the documents of a scan that does `provided`.
    pub fn remaining(&self, provided: Provided) -> Pipeline {
        let mut stages = Vec::new();
        if provided < Provided::Filter {
            stages.extend(self.filter.clone());
        }
        if provided < Provided::Sort {
            stages.extend(self.sort.clone());
        }
        if provided < Provided::Window {
            stages.extend(self.window.iter().cloned());
        }
        Pipeline { stages, ..Pipeline::default() }
    }
}

impl Pipeline {
    /// Takes the front off the optimised pipeline: the leading filters, then a sort, then one `$skip`, then
    /// one `$limit`, as far as they are there in this order.
    pub fn split_front(self) -> Result<(Front, Pipeline)> {
        let mut pipeline = self.optimised()?;
        let mut rest = std::mem::take(&mut pipeline.stages).into_iter().peekable();
        let mut filters = Vec::new();
        while let Some(stage) = rest.next_if(|stage| matches!(stage.kind, StageKind::Match(_))) {
            filters.push(stage);
        }
        let mut front = Front { filter: merge(filters)?, ..Front::default() };
        front.sort = rest.next_if(|stage| matches!(stage.kind, StageKind::Sort(_)));
        front.window.extend(rest.next_if(|stage| matches!(stage.kind, StageKind::Skip(_))));
        front.window.extend(rest.next_if(|stage| matches!(stage.kind, StageKind::Limit(_))));
        pipeline.stages = rest.collect();
        Ok((front, pipeline))
    }
}

impl Pipeline {
    /// The order in which the first stage has to have its documents, and the pipeline for those that come
    /// so: it need not sort them.
    pub fn for_sorted(&self) -> Option<(SortPattern, Pipeline)> {
        let StageKind::Other(first) = &self.stages.first()?.kind else { return None };
        let (order, sorted) = first.for_sorted()?;
        let (order, mut pipeline) = (order.clone(), self.clone());
        pipeline.stages.first_mut()?.kind = StageKind::Other(sorted);
        Some((order, pipeline))
    }
}

/// All filters as one.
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
