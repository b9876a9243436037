//! The table of window functions and their operand parsers.

use super::bounds::WindowBounds;
use super::call::{WindowCall, reject};
use super::function_spec::{WindowAggregate, WindowFunctionSpec};
use super::positions::Numbering;
use super::versioned;
use crate::document::render;
use crate::expression::Expression;
use crate::pipeline::group::{AccumulatorOptions, accumulator_options};
use crate::sort::SortPattern;
use crate::{Constants, Vocabulary};
use quire_bson::{Bson, Decimal, Number, RawDoc, RawElement, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

type ReadCall = fn(&WindowCall<'_>) -> Result<WindowFunctionSpec>;

const TABLE: &[(&str, ReadCall)] = &[
    ("$addToSet", |call| call.of_expression(WindowAggregate::Set)),
    ("$avg", |call| call.of_expression(WindowAggregate::Average)),
    ("$bottom", with_options),
    ("$bottomN", with_options),
    ("$count", count),
    ("$covariancePop", |call| call.of_expression(WindowAggregate::Covariance { of_sample: false })),
    ("$covarianceSamp", |call| call.of_expression(WindowAggregate::Covariance { of_sample: true })),
    ("$denseRank", |call| position(call, Numbering::DenseRanks)),
    ("$derivative", derivative),
    ("$documentNumber", |call| position(call, Numbering::Each)),
    ("$expMovingAvg", exponential_average),
    ("$first", |call| call.of_expression(WindowAggregate::First(Bson::Null))),
    ("$firstN", with_options),
    ("$integral", integral),
    ("$last", |call| call.of_expression(WindowAggregate::Last)),
    ("$lastN", with_options),
    ("$linearFill", linear_fill),
    ("$locf", |call| {
        call.without_window(WindowBounds::UNTIL_CURRENT, WindowAggregate::LastObservation)
    }),
    ("$max", |call| call.of_expression(WindowAggregate::Max)),
    ("$maxN", with_options),
    ("$median", with_options),
    ("$min", |call| call.of_expression(WindowAggregate::Min)),
    ("$minN", with_options),
    ("$percentile", with_options),
    ("$push", |call| call.of_expression(WindowAggregate::Push)),
    ("$rank", |call| position(call, Numbering::Ranks)),
    ("$shift", shift),
    ("$stdDevPop", |call| call.of_expression(WindowAggregate::Deviation { of_sample: false })),
    ("$stdDevSamp", |call| call.of_expression(WindowAggregate::Deviation { of_sample: true })),
    ("$sum", |call| call.of_expression(WindowAggregate::Sum)),
    ("$top", with_options),
    ("$topN", with_options),
];

const RANK_FUNCTIONS: [&str; 3] = ["$denseRank", "$documentNumber", "$rank"];

/// Returns the names of MongoDB 8.0's window functions, for query generators.
pub fn window_function_names() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|(name, _)| *name)
}

fn find(name: &str, vocabulary: Vocabulary) -> Option<ReadCall> {
    let known = TABLE.iter().find(|(known, _)| *known == name);
    known.map(|(_, read)| *read).or_else(|| versioned::find(name, vocabulary))
}

/// Parses the window function of one `output` field.
pub(super) fn parse(
    field: RawElement<'_>,
    sort: Option<&SortPattern>,
    constants: &Arc<Constants>,
) -> Result<WindowFunctionSpec> {
    let RawValue::Document(written) = field.value() else {
        return reject(format!("The field '{}' must be a window function object", field.key()));
    };
    let Some(function) = written.iter().find(|part| part.key().starts_with('$')) else {
        let first = written.nth(0).map_or(String::new(), |first| format!(", {}", first.key()));
        return reject(format!("Expected a $-prefixed window function{first}"));
    };
    let name = function.key();
    let Some(read) = find(name, constants.vocabulary) else {
        return reject(format!("Unrecognized window function, {name}"));
    };
    if RANK_FUNCTIONS.contains(&name) && written.count() != 1 {
        let text = "Rank style window functions take no other arguments";
        return Err(CommandError::location(5_371_601, text));
    }
    let mut window = None;
    for part in written {
        match part.key() {
            "window" => window = Some(part.value()),
            known if known == name => {}
            other if find(other, constants.vocabulary).is_some() => {
                return reject("Cannot specify two functions in window function spec");
            }
            other => {
                return reject(format!("Window function found an unknown argument: {other}"));
            }
        }
    }
    read(&WindowCall { function, window, sort, constants })
}

