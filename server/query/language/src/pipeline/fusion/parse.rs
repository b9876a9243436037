//! Parsing of `$rankFusion` and `$scoreFusion`.

use super::scoring::{Combination, Normalization, Scoring};
use super::{Fusion, FusionSpec, RankedPipeline};
use crate::Constants;
use crate::context::metadata::MetadataKind;
use crate::document::field_path;
use crate::expression::Expression;
use crate::filter::Filter;
use crate::limits::interruption::checkpoint;
use crate::pipeline::parse::{single_field, stage_options, unrecognized};
use crate::pipeline::stage::{StageKind, StageSpec};
use crate::pipeline::sub_pipeline::nested_constants;
use crate::pipeline::{Pipeline, table};
use memchr::memmem;
use quire_bson::{DocBuilder, FieldReader, Number, RawDoc, RawValue, fields};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

/// Selection stages, which only filter or reorder documents.
const SELECTION: &[&str] =
    &["$geoNear", "$limit", "$match", "$sample", "$search", "$skip", "$sort", "$vectorSearch"];

/// Source stages that return documents ranked by a score.
const RANKED_SOURCES: &[&str] = &["$geoNear", "$search", "$vectorSearch"];

const FUSIONS: &[&str] = &["$rankFusion", "$scoreFusion"];

/// MongoDB's error codes for an invalid input pipeline of `$rankFusion` or `$scoreFusion`.
struct FusionErrorCodes {
    empty: i32,
    nested: i32,
    unordered: (i32, &'static str),
    not_selecting: i32,
}

const RANK_FUSION_ERRORS: FusionErrorCodes = FusionErrorCodes {
    empty: 9_834_300,
    nested: 10_473_002,
    unordered: (9_191_100, "a $sort, or begin with a stage that ranks documents"),
    not_selecting: 9_191_103,
};

const SCORE_FUSION_ERRORS: FusionErrorCodes = FusionErrorCodes {
    empty: 9_402_503,
    nested: 10_473_003,
    unordered: (9_402_500, "a $score, or begin with a stage that scores documents"),
    not_selecting: 9_402_502,
};

struct FusionOptions<'a> {
    input: FieldReader<'a>,
    combination: Option<RawDoc<'a>>,
    score_details: bool,
}

impl<'a> FusionOptions<'a> {
    fn read(name: &'static str, spec: RawValue<'a>) -> Result<FusionOptions<'a>> {
        let mut options = stage_options(name, spec)?;
        let input = options.optional_doc("input")?;
        let combination = options.optional_doc("combination")?;
        let score_details = options.optional_bool("scoreDetails")?.unwrap_or(false);
        options.finish()?;
        let input = input.ok_or_else(|| fields::missing(&format!("{name}.input")))?;
        Ok(FusionOptions {
            input: FieldReader::without_duplicate_check("input", input),
            combination,
            score_details,
        })
    }
}

pub(in crate::pipeline) fn parse_rank_fusion(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let FusionOptions { mut input, combination, score_details } = FusionOptions::read(name, spec)?;
    let pipelines = input.optional_doc("pipelines")?;
    input.finish()?;
    let pipelines = pipelines.ok_or_else(|| fields::missing("input.pipelines"))?;
    let weights = match combination {
        None => RawDoc::EMPTY,
        Some(combination) => {
            let mut combination = FieldReader::without_duplicate_check("combination", combination);
            let weights = combination.optional_doc("weights")?;
            combination.finish()?;
            weights.ok_or_else(|| fields::missing("combination.weights"))?
        }
    };
    let pipelines = read_pipelines(name, pipelines, &RANK_FUSION_ERRORS, constants)?;
    let parsed = FusionSpec {
        name,
        pipelines: apply_weights(pipelines, weights)?,
        scoring: Scoring::Ranks,
        score_details,
        constants: constants.clone(),
    };
    stages(spec, parsed)
}

