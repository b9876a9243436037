//! Score normalisation and combination for `$rankFusion` and `$scoreFusion`, including
//! `scoreDetails`.

use super::RankedPipeline;
use crate::document::row::{OwnedPipelineRow, PipelineRow};
use crate::expression::{Env, Expression, Variables};
use quire_bson::{Bson, DocBuilder, Number, RawDoc};
use quire_errors::{CommandError, Result};
use std::cmp::Ordering;

/// The constant `k` of reciprocal rank fusion, which keeps the top ranks from dominating.
const RANK_OFFSET: f64 = 60.0;

#[derive(Debug)]
pub(super) enum Scoring {
    Ranks,
    Scores(Normalization, Combination),
}

/// The method that makes scores from different pipelines comparable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Normalization {
    #[default]
    None,
    Sigmoid,
    MinMaxScaler,
}

/// The method that combines a document's scores from all input pipelines.
#[derive(Debug)]
pub(super) enum Combination {
    Average,
    /// An expression with one variable per input pipeline, and its original BSON.
    By(Box<Expression>, Bson),
}

pub(super) struct Scored {
    pub(super) id: Vec<u8>,
    pub(super) row: OwnedPipelineRow,
    pub(super) score: f64,
    /// The rank or raw score from each input pipeline.
    marks: Vec<Option<f64>>,
    shares: Vec<f64>,
}

impl Scored {
    /// Orders by descending score, then by `_id`.
    pub(super) fn compare(&self, other: &Scored) -> Ordering {
        // Use BSON number ordering, because a score may be NaN.
        let [own, others] = [self.score, other.score].map(Number::Double);
        others.compare(own).then_with(|| self.id.cmp(&other.id))
    }
}

impl Normalization {
    pub(super) fn parse(name: &str) -> Option<Normalization> {
        match name {
            "none" => Some(Normalization::None),
            "sigmoid" => Some(Normalization::Sigmoid),
            "minMaxScaler" => Some(Normalization::MinMaxScaler),
            _ => None,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Normalization::None => "none",
            Normalization::Sigmoid => "sigmoid",
            Normalization::MinMaxScaler => "minMaxScaler",
        }
    }

    /// Normalises and weights `score`, given the minimum and maximum of all scores.
    pub(super) fn apply(self, score: f64, weight: f64, (least, most): (f64, f64)) -> f64 {
        match self {
            Normalization::None => score * weight,
            Normalization::Sigmoid => weight / (1.0 + (-score).exp()),
            Normalization::MinMaxScaler if most > least => {
                weight * (score - least) / (most - least)
            }
            Normalization::MinMaxScaler => 0.0,
        }
    }
}

impl Scoring {
    pub(super) fn is_rank_based(&self) -> bool {
        matches!(self, Scoring::Ranks)
    }

    pub(super) fn score(
        &self,
        pipelines: &[RankedPipeline],
        documents: impl Iterator<Item = (Vec<u8>, OwnedPipelineRow, Vec<Option<f64>>)>,
        variables: &Variables,
    ) -> Result<Vec<Scored>> {
        let documents: Vec<_> = documents.collect();
        let all_marks = || documents.iter().map(|(_, _, marks)| marks.as_slice());
        let bounds: Vec<_> = (0..pipelines.len()).map(|at| bounds(all_marks(), at)).collect();
        let scored = documents.into_iter().map(|(id, row, marks)| {
            let marked = pipelines.iter().zip(&marks).zip(&bounds);
            let shares = marked.map(|((pipeline, mark), bounds)| {
                mark.map_or(0.0, |mark| self.share(mark, pipeline.weight, *bounds))
            });
            let shares: Vec<f64> = shares.collect();
            let score = self.combine(&shares, variables)?;
            Ok(Scored { id, row, score, marks, shares })
        });
        scored.collect()
    }

    /// Returns one input pipeline's weighted contribution to a document's score.
    fn share(&self, mark: f64, weight: f64, bounds: (f64, f64)) -> f64 {
        match self {
            Scoring::Ranks => 1.0 / (RANK_OFFSET + mark) * weight,
            Scoring::Scores(normalization, _) => normalization.apply(mark, weight, bounds),
        }
    }

    fn combine(&self, shares: &[f64], variables: &Variables) -> Result<f64> {
        let sum = shares.iter().fold(0.0, |sum, share| sum + share);
        match self {
            Scoring::Ranks => Ok(sum),
            Scoring::Scores(_, Combination::Average) => Ok(sum / shares.len() as f64),
            Scoring::Scores(_, Combination::By(expression, _)) => {
                let shares: Vec<_> =
                    shares.iter().map(|share| Some(Bson::Double(*share))).collect();
                let env = Env::new(PipelineRow::from(RawDoc::EMPTY), variables);
                let score = expression.evaluate_with(env, &shares)?;
                number(score.as_ref(), "combination.expression")
            }
        }
    }

    pub(super) fn explain(
        &self,
        pipelines: &[RankedPipeline],
        document: &Scored,
        details: &mut DocBuilder,
    ) {
        details.append_f64("value", document.score);
        match self {
            Scoring::Ranks => {
                details.append_str("description", BY_RANKS);
            }
            Scoring::Scores(normalization, combination) => {
                details.append_str("description", BY_SCORES);
                details.append_str("normalization", normalization.name());
                details.append_with("combination", |out| match combination {
                    Combination::Average => _ = out.append_str("method", "average"),
                    Combination::By(_, written) => {
                        out.append_str("method", "custom expression");
                        out.append_bson("expression", written);
                    }
                });
            }
        }
        details.append_array("details", |list| {
            let marked = pipelines.iter().zip(&document.marks).zip(&document.shares);
            for ((pipeline, mark), share) in marked {
                list.push_with(|it| self.explain_one(pipeline, *mark, *share, it));
            }
        });
    }

    fn explain_one(
        &self,
        pipeline: &RankedPipeline,
        mark: Option<f64>,
        share: f64,
        out: &mut DocBuilder,
    ) {
        out.append_str("inputPipelineName", &pipeline.name);
        match (self, mark) {
            (Scoring::Ranks, None) => {
                out.append_str("rank", "NA");
            }
            (Scoring::Ranks, Some(rank)) => {
                out.append_i32("rank", rank as i32);
                out.append_f64("weight", pipeline.weight);
            }
            (Scoring::Scores(..), mark) => {
                out.append_f64("inputPipelineRawScore", mark.unwrap_or(0.0));
                out.append_f64("weight", pipeline.weight).append_f64("value", share);
            }
        }
        out.append_array("details", |_| {});
    }
}

const BY_RANKS: &str = "value output by reciprocal rank fusion algorithm, computed as sum of (weight * (1 / (60 + rank))) \
     across input pipelines from which this document is output, from:";

const BY_SCORES: &str = "the value calculated by combining the scores (either normalized or raw) across input pipelines from \
     which this document is output from:";

/// Returns the minimum and maximum rank or raw score assigned by the input pipeline at index `at`.
fn bounds<'m>(marks: impl Iterator<Item = &'m [Option<f64>]>, at: usize) -> (f64, f64) {
    let marks = marks.filter_map(|marks| marks.get(at).copied().flatten());
    marks.fold((f64::INFINITY, f64::NEG_INFINITY), |(least, most), mark| {
        (least.min(mark), most.max(mark))
    })
}

pub(super) fn number(score: Option<&Bson>, of: &str) -> Result<f64> {
    score.and_then(Number::from_bson).map(Number::to_f64).ok_or_else(|| {
        let found = crate::expression::type_name(score);
        CommandError::type_mismatch(format!("'{of}' must evaluate to a number, not {found}"))
    })
}
