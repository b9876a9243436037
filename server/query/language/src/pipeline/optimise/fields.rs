//! Field dependency analysis: which fields later stages read.

use crate::document::field_set::FieldSet;
use crate::pipeline::stage::{StageKind, StageSpec, WantedFields};
use quire_bson::call_checkpoint_hook;

/// Maximum number of stages analysed for subfield reads. Beyond it, all subfields are assumed to be
/// needed.
const LOOKAHEAD_STAGES_MAX: usize = 16;

/// Restricts each buffering stage to the fields that later stages need.
pub(super) fn prune_fields(stages: &mut [StageSpec]) {
    let holds_documents = |stage: &StageSpec| match &stage.kind {
        StageKind::Sort(_) => true,
        StageKind::Other(stage) => stage.buffers_documents(),
        StageKind::Match(_) | StageKind::Skip(_) | StageKind::Limit(_) => false,
    };
    if !stages.iter().any(holds_documents) {
        return;
    }
    let mut wanted = WantedFields { fields: FieldSet::ALL, exposes_field_order: true };
    for at in (0..stages.len()).rev() {
        let (until, downstream) = stages.split_at_mut(at + 1);
        let Some(stage) = until.last_mut() else { break };
        match &mut stage.kind {
            StageKind::Sort(sort) => sort.retained = wanted.fields.clone(),
            StageKind::Other(stage) => {
                if let Some(keeping) = stage.with_needed_fields(&wanted, downstream) {
                    *stage = keeping;
                }
            }
            StageKind::Match(_) | StageKind::Skip(_) | StageKind::Limit(_) => {}
        }
        let exposes_field_order = exposes_field_order(stage, wanted.exposes_field_order);
        wanted = WantedFields { fields: needed_before(stage, wanted.fields), exposes_field_order };
    }
}

/// Returns whether the field order of a stage's input can affect the pipeline's result.
/// `downstream` is true if later stages depend on field order.
fn exposes_field_order(stage: &StageSpec, downstream: bool) -> bool {
    let is_whole = |reads: &FieldSet| matches!(reads, FieldSet::AllBut(_));
    match &stage.kind {
        StageKind::Skip(_) | StageKind::Limit(_) | StageKind::Sort(_) => downstream,
        StageKind::Match(filter) => downstream || is_whole(&filter.reads()),
        StageKind::Other(stage) if is_whole(&stage.reads()) => true,
        StageKind::Other(stage) if stage.ignores_field_order() => false,
        // A stage that builds new documents may embed whole input documents in them.
        StageKind::Other(stage) => downstream || stage.writes() == FieldSet::ALL,
    }
}

/// Returns the input fields needed to produce the full output of `stages`.
pub(in crate::pipeline) fn needed(stages: &[StageSpec]) -> FieldSet {
    needed_for(stages, FieldSet::ALL)
}

/// Returns the input fields that `stages` need to produce the output fields in `wanted`.
pub(in crate::pipeline) fn needed_for(stages: &[StageSpec], wanted: FieldSet) -> FieldSet {
    stages.iter().rev().fold(wanted, |wanted, stage| needed_before(stage, wanted))
}

/// Returns the subfields of `field` needed to produce the stages' full output.
pub(in crate::pipeline) fn needed_below(stages: &[StageSpec], field: &str) -> FieldSet {
    let mut needed = FieldSet::NONE;
    for stage in stages.iter().take(LOOKAHEAD_STAGES_MAX) {
        let (reads, is_last) = match &stage.kind {
            StageKind::Skip(_) | StageKind::Limit(_) => continue,
            StageKind::Match(filter) => (filter.reads_below(field), false),
            StageKind::Sort(sort) => (sort.pattern.reads_below(field), false),
            StageKind::Other(stage) => (stage.reads_below(field), stage.writes().has(field)),
        };
        needed.extend(&reads);
        // This stage overwrites the field, so later stages do not read the original.
        if is_last {
            return needed;
        }
    }
    FieldSet::ALL
}

/// Returns the fields needed before a stage, given those needed after it.
fn needed_before(stage: &StageSpec, mut wanted: FieldSet) -> FieldSet {
    call_checkpoint_hook();
    match &stage.kind {
        StageKind::Skip(_) | StageKind::Limit(_) => {}
        StageKind::Match(filter) => wanted.extend(&filter.reads()),
        StageKind::Sort(sort) => sort.pattern.names().for_each(|name| wanted.add(name)),
        StageKind::Other(stage) => {
            wanted = wanted.without(&stage.writes());
            wanted.extend(&stage.reads());
        }
    }
    wanted
}
