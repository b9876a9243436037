//! The `unit`, `timezone` and `startOfWeek` arguments shared by `$dateDiff` and `$dateTrunc`.

use super::Zone;
use super::unit::{Unit, Weekday};
use crate::expression::node::EvaluationScope;
use crate::expression::parser::Parser;
use crate::expression::setting::OperandSetting;
use quire_bson::RawValue;
use quire_errors::Result;

#[derive(Debug)]
pub(super) struct DateUnitOptions {
    unit: OperandSetting<Unit>,
    zone: OperandSetting<Zone>,
    start_of_week: OperandSetting<Weekday>,
}

impl DateUnitOptions {
    pub(super) fn parse(
        parser: &mut Parser<'_>,
        name: &'static str,
        unit: RawValue<'_>,
        [zone, start_of_week]: [Option<RawValue<'_>>; 2],
    ) -> Result<DateUnitOptions> {
        Ok(DateUnitOptions {
            unit: OperandSetting::parse(parser, name, unit, Unit::read)?,
            zone: OperandSetting::parse_or(parser, name, zone, Zone::read, Zone::UTC)?,
            start_of_week: OperandSetting::parse_or(
                parser,
                name,
                start_of_week,
                Weekday::read,
                Weekday::SUNDAY,
            )?,
        })
    }

    pub(super) fn is_constant(&self) -> bool {
        self.unit.is_constant() && self.zone.is_constant() && self.start_of_week.is_constant()
    }

    /// Evaluates the arguments for a document. Returns `None` if any is null.
    pub(super) fn evaluate<'a>(
        &'a self,
        scope: &mut EvaluationScope<'a>,
    ) -> Result<Option<(Unit, Zone, Weekday)>> {
        let Some(unit) = self.unit.evaluate(scope)? else { return Ok(None) };
        // `startOfWeek` is evaluated only if the unit is weeks.
        let week = match unit {
            Unit::WEEK => self.start_of_week.evaluate(scope)?,
            _ => Some(Weekday::SUNDAY),
        };
        let Some(week) = week else { return Ok(None) };
        Ok(self.zone.evaluate(scope)?.map(|zone| (unit, zone, week)))
    }
}
