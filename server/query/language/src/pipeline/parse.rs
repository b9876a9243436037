//! Parsing of a pipeline array into stages.
//!
//! Enforces the pipeline-level rules: the maximum length, stages that must come first or last, and
//! interactions between adjacent stages.

use super::change_stream;
use super::endpoint::Endpoint;
use super::optimise::bound_sorts;
use super::parsed::Pipeline;
use super::sort_key::attach_sort_keys;
use super::stage::{StageKind, StageSpec};
use super::table::{self, StagePosition};
use crate::limits::interruption::checkpoint;
use crate::{Constants, MetadataKind};
use quire_bson::{FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(super) const STAGES_MAX: usize = 1000;

/// The stages of a view's definition, which run before the client's.
#[derive(Clone, Copy)]
pub(super) struct ViewPrefix<'a> {
    pub(super) stages: RawDoc<'a>,
    /// For a view defined on other views, the position in `stages` at which each view's pipeline
    /// starts.
    pub(super) starts: &'a [usize],
    pub(super) constants: &'a Arc<Constants>,
    pub(super) hides_source: bool,
}

pub(super) fn pipeline(stages: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Pipeline> {
    pipeline_on_view(None, stages, constants)
}

pub(super) fn pipeline_on_view(
    view: Option<ViewPrefix<'_>>,
    stages: RawDoc<'_>,
    constants: &Arc<Constants>,
) -> Result<Pipeline> {
    let mut pipeline = Pipeline::default();
    let view_stages = view.map_or(RawDoc::EMPTY, |view| view.stages);
    let view_count = view_stages.count();
    let count = view_count.saturating_add(stages.count());
    let mut view_end = 0;
    let mut layers: Vec<(usize, Constants)> = Vec::new();
    if count > STAGES_MAX {
        return Err(CommandError::location(
            7_749_501,
            format!("Pipeline length must be no longer than {STAGES_MAX} stages"),
        ));
    }
    let searching_view =
        view.filter(|view| view.hides_source && super::search::attaches_metadata(view.stages));
    // An error about a misplaced stage is reported only if every stage parses.
    let mut misplaced: Option<CommandError> = None;
    for (at, element) in view_stages.iter().chain(stages.iter()).enumerate() {
        if let Some(view) = view.filter(|view| view.hides_source)
            && (1..view_count).contains(&at)
            && view.starts.contains(&at)
        {
            layers.push((view_end, Constants::clone(view.constants)));
            view.constants.metadata.remove(MetadataKind::IndexKey);
            view.constants.metadata.remove(MetadataKind::SortKey);
        }
        checkpoint()?;
        let (name, spec) = single_field(element.value())?;
        let entry = table::find(name).ok_or_else(|| unrecognized(name))?;
        let follows_no_op = at == 1 && name == "$geoNear" && is_no_op(&pipeline);
        if follows_no_op {
            pipeline.stages.clear();
        }
        let position_error = match entry.position {
            StagePosition::First if at > 0 && !follows_no_op => Some(not_first(entry.name)),
            StagePosition::Last if at + 1 < count => Some(not_last(entry.name)),
            StagePosition::First | StagePosition::Last | StagePosition::Any => None,
        };
        misplaced = misplaced.or(position_error);
        match entry.parse {
            table::StageParser::Stages(parse) => {
                // A view's `$sample` uses the command's context, to learn which `$meta` values the
                // command needs.
                let own = view.filter(|_| at < view_count && entry.name != "$sample");
                let parsed = parse(entry.name, spec, own.map_or(constants, |view| view.constants))?;
                if let Some(view) = own {
                    constants.metadata.add_all(&view.constants.metadata);
                }
                if at > 0 && parsed.iter().any(StageSpec::searches_text) {
                    misplaced = misplaced.or_else(|| Some(late_text()));
                }
                pipeline.stages.extend(parsed);
                if at < view_count {
                    view_end = pipeline.stages.len();
                }
            }
            table::StageParser::Source => pipeline.source = Some(Endpoint::new(entry.name, spec)),
            table::StageParser::Sink => pipeline.sink = Some(Endpoint::new(entry.name, spec)),
            table::StageParser::EventSplitter => {
                change_stream::validate_split_large_event(&pipeline, spec, at + 1 == count)?;
                pipeline.splits_events = true;
            }
        }
        let own = view.filter(|_| at < view_count).map_or(constants, |view| view.constants);
        super::search::note_stage(&mut pipeline, entry.name, spec, own);
        if super::search::is_search(name, spec) {
            constants.metadata.add_all(&own.metadata);
        }
        if let Some(view) =
            searching_view.filter(|view| at + 1 == view_count || view.starts.contains(&(at + 1)))
        {
            super::search::hide_metadata(&mut pipeline, view.constants);
            view_end = pipeline.stages.len();
        }
    }
    if let Some(error) = misplaced {
        return Err(error);
    }
    bound_sorts(&mut pipeline.stages);
    let Some(view) = view.filter(|view| view.hides_source) else {
        attach_sort_keys(&mut pipeline.stages, constants);
        return Ok(pipeline);
    };
    layers.push((view_end, Constants::clone(view.constants)));
    if !layers.first().is_some_and(|(_, lowest)| lowest.metadata.has(MetadataKind::IndexKey)) {
        constants.metadata.remove(MetadataKind::IndexKey);
    }
    layers.push((pipeline.stages.len(), Constants::clone(constants)));
    pipeline.stages = isolate(std::mem::take(&mut pipeline.stages), &layers)?;
    Ok(pipeline)
}

/// Hides each view's sort keys and filtered-out documents from the stages that follow the view.
/// When views are nested, only the innermost is trusted, because the client may have defined the
/// outer ones.
fn isolate(stages: Vec<StageSpec>, layers: &[(usize, Constants)]) -> Result<Vec<StageSpec>> {
    let mut remaining = stages.into_iter();
    let mut isolated: Vec<StageSpec> = Vec::new();
    let mut start: usize = 0;
    for (at, (end, constants)) in layers.iter().enumerate() {
        let mut stages: Vec<StageSpec> =
            remaining.by_ref().take(end.saturating_sub(start)).collect();
        start = start.max(*end);
        attach_sort_keys(&mut stages, constants);
        let layer = Pipeline { stages, ..Pipeline::default() };
        let layer = if at == 0 { layer } else { layer.with_security_barrier()? };
        isolated.extend(layer.stages);
    }
    Ok(isolated)
}

/// Returns whether a pipeline is just `{$match: {}}` or `{$skip: 0}`. MongoDB ignores such stages
/// before `$geoNear`.
fn is_no_op(pipeline: &Pipeline) -> bool {
    let [only] = pipeline.stages.as_slice() else { return false };
    match only.kind {
        StageKind::Match(_) => only.operand().as_document().is_some_and(RawDoc::is_empty),
        StageKind::Skip(count) => count == 0,
        _ => false,
    }
}

/// Returns the error for a `$text` after the first stage, where no text index can be used.
fn late_text() -> CommandError {
    CommandError::location(17313, "$match with $text is only allowed as the first pipeline stage")
}

/// Rejects stage names that the emulated MongoDB version does not have, without parsing the
/// operands.
pub fn check_stage_names(stages: RawDoc<'_>) -> Result<()> {
    for element in stages {
        let (name, _) = single_field(element.value())?;
        table::find(name).ok_or_else(|| unrecognized(name))?;
    }
    Ok(())
}

pub(super) fn unrecognized(name: &str) -> CommandError {
    CommandError::location(40324, format!("Unrecognized pipeline stage name: '{name}'"))
}

const UPDATE_STAGES: [&str; 6] =
    ["$addFields", "$set", "$project", "$unset", "$replaceRoot", "$replaceWith"];

pub(super) fn update(stages: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Pipeline> {
    for element in stages {
        let (name, _) = single_field(element.value())?;
        if table::find(name).is_some() && !UPDATE_STAGES.contains(&name) {
            return Err(CommandError::invalid_options(format!(
                "{name} is not allowed to be used within an update"
            )));
        }
    }
    // MongoDB does not optimise update pipelines, so an invalid constant expression fails only when
    // it is evaluated.
    let constants = Constants { defers_constant_errors: true, ..Constants::clone(constants) };
    pipeline(stages, &Arc::new(constants))
}

pub(super) fn single_field(stage: RawValue<'_>) -> Result<(&str, RawValue<'_>)> {
    let RawValue::Document(stage) = stage else {
        return Err(CommandError::type_mismatch(
            "Each element of the 'pipeline' array must be an object",
        ));
    };
    let mut fields = stage.iter();
    match (fields.next(), fields.next()) {
        (Some(field), None) => Ok((field.key(), field.value())),
        _ => Err(CommandError::location(
            40323,
            "A pipeline stage specification object must contain exactly one field.",
        )),
    }
}

fn not_first(name: &str) -> CommandError {
    let code = if name == "$geoNear" { 40603 } else { 40602 };
    CommandError::location(code, format!("{name} is only valid as the first stage in a pipeline"))
}

fn not_last(name: &str) -> CommandError {
    CommandError::location(40601, format!("{name} can only be the final stage in the pipeline"))
}

/// Returns a reader for the options of a stage whose specification must be an object.
pub(super) fn stage_options<'a>(
    stage: &'static str,
    spec: RawValue<'a>,
) -> Result<FieldReader<'a>> {
    match spec {
        RawValue::Document(options) => Ok(FieldReader::without_duplicate_check(stage, options)),
        other => Err(CommandError::failed_to_parse(format!(
            "the {stage} stage specification must be an object, but found {}",
            other.type_name()
        ))),
    }
}
