//! Pipelines of which the plan does everything: what sorts, skips and limits is shown as of a find, over the
//! stages that reach the documents.

use crate::crud::find::{self, FindRequest};
use crate::crud::reading::Explained;
use quire_bson::{RawDoc, RawValue};
use quire_execution::{BY_ID, PlanNode};
use quire_query::pipeline::StageSpec;
use quire_request::arguments::is_true;

/// What a sort or a group may take of memory before it goes to a file, and what others may take at all.
pub(super) const MEMORY_LIMIT: i32 = 104_857_600;

/// Puts the stages of a pipeline into its plan, if they all belong there.
pub fn take_in(plan: &mut Explained) {
    if plan.is_given() {
        return;
    }
    if plan.pipeline.sink().is_some() || !is_as_of_find(plan.pipeline.stages()) {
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
        plan.put_above(|tree| match (stage.name(), before) {
            ("$sort", _) => sort(tree, operand.as_document().unwrap_or(RawDoc::EMPTY)),
            ("$_internalSortKey", _) => tree,
            ("$project", _) => {
                find::put_through(tree, operand.as_document().unwrap_or(RawDoc::EMPTY))
            }
            ("$skip", _) => amount("SKIP", "skipAmount", tree, operand),
            // The sort gives no more than these.
            (_, "$sort") => tree,
            // Nor does it find more by an `_id`.
            _ if tree.stage == BY_ID => tree,
            _ => amount("LIMIT", "limitAmount", tree, operand),
        });
        if stage.name() != "$_internalSortKey" {
            before = stage.name();
        }
    }
}

/// Whether a find could ask for the same: after what selects fields, nothing looks at them any more.
fn is_as_of_find(stages: &[StageSpec]) -> bool {
    let mut is_projected = false;
    stages.iter().all(|stage| match stage.name() {
        "$skip" | "$limit" => true,
        "$sort" | "$_internalSortKey" => !is_projected,
        "$project" => !std::mem::replace(&mut is_projected, true) && selects(stage),
        _ => false,
    })
}

/// True for a `$project` that names what stays, and not what goes.
fn selects(project: &StageSpec) -> bool {
    let shown = project.explained();
    let operand = shown.as_raw().nth(0).and_then(|operand| operand.value().as_document());
    let fields = operand.unwrap_or(RawDoc::EMPTY);
    let decisive = fields.iter().find(|field| field.key() != "_id").or(fields.nth(0));
    decisive.is_some_and(|field| stays(field.value()))
}

/// Whether a field with such a projection is in what comes out.
fn stays(projection: RawValue<'_>) -> bool {
    match projection {
        RawValue::Document(below) => {
            below.nth(0).is_none_or(|field| field.key().starts_with('$') || stays(field.value()))
        }
        other => is_true(other),
    }
}

/// The same for a find, with what it shows of the documents.
pub fn take_in_find(plan: &mut Explained, request: &FindRequest<'_>) {
    take_in(plan);
    if !plan.finds_nothing() {
        plan.put_above(|tree| find::projected(tree, request));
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
