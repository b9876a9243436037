//! `$dateAdd` and `$dateSubtract`.
//!
//! Days, weeks, months and years follow the time zone's calendar. Hours and smaller units are fixed
//! durations.

use super::calendar::{Civil, MILLIS_PER_DAY, days_in_month};
use super::unit::Unit;
use super::{Zone, point_in_time};
use crate::expression::arguments::named;
use crate::expression::node::{EvaluationScope, ExpressionNode, LazyOperator};
use crate::expression::numeric::exact_i64;
use crate::expression::parser::Parser;
use crate::expression::setting::OperandSetting;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, date, present};
use quire_bson::RawValue;
use quire_errors::{Code, CommandError, Result};

pub(crate) const TABLE: Family = &[
    ("$dateAdd", Syntax::Custom(|parser, name, operands| parse(parser, name, operands, 1))),
    ("$dateSubtract", Syntax::Custom(|parser, name, operands| parse(parser, name, operands, -1))),
];

#[derive(Debug)]
struct Shift {
    name: &'static str,
    sign: i64,
    start: ExpressionNode,
    unit: OperandSetting<Unit>,
    amount: ExpressionNode,
    zone: OperandSetting<Zone>,
}

impl LazyOperator for Shift {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let name = self.name;
        let Some(start) = present(self.start.evaluate(scope)?) else { return Ok(NULL) };
        let Some(unit) = self.unit.evaluate(scope)? else { return Ok(NULL) };
        let Some(amount) = present(self.amount.evaluate(scope)?) else { return Ok(NULL) };
        let Some(zone) = self.zone.evaluate(scope)? else { return Ok(NULL) };
        let start = point_in_time(&start).ok_or_else(|| {
            CommandError::location(
                5_166_403,
                format!("{name} requires startDate to be convertible to a date"),
            )
        })?;
        let amount = exact_i64(&amount).ok_or_else(|| {
            CommandError::location(
                5_166_405,
                format!("{name} expects integer amount of time units"),
            )
        })?;
        let signed = amount.checked_mul(self.sign).ok_or_else(|| {
            CommandError::location(
                6_045_000,
                format!("invalid {name} 'amount' parameter value: {amount}"),
            )
        })?;
        add_units(start, unit, signed, &zone).map(date)
    }
}

pub(super) fn add_units(start: i64, unit: Unit, amount: i64, zone: &Zone) -> Result<i64> {
    if !is_in_range(unit, amount) {
        return Err(CommandError::location(
            5_976_500,
            format!("invalid dateAdd 'amount' parameter value: {amount}"),
        ));
    }
    shift(start, unit, amount, zone).ok_or_else(|| match unit {
        Unit::Millis(1) => CommandError::new(Code::DurationOverflow, "dateAdd overflowed"),
        _ => CommandError::location(5_166_406, "dateAdd overflowed"),
    })
}

/// The number of days in the full range of BSON dates.
const DAYS_MAX: i64 = 213_503_982_335;

/// Returns true if a duration of `amount` times `unit` fits within the full range of BSON dates.
fn is_in_range(unit: Unit, amount: i64) -> bool {
    let years = DAYS_MAX / 365 + 1;
    let limit = match unit {
        Unit::Millis(1) => return true,
        Unit::Months(months) => years * 12 / months,
        Unit::Days(days) => DAYS_MAX / days,
        Unit::Millis(millis) => DAYS_MAX * (MILLIS_PER_DAY / millis),
    };
    amount.unsigned_abs() < limit.unsigned_abs()
}

fn shift(start: i64, unit: Unit, amount: i64, zone: &Zone) -> Option<i64> {
    match unit {
        Unit::Millis(millis) => start.checked_add(amount.checked_mul(millis)?),
        Unit::Days(days) => {
            let span = amount.checked_mul(days)?.checked_mul(MILLIS_PER_DAY)?;
            zone.to_utc(zone.to_local(start)?.checked_add(span)?)
        }
        Unit::Months(months) => {
            let civil = Civil::from_millis(zone.to_local(start)?);
            let month = civil.year.checked_mul(12)?.checked_add(civil.month - 1)?;
            let month = month.checked_add(amount.checked_mul(months)?)?;
            let (year, month) = (month.div_euclid(12), month.rem_euclid(12) + 1);
            // Clamp the day to the length of the target month, so that the 31st becomes its last
            // day.
            let day = civil.day.min(days_in_month(year, month));
            zone.to_utc(Civil { year, month, day, ..civil }.to_millis()?)
        }
    }
}

fn parse(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
    sign: i64,
) -> Result<ExpressionNode> {
    let [start, unit, amount, zone] = named(
        operands,
        ["startDate", "unit", "amount", "timezone"],
        |_| CommandError::location(5_166_400, format!("{name} expects an object as its argument")),
        |field| {
            CommandError::location(
                5_166_401,
                format!(
                    "Unrecognized argument to {name}: {field}. Expected arguments are startDate, \
                     unit, amount, and optionally timezone."
                ),
            )
        },
    )?;
    let (Some(start), Some(unit), Some(amount)) = (start, unit, amount) else {
        return Err(CommandError::location(
            5_166_402,
            format!("{name} requires startDate, unit, and amount to be present"),
        ));
    };
    let shift = Shift {
        name,
        sign,
        start: parser.operand(start)?,
        unit: OperandSetting::parse(parser, name, unit, Unit::read)?,
        amount: parser.operand(amount)?,
        zone: OperandSetting::parse_or(parser, name, zone, Zone::read, Zone::UTC)?,
    };
    let constant = shift.start.is_constant()
        && shift.unit.is_constant()
        && shift.amount.is_constant()
        && shift.zone.is_constant();
    Ok(parser.fold_operator(ExpressionNode::operator(shift), constant))
}