pub(in crate::pipeline) fn parse_score_fusion(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let FusionOptions { mut input, combination, score_details } = FusionOptions::read(name, spec)?;
    let pipelines = input.optional_doc("pipelines")?;
    let normalization = normalization(&mut input)?;
    input.finish()?;
    let pipelines = pipelines.ok_or_else(|| fields::missing("input.pipelines"))?;
    let normalization = normalization.ok_or_else(|| fields::missing("input.normalization"))?;
    let pipelines = read_pipelines(name, pipelines, &SCORE_FUSION_ERRORS, constants)?;
    let mut combination =
        FieldReader::without_duplicate_check("combination", combination.unwrap_or(RawDoc::EMPTY));
    let weights = combination.optional_doc("weights")?;
    let method = combination.optional_str("method")?;
    let expression = combination.optional_value("expression");
    combination.finish()?;
    let combination = match (method, expression) {
        (None | Some("avg"), None) => Combination::Average,
        (Some("expression"), Some(_)) if weights.is_some() => {
            let text = "combination.weights cannot be used together with combination.expression";
            return Err(CommandError::location(10_017_301, text));
        }
        (Some("expression"), Some(expression)) => {
            let names: Vec<String> = pipelines.iter().map(|it| it.name.clone()).collect();
            let parsed = Expression::parse_with(expression, constants, &names)?;
            Combination::By(Box::new(parsed), expression.to_bson())
        }
        (Some("avg" | "expression") | None, _) => {
            let text = "combination.expression and combination.method: 'expression' must be specified \
                 together";
            return Err(CommandError::location(10_017_300, text));
        }
        (Some(other), _) => return Err(unknown_value("combination.method", other)),
    };
    let parsed = FusionSpec {
        name,
        pipelines: apply_weights(pipelines, weights.unwrap_or(RawDoc::EMPTY))?,
        scoring: Scoring::Scores(normalization, combination),
        score_details,
        constants: constants.clone(),
    };
    stages(spec, parsed)
}

pub(super) fn normalization(options: &mut FieldReader<'_>) -> Result<Option<Normalization>> {
    let Some(name) = options.optional_str("normalization")? else { return Ok(None) };
    match Normalization::parse(name) {
        Some(normalization) => Ok(Some(normalization)),
        None => Err(unknown_value("normalization", name)),
    }
}

fn unknown_value(field: &str, value: &str) -> CommandError {
    let text = format!("Enumeration value '{value}' for field '{field}' is not a valid value.");
    CommandError::bad_value(text)
}

/// Parses the `weight` of `$score`, which must be in `[0, 1]` and defaults to 1.
pub(super) fn parse_score_weight(weight: Option<RawValue<'_>>) -> Result<f64> {
    let Some(weight) = weight else { return Ok(1.0) };
    let Some(number) = Number::from_raw(weight).map(Number::to_f64) else {
        let text = format!("'weight' must be a number, not {}", weight.type_name());
        return Err(CommandError::type_mismatch(text));
    };
    match (0.0..=1.0).contains(&number) {
        true => Ok(number),
        false => {
            Err(CommandError::bad_value(format!("'weight' must be within [0, 1], not {number}")))
        }
    }
}

/// Returns the fusion stage, preceded if possible by a `$match` that ORs the inputs' leading
/// filters, so that the scan can use indexes.
fn stages(spec: RawValue<'_>, parsed: FusionSpec) -> Result<Vec<StageSpec>> {
    parsed.constants.metadata.add(MetadataKind::Score);
    let filter = common_filter(&parsed)?;
    let fusion = StageSpec::new(parsed.name, spec, StageKind::other(Fusion(Arc::new(parsed))));
    Ok(filter.into_iter().chain([fusion]).collect())
}

fn common_filter(parsed: &FusionSpec) -> Result<Option<StageSpec>> {
    let first = parsed.pipelines.iter().map(|pipeline| {
        let first = pipeline.stages.stages().first().filter(|first| first.name() == "$match")?;
        first.operand().as_document().filter(|filter| !is_random(*filter))
    });
    let Some(first) = first.collect::<Option<Vec<_>>>() else { return Ok(None) };
    let mut any = DocBuilder::new();
    any.append_array("$or", |filters| {
        first.iter().for_each(|filter| _ = filters.push_doc(*filter));
    });
    let any = any.finish();
    let filter = Arc::new(Filter::parse(any.as_raw(), &parsed.constants)?);
    let any = RawValue::Document(any.as_raw());
    Ok(Some(StageSpec::new("$match", any, StageKind::Match(filter))))
}

/// Returns whether a filter may be non-deterministic.
fn is_random(filter: RawDoc<'_>) -> bool {
    let has = |name: &str| memmem::find(filter.as_bytes(), name.as_bytes()).is_some();
    has("$rand") || has("$sampleRate") || has("$function")
}

