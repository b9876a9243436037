//! `$dateFromParts`.

use super::calendar::{Civil, MILLIS_PER_DAY, first_iso_monday};
use super::zone::Zone;
use crate::expression::arguments::named_of;
use crate::expression::node::{EvaluationScope, ExpressionNode, LazyOperator};
use crate::expression::numeric::exact_i64;
use crate::expression::parser::Parser;
use crate::expression::setting::OperandSetting;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, date, present, show, type_name};
use quire_bson::{Bson, RawValue};
use quire_errors::{Code, CommandError, Result};

pub(crate) const TABLE: Family = &[("$dateFromParts", Syntax::Custom(parse))];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Calendar {
    Natural,
    Iso,
}

#[derive(Debug)]
struct FromParts {
    calendar: Calendar,
    /// The date operands: year, month and day, or ISO week year, ISO week and ISO day of week.
    days: [Option<ExpressionNode>; 3],
    clock: [Option<ExpressionNode>; 4],
    zone: OperandSetting<Zone>,
}

const NATURAL: [&str; 3] = ["year", "month", "day"];
const ISO: [&str; 3] = ["isoWeekYear", "isoWeek", "isoDayOfWeek"];
const CLOCK: [&str; 4] = ["hour", "minute", "second", "millisecond"];

impl LazyOperator for FromParts {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let Some(clock) = parts(&self.clock, CLOCK, 0, scope)? else { return Ok(NULL) };
        let Some(zone) = self.zone.evaluate(scope)? else { return Ok(NULL) };
        let names = if self.calendar == Calendar::Iso { ISO } else { NATURAL };
        let Some(days) = parts(&self.days, names, 1, scope)? else { return Ok(NULL) };
        let [year, ..] = days;
        if !(1..=9999).contains(&year) {
            let number = if self.calendar == Calendar::Iso { 31095 } else { 40523 };
            let name = names[0];
            return Err(CommandError::location(
                number,
                format!(
                    "'{name}' must evaluate to an integer in the range 1 to 9999, found {year}"
                ),
            ));
        }
        let utc = self.local_millis(days, clock).and_then(|local| zone.to_utc(local));
        utc.map(date).ok_or_else(|| {
            CommandError::new(Code::Overflow, "$dateFromParts result is out of range")
        })
    }
}

impl FromParts {
    fn local_millis(
        &self,
        [year, second, third]: [i64; 3],
        [hour, minute, seconds, millisecond]: [i64; 4],
    ) -> Option<i64> {
        let clock = Civil { year, month: 1, day: 1, hour, minute, second: seconds, millisecond };
        if self.calendar == Calendar::Natural {
            return Civil { month: second, day: third, ..clock }.to_millis();
        }
        let days = first_iso_monday(year)?
            .checked_add(second.checked_sub(1)?.checked_mul(7)?)?
            .checked_add(third.checked_sub(1)?)?;
        let time = Civil { year: 1970, ..clock }.to_millis()?;
        days.checked_mul(MILLIS_PER_DAY)?.checked_add(time)
    }
}

/// Evaluates date parts in order. Returns `None` if any is null.
fn parts<'a, const N: usize>(
    nodes: &'a [Option<ExpressionNode>; N],
    names: [&str; N],
    default: i64,
    scope: &mut EvaluationScope<'a>,
) -> Result<Option<[i64; N]>> {
    let mut values = [default; N];
    for ((node, name), slot) in nodes.iter().zip(names).zip(&mut values) {
        let Some(node) = node else { continue };
        let Some(value) = present(node.evaluate(scope)?) else { return Ok(None) };
        *slot = part(&value, name)?;
    }
    Ok(Some(values))
}

fn part(value: &Bson, name: &str) -> Result<i64> {
    let n = exact_i64(value).ok_or_else(|| {
        CommandError::location(
            40515,
            format!(
                "'{name}' must evaluate to an integer, found {} with value {}",
                type_name(Some(value)),
                show(Some(value))
            ),
        )
    })?;
    // The range check below does not apply to seconds and milliseconds, which are unbounded, or to
    // years, which have their own check.
    let bounded = !matches!(name, "year" | "isoWeekYear" | "second" | "millisecond");
    if bounded && !(-32_768..=32_767).contains(&n) {
        return Err(CommandError::location(
            31034,
            format!(
                "'{name}' must evaluate to a value in the range [-32768, 32767]; value {n} is not \
                 in range"
            ),
        ));
    }
    Ok(n)
}

fn parse(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let fields = named_of(
        name,
        operands,
        [
            "year",
            "month",
            "day",
            "isoWeekYear",
            "isoWeek",
            "isoDayOfWeek",
            "hour",
            "minute",
            "second",
            "millisecond",
            "timezone",
        ],
        [40519, 40518],
    )?;
    let [year, month, day, iso_year, iso_week, iso_day, hour, minute, second, millisecond, zone] =
        fields;
    let has = |fields: [Option<RawValue<'_>>; 3]| fields.iter().any(Option::is_some);
    let mixed = "$dateFromParts does not allow mixing natural dates with ISO dates";
    if year.is_none() && iso_year.is_none() {
        return Err(CommandError::location(
            40516,
            "$dateFromParts requires either 'year' or 'isoWeekYear' to be present",
        ));
    }
    let (calendar, days) = match (year.is_some(), has([iso_year, iso_week, iso_day])) {
        (true, true) => return Err(CommandError::location(40489, mixed)),
        (true, false) => (Calendar::Natural, [year, month, day]),
        (false, _) if has([None, month, day]) => return Err(CommandError::location(40525, mixed)),
        (false, _) => (Calendar::Iso, [iso_year, iso_week, iso_day]),
    };
    let zone = OperandSetting::parse_or(parser, name, zone, Zone::read, Zone::UTC)?;
    let mut node = |field| parser.optional(field);
    let from_parts = FromParts {
        calendar,
        days: [node(days[0])?, node(days[1])?, node(days[2])?],
        clock: [node(hour)?, node(minute)?, node(second)?, node(millisecond)?],
        zone,
    };
    let nodes = from_parts.days.iter().chain(&from_parts.clock);
    let constant =
        from_parts.zone.is_constant() && nodes.flatten().all(ExpressionNode::is_constant);
    Ok(parser.fold_operator(ExpressionNode::operator(from_parts), constant))
}
