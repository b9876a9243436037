//! The `score` option of an operator: boosts, constants and function scores.

use super::columns;
use super::hits::{Hits, Reservation};
use super::plan::Aggregate;
use crate::options::{Options, Value};
use crate::terms::Kind;
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use quire_segments::Segment;

const OPTION_BYTES_MAX: usize = 32 * 1024;

pub(super) enum Function {
    Relevance,
    Constant(f64),
    Path { prefix: String, undefined: f64 },
    Add(Vec<Function>),
    Multiply(Vec<Function>),
    Log(Box<Function>),
    Gauss { input: Box<Function>, origin: f64, scale: f64, offset: f64, decay: f64 },
}

#[derive(Default)]
pub(super) struct ScoreOption {
    pub function: Option<Function>,
    pub aggregate: Aggregate,
}

impl ScoreOption {
    pub fn parse(value: Value<'_>, allows_embedded: bool) -> Result<ScoreOption> {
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
                Function::Constant(constant)
            }
            "function" => Function::parse(option)?,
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

fn boost_factor(options: &mut Options<'_>) -> Result<Function> {
    let factor = options.exactly_one(&["value", "path"])?;
    if factor.name == "value" {
        factor.positive().map(Function::Constant)
    } else {
        Function::path(factor, options.get("undefined"))
    }
}

impl Function {
    pub fn times_relevance(self) -> Function {
        Function::Multiply(vec![Function::Relevance, self])
    }

    fn parse(value: Value<'_>) -> Result<Function> {
        let value = value.options(|it| {
            it.exactly_one(&[
                "add", "multiply", "constant", "path", "score", "log", "log1p", "gauss",
            ])
        })?;
        let operands = || {
            value.ensure(value.array()?.count() >= 2, "must have at least 2 elements")?;
            value.list(Function::parse)
        };
        Ok(match value.name {
            "add" => Function::Add(operands()?),
            "multiply" => Function::Multiply(operands()?),
            "constant" => Function::Constant(value.number()?),
            "path" => Function::path_expression(value)?,
            "score" => value.choice(&["relevance"]).map(|_| Function::Relevance)?,
            "log" => Function::Log(Function::parse(value)?.into()),
            "log1p" => Function::Log(
                Function::Add(vec![Function::parse(value)?, Function::Constant(1.0)]).into(),
            ),
            _ => value.options(Function::gauss)?,
        })
    }

    fn path(path: Value<'_>, undefined: Option<Value<'_>>) -> Result<Function> {
        Ok(Function::Path {
            prefix: Kind::Number.prefix(path.string()?),
            undefined: undefined.map_or(Ok(0.0), Value::number)?,
        })
    }

    fn path_expression(value: Value<'_>) -> Result<Function> {
        match value.raw.as_document() {
            Some(_) => {
                value.options(|it| Function::path(it.required("value")?, it.get("undefined")))
            }
            None => Function::path(value, None),
        }
    }

    fn gauss(options: &mut Options<'_>) -> Result<Function> {
        let input = Function::path_expression(options.required("path")?)?.into();
        let (origin, scale) =
            (options.required("origin")?.number()?, options.required("scale")?.number()?);
        let offset = options.optional("offset", Value::number)?.unwrap_or(0.0);
        let decay = options.optional("decay", Value::positive)?.unwrap_or(0.5);
        options.value.ensure(
            decay < 1.0 && scale != 0.0,
            "requires a decay below 1 and a scale other than 0",
        )?;
        Ok(Function::Gauss { input, origin, scale, offset, decay })
    }

    /// A negative or undefined result becomes 0.
    pub fn apply(&self, segment: &Segment, hits: &mut Hits) -> Result<()> {
        for (value, hit) in self.values(segment, hits)?.into_iter().zip(hits) {
            hit.1 = if value > 0.0 { (value as f32).min(f32::MAX) } else { 0.0 };
        }
        Ok(())
    }

    fn values(&self, segment: &Segment, hits: &Hits) -> Result<Vec<f64>> {
        checkpoint()?;
        let _memory = Reservation::of(hits.len() * size_of::<f64>())?;
        let fold =
            |operands: &[Function], unit: f64, combine: fn(f64, f64) -> f64| -> Result<Vec<f64>> {
                operands.iter().try_fold(vec![unit; hits.len()], |values, operand| {
                    Ok(values
                        .into_iter()
                        .zip(operand.values(segment, hits)?)
                        .map(|(a, b)| combine(a, b))
                        .collect())
                })
            };
        Ok(match self {
            Function::Relevance => hits.iter().map(|it| it.1.into()).collect(),
            Function::Constant(value) => vec![*value; hits.len()],
            Function::Path { prefix, undefined } => {
                let numbers = columns::numbers(segment, prefix)?;
                hits.iter()
                    .map(|it| numbers[it.0 as usize])
                    .map(|it| if it.is_nan() { *undefined } else { it })
                    .collect()
            }
            Function::Add(operands) => fold(operands, 0.0, |a, b| a + b)?,
            Function::Multiply(operands) => fold(operands, 1.0, |a, b| a * b)?,
            Function::Log(input) => {
                input.values(segment, hits)?.into_iter().map(f64::log10).collect()
            }
            Function::Gauss { input, origin, scale, offset, decay } => {
                let decayed =
                    |it: f64| decay.powf((((it - origin).abs() - offset).max(0.0) / scale).powi(2));
                input.values(segment, hits)?.into_iter().map(decayed).collect()
            }
        })
    }
}
