//! The `$median` and `$percentile` expressions, and the argument syntax shared with their
//! accumulators.

use super::accumulator::{Accumulator, PercentileRanks, Percentiles};
use super::arguments::named;
use super::node::{EvaluationScope, ExpressionNode, LazyOperator};
use super::parser::Parser;
use super::summary::gather;
use super::syntax::{Family, Syntax};
use super::value::{Value, show};
use quire_bson::{Bson, Number, RawValue, fields};
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[
    ("$median", Syntax::Custom(|parser, name, operand| parse(parser, name, operand, 7_436_201))),
    (
        "$percentile",
        Syntax::Custom(|parser, name, operand| parse(parser, name, operand, 7_436_200)),
    ),
];

#[derive(Debug)]
struct Percentile {
    input: ExpressionNode,
    ranks: PercentileRanks,
}

impl LazyOperator for Percentile {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let (ranks, input) = (self.ranks.clone(), self.input.datum(scope)?);
        match input.number() {
            Some(number) => Ok(Percentiles::of_one(ranks, number.to_f64()).finish()),
            None => gather(Percentiles::of(ranks), &[input]),
        }
    }
}

fn parse(
    parser: &mut Parser<'_>,
    name: &'static str,
    operand: RawValue<'_>,
    not_an_object: i32,
) -> Result<ExpressionNode> {
    let PercentileOperands { input, ranks } =
        PercentileOperands::read(name, operand, not_an_object)?;
    let input = parser.operand(input)?;
    let ranks = match ranks {
        None => PercentileRanks::Median,
        Some(ranks) => PercentileRanks::read(parser.operand(ranks)?.as_constant())?,
    };
    let constant = input.is_constant();
    Ok(parser.fold_operator(ExpressionNode::operator(Percentile { input, ranks }), constant))
}

pub(crate) struct PercentileOperands<'v> {
    pub(crate) input: RawValue<'v>,
    pub(crate) ranks: Option<RawValue<'v>>,
}

impl<'v> PercentileOperands<'v> {
    pub(crate) fn read(
        name: &str,
        operand: RawValue<'v>,
        not_an_object: i32,
    ) -> Result<PercentileOperands<'v>> {
        let unknown = |field: &str| fields::unknown(&format!("{name}.{field}"));
        let [input, method, ranks] = named(
            operand,
            ["input", "method", "p"],
            |found| {
                let text = format!("specification must be an object; found {name}: {found}");
                CommandError::location(not_an_object, text)
            },
            unknown,
        )?;
        let required = |value: Option<RawValue<'v>>, field: &str| {
            value.ok_or_else(|| fields::missing(&format!("{name}.{field}")))
        };
        let ranks = match (name, ranks) {
            ("$median", Some(_)) => return Err(unknown("p")),
            ("$median", None) => None,
            (_, ranks) => Some(required(ranks, "p")?),
        };
        let input = required(input, "input")?;
        check_method(name, required(method, "method")?)?;
        Ok(PercentileOperands { input, ranks })
    }
}

fn check_method(name: &str, method: RawValue<'_>) -> Result<()> {
    match method.as_str() {
        Some("approximate") => Ok(()),
        Some(_) => Err(CommandError::bad_value(
            "Currently only 'approximate' can be used as percentile 'method'.",
        )),
        None => Err(fields::wrong_type(&format!("{name}.method"), method, "string")),
    }
}

impl PercentileRanks {
    /// Parses `p`, which must be a constant.
    pub(crate) fn read(value: Option<&Value>) -> Result<PercentileRanks> {
        let invalid = |number, found: Option<&Bson>| {
            let text = format!(
                "The $percentile 'p' field must be an array of numbers from [0.0, 1.0], but found: \
                 {}",
                show(found)
            );
            CommandError::location(number, text)
        };
        let value = value.ok_or_else(|| {
            let text = "The $percentile 'p' field must be an array of constant values.";
            CommandError::location(7_750_300, text)
        })?;
        let ranks = match value {
            Some(Bson::Array(ranks)) if !ranks.is_empty() => ranks,
            other => return Err(invalid(7_750_301, other.as_ref())),
        };
        let rank = |value: &Bson| match Number::from_bson(value).map(Number::to_f64) {
            None => Err(invalid(7_750_302, Some(value))),
            Some(rank) if (0.0..=1.0).contains(&rank) => Ok(rank),
            Some(_) => Err(invalid(7_750_303, Some(value))),
        };
        ranks.iter().map(rank).collect::<Result<_>>().map(PercentileRanks::Each)
    }
}