fn count(call: &WindowCall<'_>) -> Result<WindowFunctionSpec> {
    if !call.function.value().as_document().is_some_and(RawDoc::is_empty) {
        return reject("$count only accepts an empty object as input");
    }
    let argument = Expression::constant(Bson::Int32(1));
    Ok(WindowFunctionSpec { argument, bounds: call.bounds()?, aggregate: WindowAggregate::Sum })
}

/// Parses a window function, such as `$topN` or `$percentile`, that takes the same options as its
/// `$group` accumulator.
fn with_options(call: &WindowCall<'_>) -> Result<WindowFunctionSpec> {
    let AccumulatorOptions { argument, n, ranking, shares } =
        accumulator_options(call.function, call.constants)?;
    let aggregate = match (call.name(), n, ranking, shares) {
        ("$firstN", Some(n), ..) => WindowAggregate::FirstN(n),
        ("$lastN", Some(n), ..) => WindowAggregate::LastN(n),
        ("$minN", Some(n), ..) => WindowAggregate::MinN(n),
        ("$maxN", Some(n), ..) => WindowAggregate::MaxN(n),
        (_, n, Some((pattern, end)), _) => WindowAggregate::Ranked(pattern, end, n),
        (_, _, _, Some(shares)) => WindowAggregate::Percentiles(shares),
        (name, ..) => {
            return Err(CommandError::internal(format!(
                "unhandled options for window function {name}"
            )));
        }
    };
    Ok(WindowFunctionSpec { argument, bounds: call.bounds()?, aggregate })
}

fn position(call: &WindowCall<'_>, numbering: Numbering) -> Result<WindowFunctionSpec> {
    if !call.function.value().as_document().is_some_and(RawDoc::is_empty) {
        let text = format!("{} must be specified with '{{}}' as the value", call.name());
        return Err(CommandError::location(5_371_603, text));
    }
    call.require_single_field(5_371_602)?;
    let argument = Expression::constant(Bson::Null);
    let aggregate = WindowAggregate::Position(numbering);
    Ok(WindowFunctionSpec { argument, bounds: WindowBounds::UNTIL_CURRENT, aggregate })
}

fn derivative(call: &WindowCall<'_>) -> Result<WindowFunctionSpec> {
    let (argument, unit) = call.input_and_unit()?;
    if call.window.is_none() {
        return reject("$derivative requires explicit window bounds");
    }
    let aggregate = WindowAggregate::Derivative(unit);
    Ok(WindowFunctionSpec { argument, bounds: call.bounds()?, aggregate })
}

fn integral(call: &WindowCall<'_>) -> Result<WindowFunctionSpec> {
    let (argument, unit) = call.input_and_unit()?;
    let aggregate = WindowAggregate::Integral(unit);
    Ok(WindowFunctionSpec { argument, bounds: call.bounds()?, aggregate })
}

fn linear_fill(call: &WindowCall<'_>) -> Result<WindowFunctionSpec> {
    let spec = call.without_window(WindowBounds::ALL, WindowAggregate::LinearFill)?;
    call.require_single_field(605_001)?;
    Ok(spec)
}

