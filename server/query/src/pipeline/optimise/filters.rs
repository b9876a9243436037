//! Filters on their way to the front.
//!
//! Each condition goes as far as it may. Where a stage changes what some of them ask for, a filter is taken
//! apart: these stay behind it, and the others go on.

use crate::document::field_set::FieldSet;
use crate::filter::Filter;
use crate::limits::interruption::checkpoint;
use crate::pipeline::stage::{Definition, RenamedField, Rows, StageKind, StageSpec};
use quire_errors::Result;
use std::sync::Arc;

/// Splitting a filter at a stage copies it. After copying this many bytes, the optimiser stops splitting.
pub(super) const COPY_BUDGET: usize = 32 << 20;

/// The renamed fields of a stage that are considered; each is compared with each condition.
const RENAMES_MAX: usize = 256;

/// Puts a filter as far in front of the stages before it as it may stand.
pub(super) fn place(
    placed: &mut Vec<StageSpec>,
    stage: StageSpec,
    mut filter: Arc<Filter>,
    copy_budget: &mut usize,
) -> Result<()> {
    let filter_bytes = stage.to_bson().as_bytes().len();
    let (mut written, mut reads) = (Some(stage), filter.reads());
    // Among other filters it stays behind those that came first.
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

/// Whether documents with these fields pass a stage one by one, and the fields unchanged.
fn leaves_alone(stage: &dyn Definition, fields: &FieldSet) -> bool {
    matches!(stage.rows(), Rows::OneToOne | Rows::OfEach) && !stage.writes().meets(fields)
}

/// The conditions of a filter that came to a stage from behind.
#[derive(Default)]
struct Conditions {
    /// What may be asked before the stage instead.
    before: Vec<Filter>,
    /// What still has to be asked behind it.
    behind: Vec<Filter>,
    /// The stage, when it asks for some of them by itself.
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

/// The question to the documents that come to a stage which is as good as this one to those that it gives.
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
    // Of documents whose values are equal a stage that gathers them shows only one.
    if renames.is_empty() || !(passes || condition.only_compares()) {
        return Ok(None);
    }
    condition.renamed(&|path| {
        let renamed = renames.iter().find_map(|field| field.before(path));
        let name = path.split('.').next().unwrap_or(path);
        renamed.or_else(|| (passes && !writes.has(name)).then(|| path.to_owned()))
    })
}
