//! The `$facet` stage, which runs several sub-pipelines over the same input and outputs one
//! document with their results.
//!
//! Each input document is pushed through every sub-pipeline before the next arrives. A stage that
//! reads another collection pauses the whole `$facet` until that read is done:
//!
//! ```text
//!              ┌─► $match ─► $count ────────────► [{n: 3}] ─┐
//! document ────┼─► $sort ─► $limit ─────────────► […] ──────┼─► {a: [{n: 3}], b: […], c: […]}
//!              └─► $lookup (Pause) ─► $project ─► […] ──────┘
//! ```

use super::flow::{ALL_ROWS, NoMoreRows, Output, Stage, StageStep, Stopped};
use super::foreign::ForeignCollections;
use super::memory::{MemoryLimitHit, STAGE_BYTES_MAX, StageMemory};
use super::optimise::needed;
use super::parsed::Pipeline;
use super::run::StageChain;
use super::stage::{RowMapping, StageDefinition, StageKind, StageSpec};
use super::sub_pipeline::{nested_constants, not_on_collection, sub_pipelines};
use super::table::{self, StagePosition};
use crate::Constants;
use crate::context::workspace::Workspace;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, PipelineRow};
use crate::document::{field_path, render};
use crate::expression::Variables;
use crate::limits::interruption::checkpoint;
use crate::pipeline::stage::reject;
use quire_bson::{ArrayBuilder, DocBuilder, RawDoc, RawElement, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

const ARRAY: u8 = 0x04;

#[derive(Debug)]
struct Facet {
    pipelines: Vec<(String, Pipeline)>,
    workspace: Workspace,
}

impl StageDefinition for Facet {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        let branches = self.pipelines.iter().map(|(name, pipeline)| Branch {
            name: name.clone(),
            chain: pipeline.start_with(variables),
            results: ArrayBuilder::detached(),
        });
        Box::new(Running {
            branches: branches.collect(),
            finished: 0,
            memory: StageMemory::new(&self.workspace),
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::Blocking
    }

    fn reads(&self) -> FieldSet {
        let mut reads = FieldSet::NONE;
        self.pipelines.iter().for_each(|(_, pipeline)| reads.extend(&needed(pipeline.stages())));
        reads
    }
}

struct Running {
    /// The `$facet` sub-pipelines. Empty once the result document has been emitted.
    branches: Vec<Branch>,
    /// The number of leading sub-pipelines that have finished.
    finished: usize,
    memory: StageMemory,
}

struct Branch {
    name: String,
    chain: StageChain,
    results: ArrayBuilder,
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let mut flow = Flow::End;
        for branch in self.branches.iter_mut().filter(|branch| !branch.chain.is_input_ended()) {
            let taken = branch.run(&mut self.memory, |chain, keep| chain.push(row, keep))?;
            flow = match (flow, taken) {
                (Flow::Pause, _) | (_, Flow::Pause) => Flow::Pause,
                // This sub-pipeline needs no more input, but the others may.
                (flow, Flow::End) => flow,
                _ => Flow::More,
            };
        }
        Ok(StageStep::NoRow(flow))
    }

    fn resume_output(
        &mut self,
        _: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        for branch in &mut self.branches {
            let flow = branch.run(&mut self.memory, |chain, keep| chain.resume(keep, foreign))?;
            if flow == Flow::Pause {
                return Ok(flow);
            }
        }
        Ok(Flow::More)
    }

    fn finish(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        if self.branches.is_empty() {
            return Ok(Flow::More);
        }
        while let Some(branch) = self.branches.get_mut(self.finished) {
            let stopped = branch
                .run(&mut self.memory, |chain, keep| chain.run(&mut NoMoreRows, keep, foreign))?;
            if stopped != Stopped::End {
                return Ok(Flow::Pause);
            }
            self.finished += 1;
        }
        let mut whole = DocBuilder::new();
        for branch in self.branches.drain(..) {
            whole.append_raw(branch.name.as_bytes(), ARRAY, branch.results.finish().as_bytes());
        }
        let flow = output.push(whole.finish().as_raw().into());
        self.memory.set_used(0);
        flow
    }

    fn on_idle(&mut self) -> usize {
        let stages = self.branches.iter_mut().map(|branch| branch.chain.on_idle());
        stages.fold(self.memory.used(), usize::saturating_add)
    }

    fn input_needed(&self, _: u64) -> u64 {
        ALL_ROWS
    }
}

impl Branch {
    fn run<T>(
        &mut self,
        memory: &mut StageMemory,
        run: impl FnOnce(&mut StageChain, &mut dyn Output) -> Result<T>,
    ) -> Result<T> {
        let results = &mut self.results;
        let mut keep = |row: PipelineRow<'_>| {
            let before = results.len();
            results.push_doc(row.doc);
            let taken = memory.take(results.len().saturating_sub(before));
            taken.map(|()| Flow::More).map_err(|full| memory_error(memory, full))
        };
        run(&mut self.chain, &mut keep)
    }
}

