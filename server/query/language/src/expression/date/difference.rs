//! `$dateDiff`: counts the unit boundaries between two dates.

use super::calendar::{Civil, MILLIS_PER_DAY, iso_day_of_week};
use super::unit::{Unit, Weekday};
use super::unit_options::DateUnitOptions;
use super::{Zone, required_date};
use crate::expression::arguments::{missing, named_of};
use crate::expression::node::{EvaluationScope, ExpressionNode, LazyOperator};
use crate::expression::parser::Parser;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, long, present};
use quire_bson::RawValue;
use quire_errors::{CommandError, Result};

pub(crate) const TABLE: Family = &[("$dateDiff", Syntax::Custom(parse))];

#[derive(Debug)]
struct Difference {
    start: ExpressionNode,
    end: ExpressionNode,
    by: DateUnitOptions,
}

impl LazyOperator for Difference {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let Some(start) = present(self.start.evaluate(scope)?) else { return Ok(NULL) };
        let Some(end) = present(self.end.evaluate(scope)?) else { return Ok(NULL) };
        let Some((unit, zone, week)) = self.by.evaluate(scope)? else { return Ok(NULL) };
        let start = required_date(&start, "$dateDiff", "startDate")?;
        let end = required_date(&end, "$dateDiff", "endDate")?;
        difference(start, end, unit, &zone, week)
            .map(long)
            .ok_or_else(|| CommandError::location(5_166_308, "dateDiff overflowed"))
    }
}

fn difference(
    start: i64,
    end: i64,
    unit: Unit,
    zone: &Zone,
    Weekday(first): Weekday,
) -> Option<i64> {
    let (from, to) = (zone.to_local(start)?, zone.to_local(end)?);
    match unit {
        Unit::Millis(1) => end.checked_sub(start),
        Unit::Millis(unit) => {
            // Count the unit boundaries in local time. Then subtract any change of UTC offset
            // (daylight saving), which moves the clock although no time passes.
            let clocks = (to - end).checked_sub(from - start)?;
            let local = to.div_euclid(unit).checked_sub(from.div_euclid(unit))?;
            local.checked_sub(clocks / unit)
        }
        Unit::Days(1) => to.div_euclid(MILLIS_PER_DAY).checked_sub(from.div_euclid(MILLIS_PER_DAY)),
        Unit::Days(_) => {
            let week_of = |local: i64| {
                let day = local.div_euclid(MILLIS_PER_DAY);
                (day - (iso_day_of_week(day) - first).rem_euclid(7)).div_euclid(7)
            };
            week_of(to).checked_sub(week_of(from))
        }
        Unit::Months(months) => {
            let number = |local: i64| {
                let civil = Civil::from_millis(local);
                (civil.year * 12 + civil.month - 1).div_euclid(months)
            };
            number(to).checked_sub(number(from))
        }
    }
}

fn parse(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let names = ["startDate", "endDate", "unit", "timezone", "startOfWeek"];
    let [start, end, unit, zone, start_of_week] =
        named_of(name, operands, names, [5_166_301, 5_166_302])?;
    let start = start.ok_or_else(|| missing(5_166_303, "startDate", name))?;
    let end = end.ok_or_else(|| missing(5_166_304, "endDate", name))?;
    let unit = unit.ok_or_else(|| missing(5_166_305, "unit", name))?;
    let difference = Difference {
        start: parser.operand(start)?,
        end: parser.operand(end)?,
        by: DateUnitOptions::parse(parser, name, unit, [zone, start_of_week])?,
    };
    let constant = difference.start.is_constant()
        && difference.end.is_constant()
        && difference.by.is_constant();
    Ok(parser.fold_operator(ExpressionNode::operator(difference), constant))
}
