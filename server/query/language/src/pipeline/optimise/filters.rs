//! Predicate pushdown: moves filters towards the start of the pipeline.
//!
//! If a stage writes a field that only some predicates read, the filter is split: those predicates
//! stay after the stage and the others move on.

use crate::document::field_set::FieldSet;
use crate::filter::Filter;
use crate::limits::interruption::checkpoint;
use crate::pipeline::stage::{RenamedField, RowMapping, StageDefinition, StageKind, StageSpec};
use quire_errors::Result;
use std::sync::Arc;

/// Maximum number of bytes that the optimiser copies while splitting filters around stages.
pub(super) const COPY_BUDGET: usize = 32 << 20;

/// Maximum number of renamed fields to track per stage, since each is compared with every
/// predicate.
const RENAMES_MAX: usize = 256;

/// Inserts a filter as early in the pipeline as is valid.
pub(super) fn push_down(
    placed: &mut Vec<StageSpec>,
    stage: StageSpec,
    mut filter: Arc<Filter>,
    copy_budget: &mut usize,
) -> Result<()> {
    let filter_bytes = stage.to_bson().as_bytes().len();
    let (mut written, mut reads) = (Some(stage), filter.reads());
    // Keep adjacent filters in order, unless this one can also move past a non-filter stage.
    let mut push_down = placed.len();
    for at in (0..placed.len()).rev() {
        checkpoint()?;
        let Some(earlier) = placed.get_mut(at) else { break };
        match &earlier.kind {
            StageKind::Match(_) => continue,
            StageKind::Skip(_) | StageKind::Limit(_) => break,
            StageKind::Sort(_) => {}
            StageKind::Other(stage) if preserves_fields(stage.as_ref(), &reads) => {}
            StageKind::Other(stage) => {
                let Some(left) = copy_budget.checked_sub(filter_bytes) else { break };
                *copy_budget = left;
                let SplitPredicates { before, after, absorbed_by } =
                    split_at_stage(stage, &filter)?;
                if before.is_empty() && absorbed_by.is_none() {
                    break;
                }
                if let Some(stage) = absorbed_by {
                    earlier.kind = StageKind::Other(stage);
                }
                if !after.is_empty() {
                    insert_filter(placed, push_down, after)?;
                }
                if before.is_empty() {
                    return Ok(());
                }
                filter = Arc::new(Filter::all_of(before)?);
                (written, reads) = (None, filter.reads());
            }
        }
        push_down = at;
    }
    placed.insert(push_down, written.unwrap_or_else(|| StageSpec::filter(filter)));
    Ok(())
}

/// Inserts a `$match` at index `push_down`. If the preceding stage is a `$match`, adds the
/// conditions to that stage instead, which is faster than running two.
fn insert_filter(
    placed: &mut Vec<StageSpec>,
    push_down: usize,
    mut conditions: Vec<Filter>,
) -> Result<()> {
    let before = push_down.checked_sub(1).and_then(|before| placed.get_mut(before));
    if let Some(before) = before
        && let StageKind::Match(filter) = &before.kind
    {
        conditions.insert(0, Filter::clone(filter));
        *before = StageSpec::filter(Arc::new(Filter::all_of(conditions)?));
    } else {
        placed.insert(push_down, StageSpec::filter(Arc::new(Filter::all_of(conditions)?)));
    }
    Ok(())
}

/// Returns whether a stage processes documents individually and leaves `fields` unchanged.
fn preserves_fields(stage: &dyn StageDefinition, fields: &FieldSet) -> bool {
    matches!(stage.rows(), RowMapping::OneToOne | RowMapping::OneToMany)
        && !stage.writes().intersects(fields)
}

#[derive(Default)]
struct SplitPredicates {
    before: Vec<Filter>,
    after: Vec<Filter>,
    /// A replacement for the stage, if predicates were merged into it.
    absorbed_by: Option<Arc<dyn StageDefinition>>,
}

fn split_at_stage(stage: &Arc<dyn StageDefinition>, filter: &Filter) -> Result<SplitPredicates> {
    let (rows, writes, mut renames) = (stage.rows(), stage.writes(), stage.renames());
    renames.truncate(RENAMES_MAX);
    let mut conditions = SplitPredicates::default();
    for condition in filter.conditions() {
        checkpoint()?;
        if let Some(same) = rewrite_for_input(rows, &writes, &renames, &condition)? {
            conditions.before.push(same);
        } else {
            conditions.after.push(condition);
        }
    }
    if !conditions.after.is_empty() {
        let remaining = std::mem::take(&mut conditions.after);
        if rows == RowMapping::Union {
            conditions.before.extend_from_slice(&remaining);
        }
        (conditions.absorbed_by, conditions.after) = stage.absorb_predicates(remaining)?;
    }
    Ok(conditions)
}

/// Rewrites a predicate on a stage's output into an equivalent one on its input, if possible.
fn rewrite_for_input(
    rows: RowMapping,
    writes: &FieldSet,
    renames: &[RenamedField],
    condition: &Filter,
) -> Result<Option<Filter>> {
    let passes = matches!(rows, RowMapping::OneToOne | RowMapping::OneToMany);
    if passes && !writes.intersects(&condition.reads()) {
        return Ok(Some(condition.clone()));
    }
    // `$group` merges equal values such as `1` and `1.0`, so only comparisons can be pushed down
    // past it.
    if renames.is_empty() || !(passes || condition.only_compares()) {
        return Ok(None);
    }
    condition.renamed(&|path| {
        let renamed = renames.iter().find_map(|field| field.input_path(path));
        let name = path.split('.').next().unwrap_or(path);
        renamed.or_else(|| (passes && !writes.has(name)).then(|| path.to_owned()))
    })
}
