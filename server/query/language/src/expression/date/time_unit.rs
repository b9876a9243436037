//! Time units used by pipeline stages. Dates are shifted as by `$dateAdd`, in UTC.

use super::Zone;
use super::arithmetic::add_units;
use super::calendar::MILLIS_PER_DAY;
use super::unit::Unit;
use quire_errors::Result;

#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeUnit(Unit);

impl TimeUnit {
    pub(crate) fn named(name: &str) -> Result<TimeUnit> {
        Unit::named(name).map(TimeUnit)
    }

    /// Adds `amount` units to a date given in milliseconds since the epoch.
    pub(crate) fn shift(self, at: i64, amount: i64) -> Result<i64> {
        add_units(at, self.0, amount, &Zone::UTC)
    }

    /// Returns the unit's length, or `None` for months, quarters and years, which vary.
    pub(crate) fn millis(self) -> Option<i64> {
        match self.0 {
            Unit::Months(_) => None,
            Unit::Days(days) => Some(days * MILLIS_PER_DAY),
            Unit::Millis(millis) => Some(millis),
        }
    }
}
