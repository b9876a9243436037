//! `$dateToString` and `$dateFromString`.

use super::format::{DateReader, DateWriter};
use super::{Zone, parse_date, require_date};
use crate::expression::arguments::{missing, named, named_of};
use crate::expression::node::{EvaluationScope, ExpressionNode, LazyOperator};
use crate::expression::parser::Parser;
use crate::expression::setting::OperandSetting;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, date, present, show, text, type_name};
use quire_bson::{Bson, RawValue};
use quire_errors::{Code, CommandError, Result};

pub(crate) const TABLE: Family = &[
    ("$dateFromString", Syntax::Custom(parse_from_string)),
    ("$dateToString", Syntax::Custom(parse_to_string)),
];

const UTC_FORMAT: &str = "%Y-%m-%dT%H:%M:%S.%LZ";
const LOCAL_FORMAT: &str = "%Y-%m-%dT%H:%M:%S.%L";

#[derive(Debug)]
struct ToString {
    date: ExpressionNode,
    /// The `format` argument of `$dateToString`. If `None`, the default format depends on the time
    /// zone.
    format: Option<OperandSetting<DateWriter>>,
    zone: OperandSetting<Zone>,
    on_null: Option<ExpressionNode>,
}

impl LazyOperator for ToString {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let when = self.date.evaluate(scope)?;
        // An invalid format or time zone is an error even if the date is null.
        let format = self.format.as_ref().map(|format| format.evaluate(scope)).transpose()?;
        let zone = self.zone.evaluate(scope)?;
        let Some(when) = present(when) else { return on_null(self.on_null.as_ref(), scope) };
        let Some(zone) = zone else { return Ok(NULL) };
        let writer = match format {
            None => DateWriter::new(if zone.is_utc() { UTC_FORMAT } else { LOCAL_FORMAT })?,
            Some(None) => return Ok(NULL),
            Some(Some(writer)) => writer,
        };
        Ok(text(writer.write(require_date(Some(&when))?, &zone)?))
    }
}

fn on_null<'a>(node: Option<&'a ExpressionNode>, scope: &mut EvaluationScope<'a>) -> Result<Value> {
    node.map_or(Ok(NULL), |node| node.evaluate(scope))
}

fn string<'v>(value: &'v Bson, name: &str, field: &str, rejection: i32) -> Result<&'v str> {
    value.as_str().ok_or_else(|| {
        CommandError::location(
            rejection,
            format!(
                "{name} requires that '{field}' be a string, found: {} with value {}",
                type_name(Some(value)),
                show(Some(value))
            ),
        )
    })
}

fn read_writer(format: &Bson, name: &str) -> Result<DateWriter> {
    DateWriter::new(string(format, name, "format", 18533)?)
}

fn read_reader(format: &Bson, name: &str) -> Result<DateReader> {
    DateReader::new(string(format, name, "format", 40684)?)
}

fn parse_to_string(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let names = ["date", "format", "timezone", "onNull"];
    let [when, format, zone, on_null] = named_of(name, operands, names, [18629, 18534])?;
    let date = parser.required(when, || missing(18628, "date", name))?;
    let format = format
        .map(|format| OperandSetting::parse(parser, name, format, read_writer))
        .transpose()?;
    let zone = OperandSetting::parse_or(parser, name, zone, Zone::read, Zone::UTC)?;
    let on_null = parser.optional(on_null)?;
    let constant = date.is_constant()
        && format.as_ref().is_none_or(OperandSetting::is_constant)
        && zone.is_constant()
        && on_null.as_ref().is_none_or(ExpressionNode::is_constant);
    Ok(parser.fold_operator(
        ExpressionNode::operator(ToString { date, format, zone, on_null }),
        constant,
    ))
}

#[derive(Debug)]
struct FromString {
    text: ExpressionNode,
    format: Option<OperandSetting<DateReader>>,
    zone: OperandSetting<Zone>,
    on_error: Option<ExpressionNode>,
    on_null: Option<ExpressionNode>,
}

impl LazyOperator for FromString {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let input = self.text.evaluate(scope)?;
        let format = self.format.as_ref().map(|format| format.evaluate(scope)).transpose()?;
        let zone = self.zone.evaluate(scope)?;
        let Some(input) = present(input) else { return on_null(self.on_null.as_ref(), scope) };
        match (read_date(&input, format, zone), &self.on_error) {
            (Err(error), Some(on_error)) if error.code() == Code::ConversionFailure => {
                on_error.evaluate(scope)
            }
            (result, _) => result,
        }
    }
}

fn read_date(
    input: &Bson,
    format: Option<Option<DateReader>>,
    zone: Option<Zone>,
) -> Result<Value> {
    let failure = |why: String| CommandError::new(Code::ConversionFailure, why);
    let input = string(input, "$dateFromString", "dateString", 0)
        .map_err(|rejection| failure(rejection.message().to_owned()))?;
    let Some(zone) = zone else { return Ok(NULL) };
    match format {
        None => parse_date(input, &zone).map(date).map_err(failure),
        Some(None) => Ok(NULL),
        Some(Some(reader)) => reader
            .read(input, &zone)
            .map(date)
            .map_err(|why| failure(format!("Error parsing date string '{input}'; {why}"))),
    }
}

fn parse_from_string(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let [input, format, zone, on_error, on_null] = named(
        operands,
        ["dateString", "format", "timezone", "onError", "onNull"],
        |found| {
            CommandError::location(
                40540,
                format!("{name} only supports an object as an argument, found: {found}"),
            )
        },
        |field| CommandError::location(40541, format!("Unrecognized argument to {name}: {field}")),
    )?;
    let input = input.ok_or_else(|| missing(40542, "dateString", name))?;
    let from_string = FromString {
        text: parser.operand(input)?,
        format: format
            .map(|format| OperandSetting::parse(parser, name, format, read_reader))
            .transpose()?,
        zone: OperandSetting::parse_or(parser, name, zone, Zone::read, Zone::UTC)?,
        on_error: parser.optional(on_error)?,
        on_null: parser.optional(on_null)?,
    };
    let constant = from_string.text.is_constant()
        && from_string.format.as_ref().is_none_or(OperandSetting::is_constant)
        && from_string.zone.is_constant()
        && from_string.on_error.as_ref().is_none_or(ExpressionNode::is_constant)
        && from_string.on_null.as_ref().is_none_or(ExpressionNode::is_constant);
    Ok(parser.fold_operator(ExpressionNode::operator(from_string), constant))
}