fn memory_error(memory: &StageMemory, full: MemoryLimitHit) -> CommandError {
    match full {
        MemoryLimitHit::Server => memory.server_limit_error(),
        MemoryLimitHit::Stage => CommandError::location(
            4_031_700,
            format!(
                "document constructed by $facet is {} bytes, which exceeds the limit of \
                 {STAGE_BYTES_MAX} bytes",
                memory.used()
            ),
        ),
    }
}

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let pipelines = match spec {
        RawValue::Document(pipelines) if !pipelines.is_empty() => pipelines,
        _ => {
            return reject(
                40169,
                format!(
                    "the $facet specification must be a non-empty object, but found: {}",
                    render::element(name, spec)
                ),
            );
        }
    };
    // Check the structure of all sub-pipelines first, so those errors take precedence over errors
    // in their stages.
    let written = pipelines.iter().map(|pipeline| Ok((pipeline.key(), stages_of(pipeline)?)));
    let written: Vec<(&str, RawDoc<'_>)> = written.collect::<Result<_>>()?;
    // An empty sub-pipeline counts as one stage towards the limit on the number of stages.
    let stages = written.iter().map(|(_, stages)| stages.count().max(1)).sum();
    let inner = Arc::new(nested_constants(constants, stages)?);
    let parsed = written.into_iter().map(|(name, stages)| {
        checkpoint()?;
        check_stages(stages, None)?;
        Ok((name.to_owned(), Pipeline::parse(stages, &inner)?.optimised()?))
    });
    let pipelines = parsed.collect::<Result<_>>()?;
    constants.metadata.add_all(&inner.metadata);
    let facet = Facet { pipelines, workspace: constants.workspace.clone() };
    Ok(vec![StageSpec::new(name, spec, StageKind::other(facet))])
}

fn stages_of(pipeline: RawElement<'_>) -> Result<RawDoc<'_>> {
    let name = pipeline.key();
    field_path::check_name(name).map_err(|error| {
        error.context(
            "$facet pipeline names must follow the naming rules of field path expressions.",
        )
    })?;
    let RawValue::Array(stages) = pipeline.value() else {
        let results = pipeline.value().type_name();
        return reject(
            40170,
            format!("arguments to $facet must be arrays, {name} is type {results}"),
        );
    };
    let is_object = |stage: &RawElement<'_>| matches!(stage.value(), RawValue::Document(_));
    match stages.iter().find(|stage| !is_object(stage)) {
        None => Ok(stages),
        Some(other) => reject(
            40171,
            format!(
                "elements of arrays in $facet spec must be non-empty objects, {name} argument \
                 contained an element of type {}: {}",
                other.value().type_name(),
                render::element(other.key(), other.value())
            ),
        ),
    }
}

/// Rejects nested `$facet`s and stages that must be first or last. For a sub-pipeline, `outer` is
/// the stage that contains it.
fn check_stages(stages: RawDoc<'_>, outer: Option<&str>) -> Result<()> {
    for stage in stages.iter().filter_map(|stage| stage.value().as_document()?.nth(0)) {
        let name = stage.key();
        if matches!(name, "$currentOp" | "$listLocalSessions") {
            return Err(not_on_collection(name));
        }
        let has_fixed_position = |entry: &table::StageEntry| entry.position != StagePosition::Any;
        if name == "$facet" || table::find(name).is_some_and(has_fixed_position) {
            let location = outer.map(|outer| format!(" inside of {outer}")).unwrap_or_default();
            return reject(
                40600,
                format!("{name}{location} is not allowed to be used within a $facet stage"),
            );
        }
        for inner in sub_pipelines(stage) {
            check_stages(inner, Some(name))?;
        }
    }
    Ok(())
}
