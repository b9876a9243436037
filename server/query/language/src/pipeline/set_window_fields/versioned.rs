//! Window functions added after MongoDB 8.0.

use super::call::{WindowCall, reject};
use super::function_spec::{WindowAggregate, WindowFunctionSpec};
use crate::Vocabulary;
use quire_bson::{Number, RawValue, fields};
use quire_errors::Result;

type ReadCall = fn(&WindowCall<'_>) -> Result<WindowFunctionSpec>;

/// Each window function added after MongoDB 8.0, with the version that introduced it.
const TABLE: &[(Vocabulary, &str, ReadCall)] = &[
    (Vocabulary::V8_1, "$concatArrays", |call| call.of_expression(WindowAggregate::Concatenation)),
    (Vocabulary::V8_1, "$setUnion", |call| call.of_expression(WindowAggregate::Union)),
    (Vocabulary::V8_2, "$minMaxScaler", scaled),
];

pub(super) fn find(name: &str, vocabulary: Vocabulary) -> Option<ReadCall> {
    let known = TABLE.iter().find(|(since, known, _)| *known == name && *since <= vocabulary);
    known.map(|(.., read)| *read)
}

/// Parses `$minMaxScaler`, whose operand is `{input: …, min: …, max: …}` or just the input.
fn scaled(call: &WindowCall<'_>) -> Result<WindowFunctionSpec> {
    let bounds = call.bounds()?;
    if !bounds.has_current() {
        return reject("'window' of $minMaxScaler must include the current document");
    }
    let written = call.function.value();
    let options = written.as_document().filter(|options| options.get("input").is_some());
    let Some(options) = options else {
        let to = [Number::Int32(0), Number::Int32(1)];
        return call.of_expression(WindowAggregate::Scaled(to));
    };
    let known = |name: &str| matches!(name, "input" | "min" | "max");
    if let Some(unknown) = options.iter().find(|option| !known(option.key())) {
        return Err(fields::unknown(&format!("$minMaxScaler.{}", unknown.key())));
    }
    let number = |value| match call.expression(value)?.as_constant() {
        Some(Some(constant)) if let Some(number) = Number::from_bson(constant) => Ok(number),
        _ => reject("'min' and 'max' of $minMaxScaler must be constant numbers"),
    };
    let to = match (options.get("min"), options.get("max")) {
        (None, None) => [Number::Int32(0), Number::Int32(1)],
        (Some(min), Some(max)) => [number(min)?, number(max)?],
        _ => {
            return reject(
                "Only one of 'min' and 'max' were specified as an argument to $minMaxScaler. \
                 Neither or both must be specified",
            );
        }
    };
    let [min, max] = to;
    if min.compare(max).is_ge() {
        return reject(
            "the 'max' must be strictly greater than 'min', as arguments to $minMaxScaler",
        );
    }
    let argument = call.expression(options.get("input").unwrap_or(RawValue::Null))?;
    Ok(WindowFunctionSpec { argument, bounds, aggregate: WindowAggregate::Scaled(to) })
}