fn shift(call: &WindowCall<'_>) -> Result<WindowFunctionSpec> {
    if call.window.is_some() {
        return reject("$shift does not accept a 'window' field");
    }
    let RawValue::Document(options) = call.function.value() else {
        return reject("Argument to $shift must be an object");
    };
    let (mut output, mut by, mut default) = (None, None, Bson::Null);
    for option in options {
        match option.key() {
            "output" => output = Some(call.expression(option.value())?),
            "by" => {
                by = Number::from_raw(option.value()).and_then(Number::to_exact_i32);
                if by.is_none() {
                    let found = render::element("by", option.value());
                    return reject(format!(
                        "$shift requires an integer for 'by', but found {found}"
                    ));
                }
            }
            "default" => match call.expression(option.value())?.as_constant() {
                Some(constant) => default = constant.clone().unwrap_or(Bson::Null),
                None => {
                    return reject("'$shift:default' expression must yield a constant value.");
                }
            },
            _ => return reject("Unknown argument in $shift"),
        }
    }
    let Some(argument) = output else {
        return reject("$shift requires an 'output' expression.");
    };
    let Some(by) = by else { return reject("$shift requires 'by' as an integer value.") };
    if call.sort.is_none() {
        return reject("'$shift' requires a sortBy");
    }
    let aggregate = WindowAggregate::First(default);
    Ok(WindowFunctionSpec { argument, bounds: WindowBounds::only(by), aggregate })
}

fn exponential_average(call: &WindowCall<'_>) -> Result<WindowFunctionSpec> {
    let options = call.function.value().as_document().filter(|_| call.window.is_none());
    let Some(options) = options else {
        return reject("$expMovingAvg must have exactly one argument that is an object");
    };
    let (Some(input), [n, alpha]) =
        (options.get("input"), ["N", "alpha"].map(|it| options.get(it)))
    else {
        return reject(EXPONENTIAL_AVERAGE_OPTIONS);
    };
    if call.sort.is_none() {
        return reject("$expMovingAvg requires an explicit 'sortBy'");
    }
    let alpha = match (n, alpha) {
        (Some(n), None) if options.count() == 2 => alpha_from_n(n)?,
        (None, Some(alpha)) if options.count() == 2 => read_alpha(alpha)?,
        _ => return reject(EXPONENTIAL_AVERAGE_OPTIONS),
    };
    let aggregate = WindowAggregate::ExponentialAverage(alpha);
    let argument = call.expression(input)?;
    Ok(WindowFunctionSpec { argument, bounds: WindowBounds::UNTIL_CURRENT, aggregate })
}

const EXPONENTIAL_AVERAGE_OPTIONS: &str = "$expMovingAvg sub object must have exactly two fields: An \
     'input' field, and either an 'N' field or an 'alpha' field";

/// Returns the smoothing factor `2 / (n + 1)` for an average over about `n` values.
fn alpha_from_n(n: RawValue<'_>) -> Result<Decimal> {
    let Some(number) = Number::from_raw(n) else {
        let found = n.type_name();
        return reject(format!("'N' field must be an integer, but found type {found}"));
    };
    match number.to_exact_i64() {
        Some(n @ 1..) => Ok(Decimal::from(2_i64) / (Decimal::from(n) + Decimal::ONE)),
        Some(n) => reject(format!("'N' must be greater than zero. Got {n}")),
        None => reject(format!(
            "$expMovingAvg requires an integer for 'N', but found {}; use 'alpha' for a \
             fractional value",
            render::element("N", n)
        )),
    }
}

fn read_alpha(alpha: RawValue<'_>) -> Result<Decimal> {
    let Some(number) = Number::from_raw(alpha) else {
        return reject("'alpha' must be a number");
    };
    if number.compare(Number::Int32(0)).is_gt() && number.compare(Number::Int32(1)).is_lt() {
        return Ok(number.to_decimal());
    }
    let found = render::element("alpha", alpha);
    reject(format!("'alpha' must be between 0 and 1 (exclusive), found {found}"))
}

#[cfg(test)]
mod tests {
    use super::{RANK_FUNCTIONS, TABLE, find};
    use crate::Vocabulary;

    #[test]
    fn table_is_sorted_without_duplicates() {
        assert!(TABLE.windows(2).all(|pair| pair[0].0 < pair[1].0), "sorted by name");
        assert!(RANK_FUNCTIONS.iter().all(|name| find(name, Vocabulary::V8_0).is_some()));
    }
}
