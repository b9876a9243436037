//! The `score` option of an operator: boosts, constants and function scores.

use super::columns;
use super::hits::Hits;
use super::plan::Aggregate;
use crate::terms::TermKind;
use quire_analysis::options::{OptionValue, Options};
use quire_errors::Result;
use quire_inverted_index::IndexSegment;
use quire_query::interruption::checkpoint;

const OPTION_BYTES_MAX: usize = 32 * 1024;

pub(super) enum ScoreFunction {
    Relevance,
    Constant(f64),
    Path { prefix: String, undefined: f64 },
    Add(Vec<ScoreFunction>),
    Multiply(Vec<ScoreFunction>),
    Log(Box<ScoreFunction>),
    Gauss { input: Box<ScoreFunction>, origin: f64, scale: f64, offset: f64, decay: f64 },
}

#[derive(Default)]
pub(super) struct ScoreOption {
    pub function: Option<ScoreFunction>,
    pub aggregate: Aggregate,
}

impl ScoreOption {
    pub fn parse(value: OptionValue<'_>, allows_embedded: bool) -> Result<ScoreOption> {
        value.ensure(
            value.document()?.as_bytes().len() <= OPTION_BYTES_MAX,
            format_args!("cannot exceed {OPTION_BYTES_MAX} bytes"),
        )?;
        let option =
            value.options(|it| it.exactly_one(&["boost", "constant", "function", "embedded"]))?;
        let function = match option.name {
            "boost" => option.options(boost_factor)?.times_relevance(),
            "constant" => {
                let constant = option.options(|it| it.required("value")?.number())?;
                option.ensure(constant >= 0.0, "cannot be negative")?;
                ScoreFunction::Constant(constant)
            }
            "function" => ScoreFunction::parse(option)?,
            _ if allows_embedded => return option.options(ScoreOption::embedded),
            _ => return Err(option.error("is only allowed in the embeddedDocument operator")),
        };
        Ok(ScoreOption { function: Some(function), ..ScoreOption::default() })
    }

    fn embedded(options: &mut Options<'_>) -> Result<ScoreOption> {
        let aggregate = match options.choice("aggregate", &["sum", "maximum", "minimum", "mean"])? {
            "sum" => Aggregate::Sum,
            "maximum" => Aggregate::Maximum,
            "minimum" => Aggregate::Minimum,
            _ => Aggregate::Mean,
        };
        let outer = options.optional("outerScore", |it| ScoreOption::parse(it, false))?;
        Ok(ScoreOption { aggregate, ..outer.unwrap_or_default() })
    }
}

fn boost_factor(options: &mut Options<'_>) -> Result<ScoreFunction> {
    let factor = options.exactly_one(&["value", "path"])?;
    if factor.name == "value" {
        factor.positive().map(ScoreFunction::Constant)
    } else {
        ScoreFunction::path(factor, options.get("undefined"))
    }
}

impl ScoreFunction {
    pub fn times_relevance(self) -> ScoreFunction {
        ScoreFunction::Multiply(vec![ScoreFunction::Relevance, self])
    }

    fn parse(value: OptionValue<'_>) -> Result<ScoreFunction> {
        let value = value.options(|it| {
            it.exactly_one(&[
                "add", "multiply", "constant", "path", "score", "log", "log1p", "gauss",
            ])
        })?;
        let operands = || {
            value.ensure(value.array()?.count() >= 2, "must have at least 2 elements")?;
            value.list(ScoreFunction::parse)
        };
        Ok(match value.name {
            "add" => ScoreFunction::Add(operands()?),
            "multiply" => ScoreFunction::Multiply(operands()?),
            "constant" => ScoreFunction::Constant(value.number()?),
            "path" => ScoreFunction::path_expression(value)?,
            "score" => value.choice(&["relevance"]).map(|_| ScoreFunction::Relevance)?,
            "log" => ScoreFunction::Log(ScoreFunction::parse(value)?.into()),
            "log1p" => ScoreFunction::Log(
                ScoreFunction::Add(vec![
                    ScoreFunction::parse(value)?,
                    ScoreFunction::Constant(1.0),
                ])
                .into(),
            ),
            _ => value.options(ScoreFunction::gauss)?,
        })
    }

    fn path(path: OptionValue<'_>, undefined: Option<OptionValue<'_>>) -> Result<ScoreFunction> {
        Ok(ScoreFunction::Path {
            prefix: TermKind::Number.prefix(path.string()?),
            undefined: undefined.map_or(Ok(0.0), OptionValue::number)?,
        })
    }

    fn path_expression(value: OptionValue<'_>) -> Result<ScoreFunction> {
        match value.raw.as_document() {
            Some(_) => {
                value.options(|it| ScoreFunction::path(it.required("value")?, it.get("undefined")))
            }
            None => ScoreFunction::path(value, None),
        }
    }

    fn gauss(options: &mut Options<'_>) -> Result<ScoreFunction> {
        let input = ScoreFunction::path_expression(options.required("path")?)?.into();
        let (origin, scale) =
            (options.required("origin")?.number()?, options.required("scale")?.number()?);
        let offset = options.optional("offset", OptionValue::number)?.unwrap_or(0.0);
        let decay = options.optional("decay", OptionValue::positive)?.unwrap_or(0.5);
        options.value.ensure(
            decay < 1.0 && scale != 0.0,
            "requires a decay below 1 and a scale other than 0",
        )?;
        Ok(ScoreFunction::Gauss { input, origin, scale, offset, decay })
    }

    /// A negative or undefined result becomes 0.
    pub fn apply(&self, segment: &IndexSegment, hits: &mut Hits) -> Result<()> {
        for (value, hit) in self.values(segment, hits)?.into_iter().zip(hits) {
            hit.1 = if value > 0.0 { (value as f32).min(f32::MAX) } else { 0.0 };
        }
        Ok(())
    }

    fn values(&self, segment: &IndexSegment, hits: &Hits) -> Result<Vec<f64>> {
        checkpoint()?;
        let fold = |operands: &[ScoreFunction],
                    unit: f64,
                    combine: fn(f64, f64) -> f64|
         -> Result<Vec<f64>> {
            operands.iter().try_fold(vec![unit; hits.len()], |values, operand| {
                Ok(values
                    .into_iter()
                    .zip(operand.values(segment, hits)?)
                    .map(|(a, b)| combine(a, b))
                    .collect())
            })
        };
        Ok(match self {
            ScoreFunction::Relevance => hits.iter().map(|it| it.1.into()).collect(),
            ScoreFunction::Constant(value) => vec![*value; hits.len()],
            ScoreFunction::Path { prefix, undefined } => {
                let numbers = columns::numbers(segment, prefix)?;
                hits.iter()
                    .map(|it| numbers[it.0 as usize])
                    .map(|it| if it.is_nan() { *undefined } else { it })
                    .collect()
            }
            ScoreFunction::Add(operands) => fold(operands, 0.0, |a, b| a + b)?,
            ScoreFunction::Multiply(operands) => fold(operands, 1.0, |a, b| a * b)?,
            ScoreFunction::Log(input) => {
                input.values(segment, hits)?.into_iter().map(f64::log10).collect()
            }
            ScoreFunction::Gauss { input, origin, scale, offset, decay } => {
                let decayed =
                    |it: f64| decay.powf((((it - origin).abs() - offset).max(0.0) / scale).powi(2));
                input.values(segment, hits)?.into_iter().map(decayed).collect()
            }
        })
    }
}
