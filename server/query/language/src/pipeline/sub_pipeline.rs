//! Sub-pipelines: `$lookup` and `$unionWith` run them over another collection, `$facet` over its
//! own input.

use super::parse::STAGES_MAX;
use super::parsed::Pipeline;
use crate::Constants;
use crate::limits::interruption::yield_point;
use memchr::memmem;
use quire_bson::{RawDoc, RawElement, RawValue};
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;

/// Maximum nesting depth of sub-pipelines.
const NESTING_MAX: usize = 20;

#[derive(Debug)]
pub(super) struct SubPipeline {
    /// The sub-pipeline's first stage, if that stage generates its own documents (such as
    /// `$documents`).
    pub(super) source: Pipeline,
    pub(super) stages: Pipeline,
    pub(super) constants: Arc<Constants>,
}

/// Document-generating stages that run against a database rather than a collection.
const DATABASE_SOURCES: &[&str] = &["$currentOp", "$documents", "$listLocalSessions"];

/// Rejects a database-level source stage, such as `$currentOp`, in a pipeline on a collection.
pub(super) fn check_on_collection(pipeline: &Pipeline) -> Result<()> {
    match pipeline.source().filter(|source| DATABASE_SOURCES.contains(&source.name())) {
        Some(source) => Err(not_on_collection(source.name())),
        None => Ok(()),
    }
}

pub(super) fn not_on_collection(source: &str) -> CommandError {
    CommandError::invalid_namespace(format!(
        "{source} must be run against the database with {{aggregate: 1}}, not a collection"
    ))
}

/// Parses a sub-pipeline with `variables` in scope. `sink` is the error code for a forbidden
/// `$out`, `$merge` or `$changeStream`.
pub(super) fn parse(
    name: &str,
    sink: i32,
    stages: RawDoc<'_>,
    variables: &[String],
    constants: &Arc<Constants>,
) -> Result<SubPipeline> {
    if constants.nesting >= NESTING_MAX {
        return Err(CommandError::new(
            Code::MaxSubPipelineDepthExceeded,
            format!("Maximum number of nested sub-pipelines exceeded. Limit is {NESTING_MAX}"),
        ));
    }
    let mut constants = nested_constants(constants, stages.count())?;
    constants.nesting += 1;
    if name == "$lookup" {
        constants.uses_randomness = Some(Arc::default());
    }
    // Metadata produced by the outer pipeline's filter, such as a text score, is not available in
    // the sub-pipeline.
    constants.metadata = constants.metadata.without_filter();
    constants.unbound = constants.unbound.with_slots(variables);
    let constants = Arc::new(constants);
    let Pipeline { source, stages, sink: written, .. } = Pipeline::parse(stages, &constants)?;
    let rejected = written.as_ref().or(source.as_ref().filter(|it| {
        it.name() == "$changeStream" || (name, it.name()) == ("$lookup", "$vectorSearch")
    }));
    if let Some(rejected) = rejected {
        let message = format!("{} is not allowed within a {name}'s sub-pipeline", rejected.name());
        return Err(CommandError::location(sink, message));
    }
    let source = Pipeline { source, ..Pipeline::default() };
    let stages = Pipeline { stages, ..Pipeline::default() };
    Ok(SubPipeline { source, stages, constants })
}

/// Returns the context for parsing a sub-pipeline. Fails if the nested pipelines together exceed
/// the stage limit.
pub fn nested_constants(constants: &Constants, stages: usize) -> Result<Constants> {
    let inner_stages = constants.inner_stages.saturating_add(stages);
    if inner_stages > STAGES_MAX {
        return Err(CommandError::location(
            7_749_501,
            format!("Nested pipelines must have no more than {STAGES_MAX} stages together"),
        ));
    }
    Ok(Constants { inner_stages, ..constants.clone() })
}

/// Returns whether `stages` may reference a variable. The search is textual, so false positives are
/// possible.
pub(super) fn mentions(stages: RawDoc<'_>, variable: &str) -> bool {
    yield_point();

    // Every field path refers to `$$CURRENT`.
    variable == "CURRENT"
        || memmem::find(stages.as_bytes(), format!("$${variable}").as_bytes()).is_some()
}

/// Returns the names of the foreign collections that the stages read in the same database.
pub fn foreign_collections(stages: RawDoc<'_>) -> Vec<&str> {
    let mut names = Vec::new();
    add_names(stages, &mut names);
    names
}

fn add_names<'a>(stages: RawDoc<'a>, names: &mut Vec<&'a str>) {
    let stages = stages.iter().filter_map(|stage| stage.value().as_document()?.nth(0));
    for stage in stages {
        let options = stage.value().as_document().unwrap_or(RawDoc::EMPTY);
        let name = match stage.key() {
            "$lookup" | "$graphLookup" => options.get("from"),
            "$unionWith" => options.get("coll").or(Some(stage.value())),
            _ => None,
        };
        names.extend(name.and_then(RawValue::as_str));
        sub_pipelines(stage).for_each(|inner| add_names(inner, names));
    }
}

/// Returns the sub-pipelines of an unvalidated stage.
pub fn sub_pipelines(stage: RawElement<'_>) -> impl Iterator<Item = RawDoc<'_>> {
    let options = stage.value().as_document().unwrap_or(RawDoc::EMPTY);
    let is_inner = move |name: &str| name == "pipeline" || stage.key() == "$facet";
    let inner = options.iter().filter(move |option| is_inner(option.key()));
    inner.filter_map(|inner| inner.value().as_array())
}
