//! `explain` output for pipelines that are equivalent to a `find`. Such a pipeline is reported as a
//! single plan tree, with `SORT`, `SKIP`, `LIMIT` and projection nodes above the scan.

use crate::crud::find::{self, FindRequest};
use crate::crud::preparation::ExplainData;
use quire_bson::{RawDoc, RawValue};
use quire_execution::{BY_ID, PlanNode};
use quire_query::pipeline::StageSpec;
use quire_request::arguments::is_true;

/// The memory limit reported by `explain`: sorts and groups spill to disk above it, and other
/// stages fail.
pub(super) const MEMORY_LIMIT: i32 = 104_857_600;

/// Merges the pipeline into the plan tree if the whole pipeline is equivalent to a `find`.
pub fn push_down_pipeline(plan: &mut ExplainData) {
    if plan.is_from_source() {
        return;
    }
    if plan.pipeline.sink().is_some() || !is_find_like(plan.pipeline.stages()) {
        return;
    }
    let pipeline = std::mem::take(&mut plan.pipeline);
    if plan.finds_nothing() {
        return;
    }
    let mut before = "";
    for stage in pipeline.stages() {
        let shown = stage.explained();
        let operand = shown.as_raw().nth(0).map_or(RawValue::Null, |operand| operand.value());
        plan.wrap_root(|tree| match (stage.name(), before) {
            ("$sort", _) => sort(tree, operand.as_document().unwrap_or(RawDoc::EMPTY)),
            ("$_internalSortKey", _) => tree,
            ("$project", _) => {
                find::add_projection_node(tree, operand.as_document().unwrap_or(RawDoc::EMPTY))
            }
            ("$skip", _) => amount("SKIP", "skipAmount", tree, operand),
            // A `$limit` after a `$sort` needs no plan node, because the `SORT` node already
            // includes the limit.
            (_, "$sort") => tree,
            // A lookup by `_id` returns at most one document, so its plan needs no `LIMIT` node.
            _ if tree.stage == BY_ID => tree,
            _ => amount("LIMIT", "limitAmount", tree, operand),
        });
        if stage.name() != "$_internalSortKey" {
            before = stage.name();
        }
    }
}

/// Returns whether a `find` could express the pipeline stages: only `$sort`, `$skip`, `$limit` and
/// at most one inclusion `$project`, with no `$sort` after the `$project`.
fn is_find_like(stages: &[StageSpec]) -> bool {
    let mut is_projected = false;
    stages.iter().all(|stage| match stage.name() {
        "$skip" | "$limit" => true,
        "$sort" | "$_internalSortKey" => !is_projected,
        "$project" => !std::mem::replace(&mut is_projected, true) && is_inclusion(stage),
        _ => false,
    })
}

fn is_inclusion(project: &StageSpec) -> bool {
    let shown = project.explained();
    let operand = shown.as_raw().nth(0).and_then(|operand| operand.value().as_document());
    let fields = operand.unwrap_or(RawDoc::EMPTY);
    let decisive = fields.iter().find(|field| field.key() != "_id").or(fields.nth(0));
    decisive.is_some_and(|field| includes_field(field.value()))
}

fn includes_field(projection: RawValue<'_>) -> bool {
    match projection {
        RawValue::Document(below) => below
            .nth(0)
            .is_none_or(|field| field.key().starts_with('$') || includes_field(field.value())),
        other => is_true(other),
    }
}

/// Adds the sort, skip, limit and projection of a `find` to the `explain` plan tree.
pub fn push_down_find(plan: &mut ExplainData, request: &FindRequest<'_>) {
    push_down_pipeline(plan);
    if !plan.finds_nothing() {
        plan.wrap_root(|tree| find::add_output_node(tree, request));
    }
}

fn sort(below: PlanNode, operand: RawDoc<'_>) -> PlanNode {
    PlanNode::above("SORT", below, |details| {
        details.append("sortPattern", operand.get("sortKey").unwrap_or(RawValue::Null));
        details.append_i64("memLimit", MEMORY_LIMIT.into());
        if let Some(limit) = operand.get("limit") {
            details.append("limitAmount", limit);
        }
        details.append_str("type", "simple");
    })
}

fn amount(stage: &'static str, name: &str, below: PlanNode, amount: RawValue<'_>) -> PlanNode {
    PlanNode::above(stage, below, |details| {
        details.append(name, amount);
    })
}
