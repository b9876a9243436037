//! The `$unionWith` stage, which appends the results of another pipeline to its input.

use super::flow::{Output, Stage, StageStep, Stopped};
use super::foreign::{ForeignCollections, ForeignCursor, ForeignQuery, ForeignSource};
use super::parsed::Pipeline;
use super::stage::{AbsorbedPredicates, RowMapping, StageDefinition, StageKind, StageSpec};
use super::sub_pipeline::{self, SubPipeline};
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::Variables;
use crate::filter::Filter;
use quire_bson::{DocBuf, DocBuilder, FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

#[derive(Debug)]
struct Spec {
    /// The foreign collection, or `None` if the sub-pipeline has its own source.
    from: Option<String>,
    inner: SubPipeline,
}

#[derive(Debug)]
struct UnionWith {
    spec: Arc<Spec>,
    /// A following `$match`, pushed down into the sub-pipeline.
    filter: Option<Arc<Filter>>,
}

impl UnionWith {
    fn filters(&self) -> Pipeline {
        let stages = self.filter.iter().map(|filter| StageSpec::filter(filter.clone()));
        Pipeline { stages: stages.collect(), ..Pipeline::default() }
    }
}

impl StageDefinition for UnionWith {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        Box::new(Running {
            spec: self.spec.clone(),
            filters: self.filters(),
            variables: variables.clone(),
            progress: UnionProgress::NotStarted,
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::Union
    }

    fn writes(&self) -> FieldSet {
        FieldSet::NONE
    }

    fn reads(&self) -> FieldSet {
        FieldSet::NONE
    }

    fn absorb_predicates(&self, conditions: Vec<Filter>) -> Result<AbsorbedPredicates> {
        let known = self.filter.iter().map(|filter| Filter::clone(filter));
        let filter = Arc::new(Filter::all_of(known.chain(conditions).collect())?);
        let filtered = UnionWith { spec: self.spec.clone(), filter: Some(filter) };
        Ok((Some(Arc::new(filtered)), Vec::new()))
    }

    fn explain(&self, written: RawValue<'_>) -> Option<DocBuf> {
        let filter = StageSpec::filter(self.filter.clone()?);
        let options = written.as_document().unwrap_or(RawDoc::EMPTY);
        let stages = options.get("pipeline").and_then(RawValue::as_array);
        let mut out = DocBuilder::new();
        if let Some(from) = &self.spec.from {
            out.append_str("coll", from);
        }
        out.append_array("pipeline", |out| {
            stages.into_iter().flatten().for_each(|stage| _ = out.push(stage.value()));
            out.push_doc(filter.to_bson().as_raw());
        });
        Some(out.finish())
    }
}

struct Running {
    spec: Arc<Spec>,
    filters: Pipeline,
    variables: Variables,
    progress: UnionProgress,
}

enum UnionProgress {
    NotStarted,
    Reading(ForeignCursor),
    Done,
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        Ok(StageStep::Row(row))
    }

    fn finish(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        if matches!(self.progress, UnionProgress::NotStarted) {
            self.progress = UnionProgress::Reading(
                foreign.open(self.spec.query(&self.filters, &self.variables))?,
            );
        }
        let UnionProgress::Reading(cursor) = &self.progress else { return Ok(Flow::More) };
        match foreign.read(cursor, output)? {
            Stopped::Full => Ok(Flow::Full),
            Stopped::Yield => Ok(Flow::Pause),
            Stopped::End => {
                self.progress = UnionProgress::Done;
                Ok(Flow::More)
            }
        }
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}

impl Spec {
    fn query(&self, filters: &Pipeline, variables: &Variables) -> ForeignQuery<'_> {
        let SubPipeline { source, stages, constants } = &self.inner;
        let pipeline = source.clone().then(stages.clone()).then(filters.clone());
        let pipeline = pipeline.with_variables(variables.clone());
        let source =
            self.from.as_deref().map_or(ForeignSource::Pipeline, ForeignSource::Collection);
        ForeignQuery { source, pipeline, constants }
    }
}

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let (from, stages) = match spec {
        RawValue::String(from) => (Some(from), None),
        RawValue::Document(fields) => {
            let mut options = FieldReader::without_duplicate_check(name, fields);
            let read = (options.optional_str("coll")?, options.optional_array("pipeline")?);
            options.finish()?;
            read
        }
        _ => {
            return Err(CommandError::failed_to_parse(format!(
                "the $unionWith stage specification must be an object or string, but found {}",
                spec.type_name()
            )));
        }
    };
    let inner = sub_pipeline::parse(name, 31441, stages.unwrap_or(RawDoc::EMPTY), &[], constants)?;
    if from.is_some() {
        sub_pipeline::check_on_collection(&inner.source)?;
    } else if inner.source.source().is_none() {
        return Err(CommandError::failed_to_parse(
            "$unionWith stage without explicit collection must have a pipeline with $documents as \
             first stage",
        ));
    }
    let union = Spec { from: from.map(str::to_owned), inner };
    let union = UnionWith { spec: Arc::new(union), filter: None };
    Ok(vec![StageSpec::new(name, spec, StageKind::other(union))])
}
