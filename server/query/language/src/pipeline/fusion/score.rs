//! The `$score` stage, which computes a score for each document and stores it as metadata.

use super::parse::{normalization, parse_score_weight};
use super::scoring::{Normalization, number};
use crate::Constants;
use crate::context::metadata::MetadataKind;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::{Env, Expression, Variables};
use crate::pipeline::flow::{ALL_ROWS, Output, Stage, StageStep};
use crate::pipeline::foreign::ForeignCollections;
use crate::pipeline::parse::stage_options;
use crate::pipeline::sorter::Sorter;
use crate::pipeline::stage::{RowMapping, StageDefinition, StageKind, StageSpec};
use quire_bson::{Bson, Number, RawValue, ScratchBuffer, fields};
use quire_errors::Result;
use std::sync::Arc;

#[derive(Debug)]
struct ScoreSpec {
    score: Expression,
    written: Bson,
    normalization: Normalization,
    weight: f64,
    score_details: bool,
    constants: Arc<Constants>,
}

#[derive(Debug)]
struct Score(Arc<ScoreSpec>);

impl StageDefinition for Score {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        // All sort keys are empty, so the sorter only buffers the documents in input order.
        let all = || Sorter::new("$score", None, &self.0.constants.workspace);
        let waits = self.0.normalization == Normalization::MinMaxScaler;
        Box::new(Running {
            spec: self.0.clone(),
            variables: variables.clone(),
            bounds: (f64::INFINITY, f64::NEG_INFINITY),
            buffered: waits.then(all),
            metadata: ScratchBuffer::default(),
        })
    }

    fn rows(&self) -> RowMapping {
        match self.0.normalization {
            Normalization::MinMaxScaler => RowMapping::Blocking,
            Normalization::None | Normalization::Sigmoid => RowMapping::OneToOne,
        }
    }

    /// Report all fields as written, so that the optimiser cannot move a stage that reads the score
    /// before `$score`.
    fn writes(&self) -> FieldSet {
        FieldSet::ALL
    }
}

struct Running {
    spec: Arc<ScoreSpec>,
    variables: Variables,
    bounds: (f64, f64),
    /// Buffers all documents for `minMaxScaler`, which needs the global score bounds.
    buffered: Option<Sorter>,
    metadata: ScratchBuffer,
}

/// The metadata field that holds a document's raw score while the document is buffered for
/// normalisation.
const RAW: &str = "score";

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let score = self.spec.score.evaluate(Env::new(row, &self.variables))?;
        let score = number(score.as_ref(), "score")?;
        let Some(buffered) = &mut self.buffered else {
            return Ok(StageStep::Row(self.spec.with_score(
                row,
                score,
                self.bounds,
                &mut self.metadata,
            )));
        };
        let (least, most) = self.bounds;
        self.bounds = (least.min(score), most.max(score));
        let row = row.with_metadata(&[RAW], &mut self.metadata, |metadata| {
            _ = metadata.append_f64(RAW, score)
        });
        buffered.add(&[], row).map(|()| StageStep::NoRow(Flow::More))
    }

    fn finish(&mut self, output: &mut dyn Output, _: &mut dyn ForeignCollections) -> Result<Flow> {
        let Some(buffered) = &mut self.buffered else { return Ok(Flow::More) };
        buffered.finish(&mut |row: PipelineRow<'_>| {
            let score = row.meta.get(RAW).and_then(Number::from_raw).map_or(0.0, Number::to_f64);
            output.push(self.spec.with_score(row, score, self.bounds, &mut self.metadata))
        })
    }

    fn on_idle(&mut self) -> usize {
        self.buffered.as_mut().map_or(0, Sorter::on_idle)
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        if self.buffered.is_some() { ALL_ROWS } else { wanted }
    }
}

impl ScoreSpec {
    fn with_score<'s>(
        &self,
        row: PipelineRow<'s>,
        raw: f64,
        bounds: (f64, f64),
        metadata: &'s mut ScratchBuffer,
    ) -> PipelineRow<'s> {
        let score = self.normalization.apply(raw, self.weight, bounds);
        row.with_metadata(&["score", "scoreDetails"], metadata, |metadata| {
            metadata.append_f64("score", score);
            if !self.score_details {
                return;
            }
            metadata.append_with("scoreDetails", |details| {
                details.append_f64("value", score);
                details.append_str("description", DESCRIPTION);
                details.append_f64("rawScore", raw);
                details.append_str("normalization", self.normalization.name());
                details.append_f64("weight", self.weight);
                details.append_bson("expression", &self.written);
                details.append_array("details", |_| {});
            });
        })
    }
}

const DESCRIPTION: &str = "the score calculated from multiplying a weight in the range [0,1] with either a normalized or \
     nonnormalized value:";

pub(in crate::pipeline) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let mut options = stage_options(name, spec)?;
    let score = options.optional_value("score");
    let normalization = normalization(&mut options)?.unwrap_or_default();
    let weight = parse_score_weight(options.optional_value("weight"))?;
    let score_details = options.optional_bool("scoreDetails")?.unwrap_or(false);
    options.finish()?;
    let score = score.ok_or_else(|| fields::missing(&format!("{name}.score")))?;
    let definition = ScoreSpec {
        score: Expression::parse_in_pipeline(score, constants)?,
        written: score.to_bson(),
        normalization,
        weight,
        score_details,
        constants: constants.clone(),
    };
    constants.metadata.add(MetadataKind::Score);
    Ok(vec![StageSpec::new(name, spec, StageKind::other(Score(Arc::new(definition))))])
}
