//! `$dateTrunc`: truncates a date to the start of its bin.

use super::calendar::{Civil, MILLIS_PER_DAY, iso_day_of_week};
use super::unit::{Unit, Weekday};
use super::unit_options::DateUnitOptions;
use super::{Zone, required_date};
use crate::expression::arguments::{missing, named_of};
use crate::expression::node::{EvaluationScope, ExpressionNode, LazyOperator};
use crate::expression::numeric::exact_i64;
use crate::expression::parser::Parser;
use crate::expression::setting::OperandSetting;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, date, present, show, type_name};
use quire_bson::{Bson, RawValue};
use quire_errors::{CommandError, Result};

pub(crate) const TABLE: Family = &[("$dateTrunc", Syntax::Custom(parse))];

const NAME: &str = "$dateTrunc";

/// 2000-01-01 (a Saturday) in days since the Unix epoch: the date from which `$dateTrunc` counts
/// bins.
const REFERENCE_DAY: i64 = 10_957;
const REFERENCE_YEAR: i64 = 2000;

/// MongoDB's maximum `binSize` for units of a day or longer.
const LONG_BIN_MAX: i64 = 100_000_000_000;

#[derive(Debug)]
struct Truncate {
    date: ExpressionNode,
    bin: OperandSetting<i64>,
    by: DateUnitOptions,
}

impl LazyOperator for Truncate {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let Some(when) = present(self.date.evaluate(scope)?) else { return Ok(NULL) };
        let Some(bin) = self.bin.evaluate(scope)? else { return Ok(NULL) };
        let Some((unit, zone, week)) = self.by.evaluate(scope)? else { return Ok(NULL) };
        truncate(required_date(&when, NAME, "date")?, unit, bin, &zone, week).map(date)
    }
}

fn bin_size(value: &Bson, _: &str) -> Result<i64> {
    match exact_i64(value) {
        Some(bin @ 1..) => Ok(bin),
        Some(bin) => Err(CommandError::location(
            5_439_018,
            format!("{NAME} requires 'binSize' to be greater than 0, but got value {bin}"),
        )),
        None => Err(CommandError::location(
            5_439_017,
            format!(
                "{NAME} requires 'binSize' to be a 64-bit integer, but got value '{}' of type {}",
                show(Some(value)),
                type_name(Some(value))
            ),
        )),
    }
}

fn truncate(utc: i64, unit: Unit, bin: i64, zone: &Zone, week: Weekday) -> Result<i64> {
    let overflow = |number| move || CommandError::location(number, "dateTrunc overflowed");
    if let Unit::Millis(millis) = unit {
        let span = bin.checked_mul(millis).ok_or_else(overflow(5_439_002))?;
        // Units shorter than a day use elapsed time, ignoring daylight saving changes.
        let reference = REFERENCE_DAY * MILLIS_PER_DAY;
        let reference = reference - zone.offset_at(reference);
        let passed = utc.checked_sub(reference).ok_or_else(overflow(5_439_000))?;
        return utc.checked_sub(passed.rem_euclid(span)).ok_or_else(overflow(5_439_001));
    }
    if bin > LONG_BIN_MAX {
        return Err(CommandError::location(5_439_006, "dateTrunc unsupported binSize value"));
    }
    start_by_calendar(utc, unit, bin, zone, week).ok_or_else(overflow(5_439_004))
}

fn start_by_calendar(
    utc: i64,
    unit: Unit,
    bin: i64,
    zone: &Zone,
    Weekday(week): Weekday,
) -> Option<i64> {
    let local = zone.to_local(utc)?;
    match unit {
        Unit::Millis(_) => None,
        Unit::Days(days) => {
            let span = bin.checked_mul(days)?;
            // Weekly bins are counted from the first week that starts on or after 2000-01-01.
            let shift = (week - iso_day_of_week(REFERENCE_DAY)).rem_euclid(7);
            let reference = REFERENCE_DAY + if days == 7 { shift } else { 0 };
            let day = local.div_euclid(MILLIS_PER_DAY);
            let start = day.checked_sub((day - reference).rem_euclid(span))?;
            zone.to_utc(start.checked_mul(MILLIS_PER_DAY)?)
        }
        Unit::Months(months) => {
            let span = bin.checked_mul(months)?;
            let civil = Civil::from_millis(local);
            let month = (civil.year - REFERENCE_YEAR) * 12 + civil.month - 1;
            let start = month.checked_sub(month.rem_euclid(span))?;
            let first = Civil {
                year: REFERENCE_YEAR,
                month: start.checked_add(1)?,
                day: 1,
                hour: 0,
                minute: 0,
                second: 0,
                millisecond: 0,
            };
            zone.to_utc(first.to_millis()?)
        }
    }
}

fn parse(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let names = ["date", "unit", "binSize", "timezone", "startOfWeek"];
    let [when, unit, bin, zone, start_of_week] =
        named_of(name, operands, names, [5_439_007, 5_439_008])?;
    let when = when.ok_or_else(|| missing(5_439_009, "date", name))?;
    let unit = unit.ok_or_else(|| missing(5_439_010, "unit", name))?;
    let truncate = Truncate {
        date: parser.operand(when)?,
        by: DateUnitOptions::parse(parser, name, unit, [zone, start_of_week])?,
        bin: OperandSetting::parse_or(parser, name, bin, bin_size, 1)?,
    };
    let constant =
        truncate.date.is_constant() && truncate.bin.is_constant() && truncate.by.is_constant();
    Ok(parser.fold_operator(ExpressionNode::operator(truncate), constant))
}