/// Parses the input pipelines and returns them sorted by name.
fn read_pipelines(
    fusion: &'static str,
    pipelines: RawDoc<'_>,
    codes: &FusionErrorCodes,
    constants: &Arc<Constants>,
) -> Result<Vec<RankedPipeline>> {
    let mut written = Vec::new();
    for pipeline in pipelines {
        let Some(stages) = pipeline.value().as_array() else {
            return Err(wrong_type(pipeline.key(), pipeline.value(), "array"));
        };
        let other = stages.iter().find(|stage| stage.value().as_document().is_none());
        if let Some(other) = other {
            return Err(wrong_type(pipeline.key(), other.value(), "object"));
        }
        written.push((pipeline.key(), stages));
    }
    if written.is_empty() {
        return Err(CommandError::bad_value(format!("{fusion} needs at least one input pipeline")));
    }
    written.sort_by_key(|(name, _)| *name);
    let stages = written.iter().map(|(_, stages)| stages.count().max(1)).sum();
    let inner = Arc::new(nested_constants(constants, stages)?);
    inner.metadata.add(MetadataKind::SortKey);
    let parsed = written.into_iter().map(|(name, stages)| {
        checkpoint()?;
        field_path::check_name(name)?;
        check_stages(fusion, stages, codes)?;
        let own = Arc::new(Constants::clone(&inner));
        let stages = Pipeline::parse(stages, &own)?.optimised()?;
        for detail in [MetadataKind::RecordId, MetadataKind::IndexKey] {
            if own.metadata.has(detail) {
                constants.metadata.add(detail);
            }
        }
        Ok(RankedPipeline { name: name.to_owned(), weight: 1.0, stages, constants: own })
    });
    parsed.collect()
}

fn wrong_type(pipeline: &str, found: RawValue<'_>, expected: &str) -> CommandError {
    fields::wrong_type(&format!("pipelines.{pipeline}"), found, expected)
}

/// Rejects an input pipeline that modifies documents or does not rank them.
fn check_stages(fusion: &'static str, stages: RawDoc<'_>, codes: &FusionErrorCodes) -> Result<()> {
    let reject = |number, text: String| Err(CommandError::location(number, text));
    let names = stages.iter().map(|stage| {
        let (name, operand) = single_field(stage.value())?;
        table::find(name).ok_or_else(|| unrecognized(name))?;
        Ok((name, operand))
    });
    let names: Vec<_> = names.collect::<Result<_>>()?;
    let Some((first, _)) = names.first() else {
        return reject(codes.empty, format!("An input pipeline of {fusion} cannot be empty"));
    };
    if let Some(at) = names.iter().position(|(name, _)| FUSIONS.contains(name)) {
        let code = if at == 0 { codes.nested } else { 10_170_100 };
        return reject(
            code,
            format!("An input pipeline of {fusion} cannot contain $rankFusion or $scoreFusion"),
        );
    }
    let by_scores = fusion == "$scoreFusion";
    if !by_scores && names.iter().any(|(name, _)| *name == "$score") {
        let text = format!("An input pipeline of {fusion} cannot have a $score");
        return reject(10_614_800, text);
    }
    let orders = if by_scores { "$score" } else { "$sort" };
    if !RANKED_SOURCES.contains(first) && names.iter().all(|(name, _)| *name != orders) {
        let (code, wanted) = codes.unordered;
        return reject(code, format!("An input pipeline of {fusion} must have {wanted}"));
    }
    let changes = |(name, operand): &&(&str, RawValue<'_>)| {
        let adds = |field: &str| operand.as_document().is_some_and(|it| it.get(field).is_some());
        let is_known = SELECTION.contains(name) || by_scores && *name == "$score";
        !is_known || *name == "$geoNear" && (adds("distanceField") || adds("includeLocs"))
    };
    match names.iter().find(changes) {
        None => Ok(()),
        Some((name, _)) => reject(
            codes.not_selecting,
            format!(
                "An input pipeline of {fusion} may only select and sort documents, so {name} is \
                 not allowed"
            ),
        ),
    }
}

/// Assigns weights to the input pipelines. The default weight is 1.
fn apply_weights(
    mut pipelines: Vec<RankedPipeline>,
    weights: RawDoc<'_>,
) -> Result<Vec<RankedPipeline>> {
    let reject = |number, text: String| Err(CommandError::location(number, text));
    if weights.count() > pipelines.len() {
        return reject(9_460_301, "There are more weights than input pipelines".to_owned());
    }
    for weight in weights {
        let name = weight.key();
        let Some(number) = Number::from_raw(weight.value()).map(Number::to_f64) else {
            return Err(wrong_type(name, weight.value(), "number"));
        };
        if number.is_nan() || number < 0.0 {
            return reject(
                9_460_300,
                format!("The weight of '{name}' must be a non-negative number, but found {number}"),
            );
        }
        match pipelines.iter_mut().find(|pipeline| pipeline.name == name) {
            Some(pipeline) => pipeline.weight = number,
            None => return reject(9_967_500, format!("No input pipeline has the name '{name}'")),
        }
    }
    Ok(pipelines)
}
