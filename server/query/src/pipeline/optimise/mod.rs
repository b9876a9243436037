//! The optimiser: a pipeline that gives the same with less work.
//!
//! Owns the rules by which the result stays the same. Stages say of themselves what they give for the
//! documents that come, which fields they change and which they look at ([`Definition`]); nothing here
//! knows one by its name. What comes to stand in front reaches the scan, which finds by an index what a
//! filter asks for and a sort wants.
//!
//! | written | runs | where |
//! |---|---|---|
//! | `$set $match` | `$match $set` | the filter asks for no field of `$set`; of several conditions those that don't |
//! | `$project $match` | `$match $project` | `{b: "$a"}` and `{b: 1}` are `{a: 1}` |
//! | `$group $match` | `$match $group` | the filter compares what is grouped by |
//! | `$unionWith $match` | `$match $unionWith` | the other pipeline gets the filter too |
//! | `$lookup $sort $limit` | `$sort $limit $lookup` | the sort needs nothing that was looked up |
//! | `$lookup $unwind $match` | `$lookup` | which gives a document for each that it finds and the filter wants |
//! | `$sort $group` | `$sort $group` | the sort keeps of documents what `$group` looks at; others that hold some do too |
//!
//! As in MongoDB, a filter may so be asked of documents that would not have come to it, and fail; and what
//! it keeps from a stage does not fail there.

mod fields;
mod filters;

pub(super) use fields::{needed, needed_below, needed_for};

use super::parsed::Pipeline;
use super::stage::{Definition, Rows, StageKind, StageSpec};
use crate::document::field_set::FieldSet;
use crate::limits::interruption::checkpoint;
use quire_errors::Result;

impl Pipeline {
    /// The same pipeline in the form that takes the least work.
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
                filters::place(&mut placed, stage, filter, &mut copy_budget)?;
            }
            StageKind::Skip(_) | StageKind::Limit(_) => {
                place_before(&mut placed, stage, |earlier| earlier.rows() == Rows::OneToOne);
            }
            StageKind::Sort(sort) => {
                let sorted_by = FieldSet::of(sort.pattern.names());
                place_before(&mut placed, stage, |earlier| {
                    earlier.rows() == Rows::OneToOne && !earlier.writes().meets(&sorted_by)
                });
            }
            StageKind::Other(_) => {
                if let Some(joined) = placed.last().and_then(|last| last.joined(&stage))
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
    fields::narrow(&mut placed);
    Ok(placed)
}

/// Puts a stage before those of the last ones that it may pass.
fn place_before(
    placed: &mut Vec<StageSpec>,
    stage: StageSpec,
    may_pass: impl Fn(&dyn Definition) -> bool,
) {
    let is_passed = |earlier: &&StageSpec| match &earlier.kind {
        StageKind::Other(definition) => may_pass(definition.as_ref()),
        _ => false,
    };
    let passed = placed.iter().rev().take_while(is_passed).count();
    placed.insert(placed.len() - passed, stage);
}

/// Tells each sort how many documents the `$skip`s and the `$limit` behind it can ask for, so that it
/// keeps no more than those.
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
