//! Date part operators such as `$year` and `$month`, and `$dateToParts`.

use super::calendar::Civil;
use super::{Zone, require_date};
use crate::expression::arguments::{missing, named, named_of};
use crate::expression::node::{EvaluationScope, ExpressionNode, LazyOperator};
use crate::expression::parser::Parser;
use crate::expression::setting::OperandSetting;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, present, type_name};
use quire_bson::{Bson, Document, RawValue};
use quire_errors::{Code, CommandError, Result};

macro_rules! part {
    ($name:literal, $read:expr) => {
        ($name, Syntax::Custom(|parser, name, operands| parse(parser, name, operands, $read)))
    };
}

pub(crate) const TABLE: Family = &[
    ("$dateToParts", Syntax::Custom(parse_all)),
    part!("$dayOfMonth", |civil| small(civil.day)),
    part!("$dayOfWeek", |civil| small(civil.day_of_week())),
    part!("$dayOfYear", |civil| small(civil.day_of_year())),
    part!("$hour", |civil| small(civil.hour)),
    part!("$isoDayOfWeek", |civil| small(civil.iso_day_of_week())),
    part!("$isoWeek", |civil| small(civil.iso_week().1)),
    part!("$isoWeekYear", |civil| Bson::Int64(civil.iso_week().0)),
    part!("$millisecond", |civil| small(civil.millisecond)),
    part!("$minute", |civil| small(civil.minute)),
    part!("$month", |civil| small(civil.month)),
    part!("$second", |civil| small(civil.second)),
    part!("$week", |civil| small(civil.week())),
    part!("$year", |civil| small(civil.year)),
];

/// Returns a date part as an int, or as a long if it does not fit.
fn small(n: i64) -> Bson {
    crate::expression::numeric::int_or_long(n, false)
}

type Read = fn(Civil) -> Bson;

#[derive(Debug)]
struct Part {
    name: &'static str,
    date: ExpressionNode,
    zone: OperandSetting<Zone>,
    read: Read,
}

impl LazyOperator for Part {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let Some(date) = present(self.date.evaluate(scope)?) else { return Ok(NULL) };
        let utc = require_date(Some(&date))?;
        let Some(zone) = self.zone.evaluate(scope)? else { return Ok(NULL) };
        Ok(Some((self.read)(local(self.name, utc, &zone)?)))
    }
}

fn local(name: &str, utc: i64, zone: &Zone) -> Result<Civil> {
    match zone.to_local(utc) {
        Some(local) => Ok(Civil::from_millis(local)),
        None => Err(CommandError::new(Code::Overflow, format!("date overflow in {name}"))),
    }
}

/// Parses the forms `<date>`, `[<date>]` and `{date: …, timezone: …}`.
fn parse(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
    read: Read,
) -> Result<ExpressionNode> {
    let named_form = match operands {
        RawValue::Document(doc) => {
            doc.iter().next().is_none_or(|first| !first.key().starts_with('$'))
        }
        _ => false,
    };
    let (date, zone) = if named_form {
        let [date, zone] = named(
            operands,
            ["date", "timezone"],
            |found| CommandError::location(40539, format!("{name} found {found}")),
            |field| {
                CommandError::location(40535, format!("unrecognized option to {name}: \"{field}\""))
            },
        )?;
        let date = parser.required(date, || {
            CommandError::location(40539, format!("missing 'date' argument to {name}"))
        })?;
        (date, zone)
    } else {
        (single(parser, name, operands)?, None)
    };
    let zone = OperandSetting::parse_or(parser, name, zone, Zone::read, Zone::UTC)?;
    let constant = date.is_constant() && zone.is_constant();
    Ok(parser.fold_operator(ExpressionNode::operator(Part { name, date, zone, read }), constant))
}

fn single(parser: &mut Parser<'_>, name: &str, operands: RawValue<'_>) -> Result<ExpressionNode> {
    let operands = parser.list(operands)?;
    let given = operands.len();
    match <[ExpressionNode; 1]>::try_from(operands) {
        Ok([date]) => Ok(date),
        Err(_) => Err(CommandError::location(
            40536,
            format!("{name} accepts exactly one argument if given an array, but was given {given}"),
        )),
    }
}

#[derive(Debug)]
struct AllParts {
    date: ExpressionNode,
    zone: OperandSetting<Zone>,
    iso: OperandSetting<bool>,
}

fn read_iso(value: &Bson, _: &str) -> Result<bool> {
    value.as_bool().ok_or_else(|| {
        CommandError::location(
            40521,
            format!("iso8601 must evaluate to a bool, found {}", type_name(Some(value))),
        )
    })
}

impl LazyOperator for AllParts {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let date = self.date.evaluate(scope)?;
        let Some(zone) = self.zone.evaluate(scope)? else { return Ok(NULL) };
        let Some(iso) = self.iso.evaluate(scope)? else { return Ok(NULL) };
        let Some(date) = present(date) else { return Ok(NULL) };
        let civil = local("$dateToParts", require_date(Some(&date))?, &zone)?;
        let mut parts = Document::new();
        if iso {
            let (year, week) = civil.iso_week();
            parts.insert("isoWeekYear", small(year));
            parts.insert("isoWeek", small(week));
            parts.insert("isoDayOfWeek", small(civil.iso_day_of_week()));
        } else {
            parts.insert("year", small(civil.year));
            parts.insert("month", small(civil.month));
            parts.insert("day", small(civil.day));
        }
        parts.insert("hour", small(civil.hour));
        parts.insert("minute", small(civil.minute));
        parts.insert("second", small(civil.second));
        parts.insert("millisecond", small(civil.millisecond));
        Ok(Some(Bson::Document(parts)))
    }
}

fn parse_all(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let names = ["date", "timezone", "iso8601"];
    let [date, zone, iso] = named_of(name, operands, names, [40524, 40520])?;
    let date = parser.required(date, || missing(40522, "date", name))?;
    let zone = OperandSetting::parse_or(parser, name, zone, Zone::read, Zone::UTC)?;
    let iso = OperandSetting::parse_or(parser, name, iso, read_iso, false)?;
    let constant = date.is_constant() && zone.is_constant() && iso.is_constant();
    Ok(parser.fold_operator(ExpressionNode::operator(AllParts { date, zone, iso }), constant))
}
