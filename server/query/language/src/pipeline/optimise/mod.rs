//! The rule-based pipeline optimiser: predicate pushdown, stage reordering and coalescing, and
//! field pruning.
//!
//! Each stage describes its row cardinality and the fields that it reads and writes through
//! [`StageDefinition`], so no rule names a specific stage. Filters and sorts that reach the front of the
//! pipeline can use indexes.
//!
//! | original | optimised | condition |
//! |---|---|---|
//! | `$set $match` | `$match $set` | for each predicate that reads no field written by `$set` |
//! | `$project $match` | `$match $project` | after the rename `{b: "$a"}`, the filter `{b: 1}` becomes `{a: 1}` |
//! | `$group $match` | `$match $group` | the filter only compares the group key |
//! | `$unionWith $match` | `$match $unionWith` | the filter is also copied into the sub-pipeline |
//! | `$lookup $sort $limit` | `$sort $limit $lookup` | the sort does not read the `as` field |
//! | `$lookup $unwind $match` | `$lookup` | the `$unwind` and the filter apply to the `as` field |
//! | `$sort $group` | `$sort $group` | the sort, like other buffering stages, keeps only the fields needed later |
//!
//! As in MongoDB, reordering can change which errors occur: a moved filter may fail on documents
//! that it would not have seen, and may remove documents on which a stage would have failed.

mod fields;
mod filters;

pub(super) use fields::{needed, needed_below, needed_for};

use super::parsed::Pipeline;
use super::stage::{RowMapping, StageDefinition, StageKind, StageSpec};
use crate::document::field_set::FieldSet;
use crate::limits::interruption::checkpoint;
use quire_errors::Result;

impl Pipeline {
    /// Returns an equivalent, optimised pipeline.
    pub fn optimised(mut self) -> Result<Pipeline> {
        if self.stages.len() > 1 {
            self.stages = optimise(self.stages)?;
        }
        Ok(self)
    }
}

fn optimise(stages: Vec<StageSpec>) -> Result<Vec<StageSpec>> {
    let mut placed: Vec<StageSpec> = Vec::with_capacity(stages.len());
    let mut copy_budget = filters::COPY_BUDGET;
    for stage in stages {
        checkpoint()?;
        match &stage.kind {
            StageKind::Match(filter) => {
                let filter = filter.clone();
                filters::push_down(&mut placed, stage, filter, &mut copy_budget)?;
            }
            StageKind::Skip(_) | StageKind::Limit(_) => {
                insert_before(&mut placed, stage, |earlier| earlier.rows() == RowMapping::OneToOne);
            }
            StageKind::Sort(sort) => {
                let sorted_by = FieldSet::of(sort.pattern.names());
                insert_before(&mut placed, stage, |earlier| {
                    earlier.rows() == RowMapping::OneToOne
                        && !earlier.writes().intersects(&sorted_by)
                });
            }
            StageKind::Other(_) => {
                if let Some(joined) = placed.last().and_then(|last| last.coalesce(&stage))
                    && let Some(last) = placed.last_mut()
                {
                    last.kind = joined;
                } else {
                    placed.push(stage);
                }
            }
        }
    }
    bound_sorts(&mut placed);
    fields::prune_fields(&mut placed);
    Ok(placed)
}

/// Adds `stage` to the pipeline, moving it ahead of preceding stages while `may_pass` allows.
fn insert_before(
    placed: &mut Vec<StageSpec>,
    stage: StageSpec,
    may_pass: impl Fn(&dyn StageDefinition) -> bool,
) {
    let is_passed = |earlier: &&StageSpec| match &earlier.kind {
        StageKind::Other(definition) => may_pass(definition.as_ref()),
        _ => false,
    };
    let passed = placed.iter().rev().take_while(is_passed).count();
    placed.insert(placed.len() - passed, stage);
}

/// Sets each sort's limit from the `$skip` and `$limit` stages that follow it, enabling a top-k
/// sort.
pub(super) fn bound_sorts(stages: &mut [StageSpec]) {
    let mut wanted: Option<u64> = None;
    for stage in stages.iter_mut().rev() {
        match &mut stage.kind {
            StageKind::Limit(limit) => wanted = Some(wanted.map_or(*limit, |n| n.min(*limit))),
            StageKind::Skip(skip) => wanted = wanted.and_then(|n| n.checked_add(*skip)),
            StageKind::Sort(sort) => sort.limit = wanted.take(),
            StageKind::Match(_) | StageKind::Other(_) => wanted = None,
        }
    }
}
