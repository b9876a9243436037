//! Predicate pushdown: moves filters towards the start of the pipeline.
//!
//! If a stage writes a field that only some predicates read, the filter is split: those predicates
//! stay after the stage and the others move on.

use crate::document::field_set::FieldSet;
use crate::filter::Filter;
use crate::limits::interruption::checkpoint;
use crate::pipeline::stage::{Definition, RenamedField, Rows, StageKind, StageSpec};
use quire_errors::Result;
use std::sync::Arc;

/// Splitting a filter at a stage copies it. After copying this many bytes, the optimiser stops splitting.
pub(super) const COPY_BUDGET: usize = 32 << 20;

/// Maximum number of a stage's renamed fields to consider, since each is compared with every
/// predicate.
const RENAMES_MAX: usize = 256;

/// Inserts a filter as early in the pipeline as is valid.
pub(super) fn place(
    placed: &mut Vec<StageSpec>,
    stage: StageSpec,
    mut filter: Arc<Filter>,
    copy_budget: &mut usize,
) -> Result<()> {
    let filter_bytes = stage.to_bson().as_bytes().len();
    let (mut written, mut reads) = (Some(stage), filter.reads());
    // Keep adjacent filters in their original order.
    let mut place = placed.len();
    for at in (0..placed.len()).rev() {
        checkpoint()?;
        let Some(earlier) = placed.get_mut(at) else { break };
        match &earlier.kind {
            StageKind::Match(_) => continue,
            StageKind::Skip(_) | StageKind::Limit(_) => break,
            StageKind::Sort(_) => {}
            StageKind::Other(stage) if leaves_alone(stage.as_ref(), &reads) => {}
            StageKind::Other(stage) => {
                let Some(left) = copy_budget.checked_sub(filter_bytes) else { break };
                *copy_budget = left;
                let Conditions { before, behind, asked_by } = ask(stage, &filter)?;
                if before.is_empty() && asked_by.is_none() {
                    break;
                }
                if let Some(stage) = asked_by {
                    earlier.kind = StageKind::Other(stage);
                }
                if !behind.is_empty() {
                    put_behind(placed, place, behind)?;
                }
                if before.is_empty() {
                    return Ok(());
                }
                filter = Arc::new(Filter::all_of(before)?);
                (written, reads) = (None, filter.reads());
            }
        }
        place = at;
    }
    placed.insert(place, written.unwrap_or_else(|| StageSpec::filter(filter)));
    Ok(())
}

/// Puts conditions in a place. With a filter that stands right before it they are one: every stage costs
/// time for each document, so there may not be many more than were written.
fn put_behind(
    placed: &mut Vec<StageSpec>,
    place: usize,
    mut conditions: Vec<Filter>,
) -> Result<()> {
    let before = place.checked_sub(1).and_then(|before| placed.get_mut(before));
    if let Some(before) = before
        && let StageKind::Match(filter) = &before.kind
    {
        conditions.insert(0, Filter::clone(filter));
        *before = StageSpec::filter(Arc::new(Filter::all_of(conditions)?));
    } else {
        placed.insert(place, StageSpec::filter(Arc::new(Filter::all_of(conditions)?)));
    }
    Ok(())
}

/// Returns whether a stage processes documents individually and leaves `fields` unchanged.
fn leaves_alone(stage: &dyn Definition, fields: &FieldSet) -> bool {
    matches!(stage.rows(), Rows::OneToOne | Rows::OfEach) && !stage.writes().meets(fields)
}

/// The result of splitting a filter's predicates at a stage.
#[derive(Default)]
struct Conditions {
    /// Predicates that move before the stage.
    before: Vec<Filter>,
    /// Predicates that must stay after the stage.
    behind: Vec<Filter>,
    /// The rewritten stage, if it absorbed any predicates.
    asked_by: Option<Arc<dyn Definition>>,
}

fn ask(stage: &Arc<dyn Definition>, filter: &Filter) -> Result<Conditions> {
    let (rows, writes, mut renames) = (stage.rows(), stage.writes(), stage.renames());
    renames.truncate(RENAMES_MAX);
    let mut conditions = Conditions::default();
    for condition in filter.conditions() {
        checkpoint()?;
        if let Some(same) = ask_before(rows, &writes, &renames, &condition)? {
            conditions.before.push(same);
        } else {
            conditions.behind.push(condition);
        }
    }
    if !conditions.behind.is_empty() {
        let asked = std::mem::take(&mut conditions.behind);
        if rows == Rows::AndOthers {
            conditions.before.extend_from_slice(&asked);
        }
        (conditions.asked_by, conditions.behind) = stage.with_conditions(asked)?;
    }
    Ok(conditions)
}

/// Rewrites a predicate on a stage's output into an equivalent one on its input, if possible.
fn ask_before(
    rows: Rows,
    writes: &FieldSet,
    renames: &[RenamedField],
    condition: &Filter,
) -> Result<Option<Filter>> {
    let passes = matches!(rows, Rows::OneToOne | Rows::OfEach);
    if passes && !writes.meets(&condition.reads()) {
        return Ok(Some(condition.clone()));
    }
    // A grouping stage outputs one representative of equal values, so only pure comparisons can
    // move before it.
    if renames.is_empty() || !(passes || condition.only_compares()) {
        return Ok(None);
    }
    condition.renamed(&|path| {
        let renamed = renames.iter().find_map(|field| field.before(path));
        let name = path.split('.').next().unwrap_or(path);
        renamed.or_else(|| (passes && !writes.has(name)).then(|| path.to_owned()))
    })
}
