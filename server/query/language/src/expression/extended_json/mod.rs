//! `$serializeEJSON` and `$deserializeEJSON`: conversion between BSON and Extended JSON values.

mod read;
mod write;

use super::arguments::named;
use super::node::{EvaluationScope, ExpressionNode, LazyOperator};
use super::parser::Parser;
use super::syntax::{Family, Syntax};
use super::value::{NULL, Value, show};
use quire_bson::validate::{DEPTH_MAX, USER_BYTES_MAX};
use quire_bson::{Bson, DocBuf, RawValue};
use quire_errors::{Code, CommandError, Result};
use write::Notation;

pub(super) const TABLE: Family = &[
    ("$deserializeEJSON", Syntax::Custom(parse_read)),
    ("$serializeEJSON", Syntax::Custom(parse_write)),
];

#[derive(Debug)]
struct Write {
    input: ExpressionNode,
    relaxed: Option<ExpressionNode>,
    on_error: Option<ExpressionNode>,
}

impl LazyOperator for Write {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let input = self.input.evaluate(scope)?;
        let notation = match &self.relaxed {
            None => Notation::Relaxed,
            Some(relaxed) => match relaxed.evaluate(scope)? {
                Some(Bson::Boolean(true)) => Notation::Relaxed,
                Some(Bson::Boolean(false)) => Notation::Canonical,
                other => {
                    let found = show(other.as_ref());
                    let message = format!("Unexpected value for relaxed: {found}");
                    return Err(CommandError::bad_value(message));
                }
            },
        };
        let Some(input) = input else { return Ok(NULL) };
        let written = notation.value(input, 0, &mut 0).and_then(checked);
        or_on_error(written, self.on_error.as_ref(), scope)
    }
}

#[derive(Debug)]
struct Read {
    input: ExpressionNode,
    on_error: Option<ExpressionNode>,
}

impl LazyOperator for Read {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let Some(input) = self.input.evaluate(scope)? else { return Ok(NULL) };
        or_on_error(read::value(input, 0).and_then(checked), self.on_error.as_ref(), scope)
    }
}

fn or_on_error<'a>(
    converted: Result<Bson>,
    on_error: Option<&'a ExpressionNode>,
    scope: &mut EvaluationScope<'a>,
) -> Result<Value> {
    match (converted, on_error) {
        (Err(error), Some(on_error)) if error.code() == Code::ConversionFailure => {
            on_error.evaluate(scope)
        }
        (converted, _) => converted.map(Some),
    }
}

fn failure(message: impl Into<String>) -> CommandError {
    CommandError::new(Code::ConversionFailure, message)
}

fn deeper(depth: usize) -> Result<usize> {
    if depth < DEPTH_MAX {
        return Ok(depth + 1);
    }
    Err(failure(format!("Result exceeds maximum depth limit of {DEPTH_MAX} levels of nesting")))
}

/// Rejects a value that exceeds the maximum BSON size.
fn checked(value: Bson) -> Result<Bson> {
    let is_small = !matches!(value, Bson::Document(_) | Bson::Array(_));
    if is_small || DocBuf::of_value(&value).as_bytes().len() <= USER_BYTES_MAX {
        return Ok(value);
    }
    Err(failure(format!("Result exceeds maximum BSON size limit of {USER_BYTES_MAX}")))
}

fn operands<'v, const N: usize>(
    name: &str,
    operands: RawValue<'v>,
    names: [&str; N],
) -> Result<[Option<RawValue<'v>>; N]> {
    named(
        operands,
        names,
        |found| {
            CommandError::failed_to_parse(format!(
                "{name} expects an object of named arguments but found: {found}"
            ))
        },
        |field| CommandError::failed_to_parse(format!("{name} found an unknown argument: {field}")),
    )
}

fn no_input(name: &'static str) -> impl Fn() -> CommandError {
    move || CommandError::failed_to_parse(format!("Missing 'input' parameter to {name}"))
}

fn parse_write(
    parser: &mut Parser<'_>,
    name: &'static str,
    arguments: RawValue<'_>,
) -> Result<ExpressionNode> {
    let [input, relaxed, on_error] = operands(name, arguments, ["input", "relaxed", "onError"])?;
    Ok(ExpressionNode::operator(Write {
        input: parser.required(input, no_input(name))?,
        relaxed: parser.optional(relaxed)?,
        on_error: parser.optional(on_error)?,
    }))
}

fn parse_read(
    parser: &mut Parser<'_>,
    name: &'static str,
    arguments: RawValue<'_>,
) -> Result<ExpressionNode> {
    let [input, on_error] = operands(name, arguments, ["input", "onError"])?;
    Ok(ExpressionNode::operator(Read {
        input: parser.required(input, no_input(name))?,
        on_error: parser.optional(on_error)?,
    }))
}
